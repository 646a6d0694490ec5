//! Validation rules for `[kured]`.

use super::{Violations, path};
use crate::config::Settings;

pub(super) fn hosts(s: &Settings) -> Violations {
    let hosts = s.kured.hosts.iter().enumerate();
    hosts
        .filter(|(_, host)| !is_host(host))
        .map(|(index, host)| {
            (path(&["kured", "hosts", &index.to_string()]), format!("is `{host}`, which is not a valid host name"))
        })
        .collect()
}

pub(super) fn prometheus(s: &Settings) -> Violations {
    let problem = url_problem(&s.kured.prometheus);
    problem.map(|problem| (path(&["kured", "prometheus"]), problem)).into_iter().collect()
}

/// Returns the problem with a Prometheus URL, if any. A URL that might contain credentials is not echoed.
pub(super) fn url_problem(url: &str) -> Option<String> {
    if url.is_empty() {
        return None;
    }
    if url.contains('@') {
        return Some("contains `@`, but credentials in the URL are not allowed".to_owned());
    }
    let Some(rest) = url.strip_prefix("http://").or_else(|| url.strip_prefix("https://")) else {
        return Some(format!("is `{url}`, expected http:// or https:// before the host"));
    };
    if rest.contains(['?', '#']) || url.contains(char::is_whitespace) {
        return Some(format!("is `{url}`, expected no query, fragment or whitespace"));
    }
    let authority = rest.split('/').next().unwrap_or_default();
    let (host, port) = match authority.rsplit_once(':') {
        // An IPv6 address without a port.
        Some(_) if authority.ends_with(']') => (authority, None),
        Some((host, port)) => (host, Some(port)),
        None => (authority, None),
    };
    let is_ipv6 = host
        .strip_prefix('[')
        .and_then(|host| host.strip_suffix(']'))
        .is_some_and(|host| host.parse::<std::net::Ipv6Addr>().is_ok());
    let fits = (is_ipv6 || is_host(host)) && port.is_none_or(|port| port.parse::<u16>().is_ok_and(|port| port > 0));
    (!fits).then(|| format!("is `{url}`, but `{authority}` is not a valid host and port"))
}

/// Whether this is a bare host name or IPv4 address.
fn is_host(host: &str) -> bool {
    host.len() <= 253 && host.trim_end_matches('.').split('.').all(is_host_label)
}

fn is_host_label(label: &str) -> bool {
    !label.is_empty() && label.chars().all(|c| c.is_ascii_alphanumeric() || c == '-' || c == '_')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hosts_must_be_bare_names() {
        let rows = [
            ("maint.example.org", true),
            ("maint", true),
            ("10.0.0.1", true),
            ("", false),
            ("http://maint.example.org", false),
            ("maint.example.org:80", false),
            ("maint.example.org/kured", false),
            ("maint example", false),
            ("a..b", false),
        ];
        for (host, valid) in rows {
            let got = Settings::parse(&format!("[kured]\nhosts = [\"maint\", \"{host}\"]"), "f");
            let first = got.map_err(|errors| errors.lines()[0].clone());
            let expected = format!("f:2:19: `kured.hosts.1` is `{host}`, which is not a valid host name");
            let expected = expected.replace(".1`", "[1]`");
            assert_eq!(first.err(), (!valid).then_some(expected), "{host}");
        }
    }

    #[test]
    fn prometheus_must_be_an_http_url_without_credentials() {
        let rows = [
            ("", None),
            ("http://prometheus.monitoring:9090", None),
            ("https://prometheus.example.org/prefix/", None),
            ("http://[fd00::1]:9090", None),
            ("http://[fd00::1]", None),
            ("http://user:pass@prometheus:9090", Some("contains `@`, but credentials")),
            ("ftp://prometheus", Some("is `ftp://prometheus`, expected http:// or https://")),
            ("prometheus:9090", Some("is `prometheus:9090`, expected http:// or https://")),
            ("http://", Some("is `http://`, but `` is not a valid host and port")),
            (
                "http://prometheus:99999",
                Some("is `http://prometheus:99999`, but `prometheus:99999` is not a valid host"),
            ),
            (
                "http://prometheus:9090/?x=1",
                Some("is `http://prometheus:9090/?x=1`, expected no query, fragment or whitespace"),
            ),
            ("http://prome theus", Some("is `http://prome theus`, expected no query, fragment or whitespace")),
        ];
        for (url, expected) in rows {
            let got = Settings::parse(&format!("kured.prometheus = \"{url}\""), "f");
            let message = got.map_err(|errors| errors.errors[0].message.clone()).err();
            assert_eq!(message.is_some(), expected.is_some(), "{url}: {message:?}");
            let expected = format!("`kured.prometheus` {}", expected.unwrap_or_default());
            assert!(
                message.is_none_or(|message| message.starts_with(&expected) && !message.contains("pass@")),
                "{url}"
            );
        }
    }
}
