//! Selects the proxy for a server. kube 5.0 compares `NO_PROXY` with the proxy's address instead of the server's.

use http::Uri;
use hyper_util::client::proxy::matcher::Matcher;

/// A proxy and its exceptions.
#[derive(Debug, Clone, Default)]
pub(super) struct Proxy {
    url: Option<Uri>,
    /// The value of `NO_PROXY`.
    exceptions: String,
}

impl Proxy {
    /// As in kubectl, the kubeconfig's `proxy-url` has no exceptions and takes precedence over `HTTPS_PROXY`.
    pub(super) fn new(
        configured: Option<&str>,
        variable: impl Fn(&str) -> Option<String>,
    ) -> Result<Self, http::uri::InvalidUri> {
        if let Some(url) = configured.filter(|url| !url.is_empty()) {
            return Ok(Self { url: Some(url.parse()?), exceptions: String::new() });
        }
        let first = |names: [&str; 2]| names.into_iter().filter_map(&variable).find(|value| !value.is_empty());
        Ok(Self {
            url: first(["HTTPS_PROXY", "https_proxy"]).map(|url| url.parse()).transpose()?,
            exceptions: first(["NO_PROXY", "no_proxy"]).unwrap_or_default(),
        })
    }

    /// Returns the proxy for `server`, or `None` to connect directly.
    pub(super) fn for_server(&self, server: &Uri) -> Option<Uri> {
        // The matcher lacks three forms that Go accepts: `*` for IP addresses, `*.domain` and `host:port`.
        let port = format!(":{}", server.port_u16().unwrap_or(443));
        let mut hosts = Vec::new();
        for entry in self.exceptions.split(',').map(str::trim) {
            if entry == "*" {
                return None;
            }
            let with_port = entry.strip_suffix(&port).filter(|host| !host.contains(':') || host.ends_with(']'));
            hosts.push(with_port.unwrap_or(entry).trim_start_matches('*').trim_matches(['[', ']']));
        }
        // Only the exceptions matter here. An unsupported proxy is reported when the client is built.
        let matcher = Matcher::builder().all("http://proxy").no(hosts.join(",")).build_lossy();
        if matcher.intercept(server).is_some() { self.url.clone() } else { None }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_proxy_applies_to_the_server() {
        let rows = [
            ("", "10.0.0.1", true),
            ("proxy.example", "10.0.0.1", true),
            ("localhost, 10.0.0.1", "10.0.0.1", false),
            ("10.0.0.0/8", "10.0.0.1", false),
            ("10.0.0.1:6443", "10.0.0.1", false),
            ("10.0.0.1:443", "10.0.0.1", true),
            ("*", "10.0.0.1", false),
            ("fd00::/8", "[fd00::1]", false),
            ("[fd00::1]:6443", "[fd00::1]", false),
            ("*.home.example", "k3s.home.example", false),
            ("home.example", "myhome.example", true),
        ];
        for (no_proxy, host, proxied) in rows {
            let variable = |name: &str| match name {
                "HTTPS_PROXY" => Some("http://proxy.example:3128".to_owned()),
                "no_proxy" => Some(no_proxy.to_owned()),
                _ => None,
            };
            let server: Uri = format!("https://{host}:6443").parse().expect("a URL");
            let proxy = |configured| Proxy::new(configured, variable).expect("valid").for_server(&server);
            assert_eq!(proxy(None).is_some(), proxied, "{no_proxy} for {host}");
            assert_eq!(proxy(Some("socks5://bastion:1080")).expect("no exceptions").host(), Some("bastion"));
        }
    }
}
