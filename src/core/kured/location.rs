//! Locates kured's locks from the flags of its DaemonSets.

use super::flag::Flag;
use super::flags::{FlagProblem, Flags};
use super::lock::{Format, Lock, LockError};
use crate::api::Subject;
use crate::api::names::ANNOTATION_KURED_LOCK;
use crate::facts::{
    Container, DaemonSet, Facts, FailureKind, Item, Listed, Observation, OwnerReference, Pod, PodSelector,
};

/// A request from kured expires when kured has not queried for at least this long and this many periods.
const SILENCE_SECONDS: i64 = 30 * 60;
const SILENCE_PERIODS: i64 = 3;

/// The location and current value of a kured lock, which is an annotation on a DaemonSet.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LockLocation {
    /// Namespace of the DaemonSet (`--ds-namespace`).
    pub namespace: String,
    /// Its name (`--ds-name`).
    pub name: String,
    /// The annotation's key (`--lock-annotation`).
    pub key: String,
    /// The annotation's value. `None` if the lock was never taken, or is free in the single format.
    pub text: Option<String>,
    /// `--concurrency`: how many nodes may hold the lock at once. Above 1, the lock has the multi format.
    pub concurrency: usize,
    /// `--period` in seconds: how often kured checks whether its node needs a reboot. For a shared lock, this is the
    /// longest period.
    pub period_seconds: i64,
    /// `--reboot-sentinel-command`. If it is set, kured ignores the sentinel file.
    pub sentinel_command: Option<String>,
    /// Whether kured's own window never closes, so that its silence means that it wants no reboot.
    pub always_open: bool,
    /// Namespace and name of each DaemonSet whose pods take this lock.
    pub runners: Vec<(String, String)>,
}

impl LockLocation {
    /// The seconds without a query after which kured no longer wants the reboot.
    pub(crate) fn silence_limit(&self) -> i64 {
        SILENCE_SECONDS.max(self.period_seconds.saturating_mul(SILENCE_PERIODS))
    }

    /// Formats the object as `DaemonSet namespace/name`.
    pub fn object(&self) -> Subject {
        Subject::new("DaemonSet", &format!("{}/{}", self.namespace, self.name))
    }

    /// Parses the lock. `None` if there is no annotation, which means that the lock is free.
    /// Fails if the lock is malformed.
    pub fn lock(&self) -> Result<Option<Lock>, LockError> {
        self.text.as_deref().map(Lock::parse).transpose()
    }

    /// Whether the lock is this annotation on this DaemonSet.
    pub fn is_at(&self, namespace: &str, name: &str, key: &str) -> bool {
        self.namespace == namespace && self.name == name && self.key == key
    }

    /// Whether the pod belongs to a DaemonSet that takes this lock.
    pub fn is_taken_by(&self, pod: &Pod) -> bool {
        let Some(OwnerReference { kind, name: owner, .. }) = &pod.controller else { return false };
        kind == "DaemonSet"
            && self.runners.iter().any(|(namespace, name)| *namespace == pod.metadata.namespace && name == owner)
    }

    /// Whether the lock's format matches `--concurrency`. True for a free or malformed lock.
    pub fn format_matches(&self) -> bool {
        let lock = self.lock().ok().flatten();
        lock.is_none_or(|lock| (lock.format == Format::Multi) == (self.concurrency > 1))
    }
}

/// The result of searching for kured's locks.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum LockLocations {
    /// No DaemonSet runs kured.
    NotInstalled,
    /// The DaemonSets could not be read, or one that may run kured is malformed.
    Unreadable(String),
    /// The locks, sorted by namespace and name. Never empty.
    Found(Vec<LockLocation>),
}

/// Finds kured's locks. The caller must ensure that the facts are fresh enough.
pub fn find_locks(facts: &Facts) -> LockLocations {
    let items = match &facts.daemon_sets {
        Observation::Known { value, .. } => value,
        Observation::Absent { .. } => return LockLocations::NotInstalled,
        Observation::Failed { detail, .. } => {
            return LockLocations::Unreadable(format!("cannot read DaemonSets: {detail}"));
        }
        Observation::NotQueried => return LockLocations::Unreadable("DaemonSets were not read".to_owned()),
    };
    let mut daemon_sets = Vec::new();
    for item in items {
        match item {
            Item::Valid(daemon_set) => daemon_sets.push(daemon_set),
            // It may be kured's.
            Item::Malformed(malformed) => {
                return LockLocations::Unreadable(format!("{} is malformed", malformed.object));
            }
        }
    }
    find_locks_in(&daemon_sets)
}

/// Like [`find_locks`], for a complete list of DaemonSets.
pub fn find_locks_in(daemon_sets: &[&DaemonSet]) -> LockLocations {
    let mut found: Vec<LockLocation> = Vec::new();
    let mut dangling = None;
    for daemon_set in daemon_sets {
        let location = match (kured_container(daemon_set), leftover_lock(daemon_set)) {
            (Some(container), _) => locate_lock(daemon_set, &Flags::from_container(container, None), daemon_sets),
            (None, Some(location)) => Ok(Some(location)),
            (None, None) => continue,
        };
        match location {
            Ok(Some(location)) => {
                match found.iter_mut().find(|known| known.is_at(&location.namespace, &location.name, &location.key)) {
                    Some(known) if known.concurrency != location.concurrency => {
                        return LockLocations::Unreadable(format!(
                            "the kured DaemonSets that share the lock on {} use different --concurrency values: \
                             {} and {}",
                            location.object(),
                            known.concurrency,
                            location.concurrency
                        ));
                    }
                    Some(known) => {
                        known.period_seconds = known.period_seconds.max(location.period_seconds);
                        known.always_open &= location.always_open;
                        known.runners.extend(location.runners);
                    }
                    None => found.push(location),
                }
            }
            Ok(None) => dangling = Some(daemon_set.metadata.full_name()),
            Err(why) => {
                return LockLocations::Unreadable(format!("DaemonSet {}: {why}", daemon_set.metadata.full_name()));
            }
        }
    }
    found.sort_by(|a, b| (&a.namespace, &a.name, &a.key).cmp(&(&b.namespace, &b.name, &b.key)));
    match dangling {
        // Such a kured cannot take a lock and never reboots. It is ignored if other locks exist.
        Some(name) if found.is_empty() => LockLocations::Unreadable(format!(
            "--ds-namespace and --ds-name of DaemonSet {name} refer to a DaemonSet that does not exist"
        )),
        None if found.is_empty() => LockLocations::NotInstalled,
        _ => LockLocations::Found(found),
    }
}

/// Finds every annotation on any trusted DaemonSet whose key any kured uses for its lock. Also returns the unreadable
/// `--lock-annotation` flags, whose locks may be missed.
pub fn lock_annotations<'a>(
    daemon_sets: &[&'a DaemonSet],
) -> (Vec<(&'a DaemonSet, String)>, Vec<(&'a DaemonSet, FlagProblem)>) {
    let mut keys = vec![ANNOTATION_KURED_LOCK.to_owned()];
    let mut problems = Vec::new();
    for daemon_set in daemon_sets {
        let Some(container) = kured_container(daemon_set) else { continue };
        match Flags::from_container(container, None).text(Flag::LockAnnotation) {
            Ok(key) if keys.contains(&key) => {}
            Ok(key) => keys.push(key),
            Err(problem) => problems.push((*daemon_set, problem)),
        }
    }

    let mut found = Vec::new();
    for &daemon_set in daemon_sets.iter().filter(|set| !set.metadata.is_untrusted) {
        let present = keys.iter().filter(|key| daemon_set.metadata.annotations.contains_key(*key));
        found.extend(present.map(|key| (daemon_set, key.clone())));
    }
    (found, problems)
}

/// The kured container of a trusted DaemonSet, identified by its command or else by its image.
pub fn kured_container(daemon_set: &DaemonSet) -> Option<&Container> {
    if daemon_set.metadata.is_untrusted {
        return None;
    }
    container_of(&daemon_set.containers)
}

/// Finds the kured container in a list.
pub fn container_of(containers: &[Container]) -> Option<&Container> {
    let by_command = containers.iter().find(|container| has_kured_command(container));
    by_command.or_else(|| containers.iter().find(|container| has_kured_image(container)))
}

fn has_kured_command(container: &Container) -> bool {
    container.command.first().is_some_and(|arg| arg.rsplit('/').next() == Some("kured"))
}

fn has_kured_image(container: &Container) -> bool {
    let name = container.image.split('@').next().unwrap_or_default().rsplit('/').next().unwrap_or_default();
    name.split(':').next() == Some("kured")
}

/// A lock on a trusted DaemonSet that does not run kured.
fn leftover_lock(daemon_set: &DaemonSet) -> Option<LockLocation> {
    if daemon_set.metadata.is_untrusted {
        return None;
    }
    let text = daemon_set.metadata.annotations.get(ANNOTATION_KURED_LOCK)?;
    Some(LockLocation {
        namespace: daemon_set.metadata.namespace.clone(),
        name: daemon_set.metadata.name.clone(),
        key: ANNOTATION_KURED_LOCK.to_owned(),
        text: Some(text.clone()),
        concurrency: 1,
        period_seconds: Flag::PERIOD_SECONDS,
        sentinel_command: None,
        always_open: true,
        runners: Vec::new(),
    })
}

/// Locates the lock of one kured. Returns `None` if the DaemonSet that its flags name does not exist.
fn locate_lock(own: &DaemonSet, flags: &Flags, all: &[&DaemonSet]) -> Result<Option<LockLocation>, String> {
    let known = |problem: FlagProblem| problem.to_string();
    let (namespace, name) = (flags.text(Flag::DsNamespace).map_err(known)?, flags.text(Flag::DsName).map_err(known)?);
    let key = flags.text(Flag::LockAnnotation).map_err(known)?;
    let concurrency = flags.int(Flag::Concurrency).map_err(known)?;
    let concurrency = usize::try_from(concurrency)
        .ok()
        .filter(|count| *count > 0)
        .ok_or_else(|| format!("--concurrency has invalid value `{concurrency}`: expected at least 1"))?;
    let period_seconds = flags.seconds(Flag::Period).map_err(known)?;
    if period_seconds <= 0 {
        return Err(format!(
            "--period has invalid value `{}`: expected a positive duration such as 1m",
            flags.format_value(Flag::Period)
        ));
    }
    let sentinel_command = flags.text(Flag::RebootSentinelCommand).map_err(known)?;
    let is_lock_owner = |set: &DaemonSet| set.metadata.namespace == namespace && set.metadata.name == name;
    let carrier = if is_lock_owner(own) { Some(own) } else { all.iter().copied().find(|set| is_lock_owner(set)) };
    Ok(carrier.map(|carrier| LockLocation {
        text: carrier.metadata.annotations.get(&key).cloned(),
        namespace,
        name,
        key,
        concurrency,
        period_seconds,
        sentinel_command: (!sentinel_command.is_empty()).then_some(sentinel_command),
        always_open: super::Window::from_flags(flags).is_ok_and(|window| window.is_always_open()),
        runners: vec![(own.metadata.namespace.clone(), own.metadata.name.clone())],
    }))
}

/// The distinct selectors of all DaemonSets that run kured.
///
/// # Errors
/// The DaemonSets are unknown, or one is malformed and may be kured's.
pub fn pod_selectors(daemon_sets: &Listed<DaemonSet>) -> Result<Vec<PodSelector>, (FailureKind, String)> {
    PodSelector::of_daemon_sets(daemon_sets, "kured's", |set| kured_container(set).is_some())
}

/// Fixtures for lock tests.
#[cfg(test)]
pub(super) mod testing {
    use super::*;

    /// The lock location of the default kured manifest, with this value.
    pub(in crate::kured) fn lock_location(text: Option<&str>, concurrency: usize) -> LockLocation {
        LockLocation {
            namespace: "kube-system".into(),
            name: "kured".into(),
            key: ANNOTATION_KURED_LOCK.into(),
            text: text.map(str::to_owned),
            concurrency,
            period_seconds: 60,
            sentinel_command: None,
            always_open: true,
            runners: vec![("kube-system".into(), "kured".into())],
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::facts::Source as _;

    fn kured(name: &str, namespace: &str, args: &[&str], annotations: Value) -> DaemonSet {
        let document = json!({
            "metadata": {"name": name, "namespace": namespace, "annotations": annotations},
            "spec": {"template": {"spec": {"containers": [
                {"name": "proxy", "image": "quay.io/brancz/kube-rbac-proxy:v0.18.0", "args": ["--concurrency=9"]},
                {"name": "kured", "image": "ghcr.io/kubereboot/kured:1.23.0", "command": ["/usr/bin/kured"], "args": args},
            ]}}},
            "status": {"desiredNumberScheduled": 3, "numberReady": 3},
        });
        let Item::Valid(found) = DaemonSet::item(&document) else { panic!("{document}") };
        found
    }

    #[test]
    fn shared_lock_matches_pods_of_every_user() {
        let daemon_sets = [
            kured("kured", "kube-system", &[], json!({})),
            kured("kured-gpu", "pools", &["--ds-name=kured", "--ds-namespace=kube-system"], json!({})),
            kured("kured-arm", "pools", &["--ds-name=kured-arm", "--ds-namespace=pools"], json!({})),
        ];
        let LockLocations::Found(locations) = find_locks_in(&daemon_sets.iter().collect::<Vec<_>>()) else {
            panic!("no places")
        };
        let shared = locations.iter().find(|location| location.name == "kured").expect("the shared lock");
        let rows = [
            ("the carrier's", "kube-system", "DaemonSet", "kured", true),
            ("the second pool's", "pools", "DaemonSet", "kured-gpu", true),
            ("of a pool with a lock of its own", "pools", "DaemonSet", "kured-arm", false),
            ("the same name elsewhere", "pools", "DaemonSet", "kured", false),
            ("another kind", "kube-system", "ReplicaSet", "kured", false),
        ];
        for (row, namespace, kind, owner, expected) in rows {
            let document = json!({
                "metadata": {"name": "p", "namespace": namespace, "uid": "u",
                    "ownerReferences": [{"kind": kind, "name": owner, "controller": true}]},
                "spec": {}, "status": {},
            });
            let Item::Valid(pod) = Pod::item(&document) else { panic!("{document}") };
            assert_eq!(shared.is_taken_by(&pod), expected, "{row}");
        }
    }

    #[test]
    fn locates_locks_from_flags() {
        let free = || json!({});
        let default = "weave.works/kured-node-lock";
        let rows: Vec<(&str, Vec<DaemonSet>, Result<Vec<(&str, &str, Option<&str>, usize)>, &str>)> = vec![
            (
                "defaults",
                vec![kured("kured", "kube-system", &[], free())],
                Ok(vec![("kube-system/kured", default, None, 1)]),
            ),
            (
                "another key, and its value",
                vec![kured(
                    "kured",
                    "kube-system",
                    &["--lock-annotation=example.com/lock"],
                    json!({"example.com/lock": "x"}),
                )],
                Ok(vec![("kube-system/kured", "example.com/lock", Some("x"), 1)]),
            ),
            (
                "two pools share one lock",
                vec![
                    kured("kured", "kube-system", &["--concurrency=2"], json!({default: "x"})),
                    kured("kured-gpu", "kube-system", &["--ds-name=kured", "--concurrency=2"], free()),
                ],
                Ok(vec![("kube-system/kured", default, Some("x"), 2)]),
            ),
            (
                "two pools with a lock each",
                vec![
                    kured("kured-gpu", "pools", &["--ds-name=kured-gpu", "--ds-namespace=pools"], free()),
                    kured("kured", "kube-system", &[], free()),
                ],
                Ok(vec![("kube-system/kured", default, None, 1), ("pools/kured-gpu", default, None, 1)]),
            ),
            (
                "two pools with conflicting concurrency",
                vec![
                    kured("kured", "kube-system", &[], free()),
                    kured("kured-gpu", "kube-system", &["--ds-name=kured", "--concurrency=2"], free()),
                ],
                Err("share the lock on DaemonSet kube-system/kured use different --concurrency values: 1 and 2"),
            ),
            (
                "pointing at nothing",
                vec![kured("kured", "kured", &[], free())],
                Err("--ds-namespace and --ds-name of DaemonSet kured/kured refer to a DaemonSet that does not exist"),
            ),
            (
                "zero concurrency",
                vec![kured("kured", "kube-system", &["--concurrency=0"], free())],
                Err("--concurrency has invalid value `0`"),
            ),
            (
                "invalid concurrency",
                vec![kured("kured", "kube-system", &["--concurrency=x"], free())],
                Err("--concurrency has invalid value `x`"),
            ),
        ];
        for (row, daemon_sets, expected) in rows {
            let found = find_locks_in(&daemon_sets.iter().collect::<Vec<_>>());
            match (&found, &expected) {
                (LockLocations::Found(locations), Ok(expected)) => {
                    let actual = |location: &LockLocation| {
                        (
                            format!("{}/{}", location.namespace, location.name),
                            location.key.clone(),
                            location.text.clone(),
                            location.concurrency,
                        )
                    };
                    let expected: Vec<_> = expected
                        .iter()
                        .map(|(name, key, text, count)| {
                            ((*name).to_owned(), (*key).to_owned(), text.map(str::to_owned), *count)
                        })
                        .collect();
                    assert_eq!(locations.iter().map(actual).collect::<Vec<_>>(), expected, "{row}");
                }
                (LockLocations::Unreadable(why), Err(part)) => assert!(why.contains(part), "{row}: {why}"),
                _ => panic!("{row}: {found:?}"),
            }
        }
    }

    #[test]
    fn merges_settings_of_a_shared_lock() {
        let first = kured("kured", "kube-system", &["--period=5m", "--reboot-sentinel=/sentinel/x"], json!({}));
        let args = &["--ds-name=kured", "--period=1m", "--start-time=22:00", "--reboot-sentinel-command=test -e /x"];
        let two = kured("kured-gpu", "kube-system", args, json!({}));
        let args =
            &["--period=5m", "--reboot-days=sun,mon,tue,wed,thu,fri,sat", "--start-time=0:00", "--end-time=23:59:59"];
        let explicit = kured("kured", "kube-system", args, json!({}));
        let weekend = kured("kured", "kube-system", &["--period=5m", "--reboot-days=sat,sun"], json!({}));
        for (row, daemon_sets, expected) in [
            ("one", vec![&first], (300, None, true)),
            ("a window that never closes", vec![&explicit], (300, None, true)),
            ("whole days", vec![&weekend], (300, None, false)),
            ("two on one lock", vec![&first, &two], (300, None, false)),
            ("the other first", vec![&two, &first], (300, Some("test -e /x"), false)),
        ] {
            let LockLocations::Found(locations) = find_locks_in(&daemon_sets) else { panic!("{row}") };
            let location = locations.first().expect("one");
            let actual = (location.period_seconds, location.sentinel_command.as_deref(), location.always_open);
            assert_eq!(actual, expected, "{row}");
        }
    }

    #[test]
    fn finds_a_leftover_lock_without_kured() {
        let mut other = kured("agent", "kube-system", &[], json!({}));
        other.containers.truncate(1);
        assert_eq!(find_locks_in(&[&other]), LockLocations::NotInstalled);
        other.metadata.annotations.insert(ANNOTATION_KURED_LOCK.to_owned(), r#"{"nodeID":"worker1"}"#.to_owned());
        assert!(matches!(find_locks_in(&[&other]), LockLocations::Found(locations) if locations.len() == 1));
    }

    #[test]
    fn finds_custom_keys_and_reports_unreadable_ones() {
        let own_key = kured("kured", "a", &["--lock-annotation=example.com/lock"], json!({"example.com/lock": "x"}));
        let mut hidden = kured("kured", "b", &["--lock-annotation=$(KEY)"], json!({}));
        hidden.containers[1].env.push(("KEY".to_owned(), None));
        let (found, problems) = lock_annotations(&[&own_key, &hidden]);
        assert_eq!(found.iter().map(|(_, key)| key.as_str()).collect::<Vec<_>>(), ["example.com/lock"]);
        assert_eq!(problems.len(), 1);
    }
}
