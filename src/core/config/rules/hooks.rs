//! Validation of hooks and of the exclusion from load balancers. No secret is read.

use std::collections::BTreeSet;

use super::kured::url_problem;
use super::notify::{TWO_CREDENTIALS, has_two_credentials};
use super::{Violations, is_dns_label, path, within};
use crate::api::v1alpha1::HookStage;
use crate::config::{Hook, HookHttp, HookJob, Scope, Settings};

/// Each hook takes room in the status of a run.
const MAX_HOOKS: usize = 16;
/// The name of a Job, which contains that of its hook, has at most 63 characters.
const MAX_NAME: usize = 32;
const MAX_SECONDS: i64 = 3600;
const MAX_ATTEMPTS: i64 = 10;

/// The problems of one table, each with the path below it.
type Problems = Vec<(Vec<&'static str>, String)>;

/// Checks each hook.
pub(super) fn hooks(settings: &Settings) -> Violations {
    let (mut violations, mut names) = (Vec::new(), BTreeSet::new());
    for (index, hook) in settings.hooks.iter().enumerate() {
        let mut found = problems(hook, settings);
        if !names.insert(&hook.name) && !hook.name.is_empty() {
            found.push((vec!["name"], format!("is `{}`, which another hook already has", hook.name)));
        }
        if index == MAX_HOOKS {
            found.push((Vec::new(), format!("exceeds the limit of {MAX_HOOKS} hooks")));
        }
        for (keys, problem) in found {
            violations.push(([path(&["hooks", &index.to_string()]), path(&keys)].concat(), problem));
        }
    }
    violations
}

fn problems(hook: &Hook, settings: &Settings) -> Problems {
    let mut found = Problems::new();
    if hook.name.is_empty() {
        found.push((Vec::new(), "needs a `name`".to_owned()));
    } else if !is_dns_label(&hook.name) || hook.name.len() > MAX_NAME {
        let problem = format!("is `{}`, expected a kebab-case name of up to {MAX_NAME} characters", hook.name);
        found.push((vec!["name"], problem));
    }
    let unknown = hook.scopes.iter().filter_map(|scope| Scope::find(settings, scope).err());
    found.extend(unknown.map(|error| (vec!["scopes"], format!("has an {error}"))));
    let limits =
        [("timeout_seconds", hook.timeout_seconds, MAX_SECONDS), ("post_attempts", hook.post_attempts, MAX_ATTEMPTS)];
    for (key, value, max) in limits.into_iter().filter(|(_, value, max)| !(1..=*max).contains(value)) {
        found.push((vec![key], format!("is {value}, expected 1 to {max}")));
    }
    if hook.pre.is_none() && hook.post.is_none() {
        found.push((Vec::new(), "needs `pre` or `post`".to_owned()));
    }
    for stage in HookStage::ALL {
        let Some(step) = hook.step(*stage) else { continue };
        let (kind, below) = match (&step.job, &step.http) {
            (Some(job), None) => ("job", job_problems(job)),
            (None, Some(http)) => ("http", http_problems(http)),
            _ => {
                found.push((vec![stage.as_str()], "needs exactly one of `job` and `http`".to_owned()));
                continue;
            }
        };
        found.extend(below.into_iter().map(|(keys, problem)| ([vec![stage.as_str(), kind], keys].concat(), problem)));
    }
    found
}

fn job_problems(job: &HookJob) -> Problems {
    let mut found = Problems::new();
    if job.image.trim().is_empty() {
        found.push((Vec::new(), "needs an `image`".to_owned()));
    }
    let names = (job.service_account.iter().map(|name| ("service_account", name)))
        .chain(job.env_from_secrets.iter().map(|name| ("env_from_secrets", name)))
        .chain(job.mount_secrets.keys().map(|name| ("mount_secrets", name)));
    for (key, name) in names.filter(|(_, name)| !name.split('.').all(is_dns_label)) {
        found.push((vec![key], format!("has `{name}`, which is not a valid object name")));
    }
    for directory in job.mount_secrets.values().filter(|directory| !directory.starts_with('/')) {
        found.push((vec!["mount_secrets"], format!("has the directory `{directory}`, expected an absolute path")));
    }
    for name in job.env.keys() {
        if name.starts_with("MAINT_") {
            found.push((vec!["env"], format!("has `{name}`, but maint sets the variables that start with MAINT_")));
        } else if name.is_empty() || !name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_') {
            found.push((vec!["env"], format!("has `{name}`, which is not a variable name")));
        }
    }
    found
}

fn http_problems(http: &HookHttp) -> Problems {
    let mut found = Problems::new();
    let urls = [&http.url, &http.url_file, &http.url_env];
    if urls.into_iter().flatten().filter(|value| !value.is_empty()).count() != 1 {
        found.push((Vec::new(), "needs exactly one of `url`, `url_file` and `url_env`".to_owned()));
    }
    if http.secret_file.is_some() && http.secret_env.is_some() {
        found.push((Vec::new(), "can have only one of `secret_file`, `secret_env`".to_owned()));
    }
    if let Some(url) = &http.url {
        if url.contains('?') {
            found.push((vec!["url"], "has a query, which may be a secret; use `url_file`".to_owned()));
        } else if let Some(problem) = url_problem(url) {
            found.push((vec!["url"], problem));
        } else if url.starts_with("http://") && !http.allow_insecure {
            found.push((vec!["url"], "uses http; use https or set `allow_insecure`".to_owned()));
        }
    }
    if has_two_credentials(&http.auth) {
        found.push((vec!["auth"], TWO_CREDENTIALS.to_owned()));
    }
    found
}

/// Checks the wait for load balancers.
pub(super) fn load_balancers(settings: &Settings) -> Violations {
    within(&["load_balancers", "wait_seconds"], settings.load_balancers.wait_seconds, 0, MAX_SECONDS)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_problem_is_reported_with_its_line() {
        let rows = [
            ("pre.job.image = 'i'\npost.http.url = 'https://a/b'\nscopes = ['reboot']\nselector = 'a=b'", None),
            ("post.http = {url_env = 'U', secret_file = '/k', auth.ca_file = '/ca'}", None),
            ("pre.job = {image = 'i', env.A_1 = 'b', mount_secrets.'a.b' = '/etc/ceph'}", None),
            ("", Some("`hooks[0]` needs `pre` or `post`")),
            ("pre = {}", Some("f:3:1: `hooks[0].pre` needs exactly one of `job` and `http`")),
            ("pre = {job.image = 'i', http.url_env = 'U'}", Some("needs exactly one of `job` and `http`")),
            ("pre.job.command = ['a']", Some("`hooks[0].pre.job` needs an `image`")),
            ("pre.job = {image = 'i', env.MAINT_NODE = 'a'}", Some("but maint sets the variables")),
            ("pre.job = {image = 'i', env.'a=b' = 'a'}", Some("which is not a variable name")),
            ("pre.job = {image = 'i', service_account = 'A'}", Some("`A`, which is not a valid object name")),
            ("pre.job = {image = 'i', mount_secrets.a = 'etc'}", Some("expected an absolute path")),
            ("pre.http.url = ''", Some("needs exactly one of `url`, `url_file` and `url_env`")),
            ("pre.http.url = 'http://a'", Some("`hooks[0].pre.http.url` uses http")),
            ("pre.http.url = 'https://a?token=b'", Some("has a query")),
            ("pre.http.url = 'https://a:b@c'", Some("credentials in the URL are not allowed")),
            ("pre.http = {url_env = 'U', secret_env = 'K', secret_file = '/k'}", Some("only one of `secret_file`")),
            ("pre.job.image = 'i'\nscopes = ['rebot']", Some("unknown scope `rebot`, did you mean `reboot`?")),
            ("pre.job.image = 'i'\nselector = 'a in b'", Some("has an invalid label key")),
            ("pre.job.image = 'i'\ntimeout_seconds = 0", Some("is 0, expected 1 to 3600")),
            ("pre.job.image = 'i'\npost_attempts = 11", Some("is 11, expected 1 to 10")),
            ("pre.job.image = 'i'\n[[hooks]]\nname = 'a'\npre.job.image = 'i'", Some("another hook already has")),
            ("pre.job.image = 'i'\n[[hooks]]\nname = 'A b'\npre.job.image = 'i'", Some("expected a kebab-case name")),
            ("pre.job.image = 'i'\n[load_balancers]\nwait_seconds = -1", Some("is -1, expected 0 to 3600")),
        ];
        for (keys, expected) in rows {
            let text = format!("[[hooks]]\nname = 'a'\n{keys}");
            match (Settings::parse(&text, "f"), expected) {
                (Ok(parsed), None) => assert_eq!(Settings::parse(&parsed.to_toml().expect("TOML"), "f"), Ok(parsed)),
                (Err(errors), Some(part)) => {
                    let found = errors.lines();
                    assert!(found.len() == 1 && found[0].contains(part), "{keys}: {found:?}");
                }
                (found, _) => panic!("{keys}: {found:?}"),
            }
        }
    }
}
