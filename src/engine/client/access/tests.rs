//! Tests for unusable kubeconfigs, and for certificate verification over real sockets.

use std::io::Write as _;

use maint_core::matrix::Readiness;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use super::*;
use crate::client::connect::check;
use crate::client::{Exchange, api, connect, connect_any, send};
use crate::observe::{ExpectedServer, Origin, check_servers};
use crate::runtime::Clock;
use crate::testing::{TlsListener, client, install_crypto, refused, reply, status};

const KUBECONFIG: &str = r#"
apiVersion: v1
kind: Config
clusters:
- {name: good, cluster: {server: "https://127.0.0.1:1"}}
- {name: blind, cluster: {server: "https://127.0.0.1:1", insecure-skip-tls-verify: true}}
- {name: lost, cluster: {server: "https://127.0.0.1:1", certificate-authority: /nowhere/ca.crt}}
- {name: proxied, cluster: {server: "https://127.0.0.1:1", proxy-url: "ftp://127.0.0.1:1"}}
users:
- {name: me, user: {token: t}}
- {name: keyless, user: {tokenFile: /nowhere/token}}
contexts:
- {name: good, context: {cluster: good, user: me}}
- {name: blind, context: {cluster: blind, user: me}}
- {name: lost, context: {cluster: lost, user: me}}
- {name: dangling, context: {cluster: none, user: me}}
- {name: keyless, context: {cluster: good, user: keyless}}
- {name: proxied, context: {cluster: proxied, user: me}}
"#;

fn file(text: &str) -> tempfile::NamedTempFile {
    let mut file = tempfile::NamedTempFile::new().expect("a file");
    file.write_all(text.as_bytes()).expect("written");
    file
}

#[tokio::test]
async fn unusable_kubeconfigs_report_cause_and_remedy() {
    install_crypto();
    let (valid, rubbish, empty) = (file(KUBECONFIG), file("{ clusters: ["), file(""));
    let missing = PathBuf::from("/nowhere/kubeconfig");
    let path = |file: &tempfile::NamedTempFile| file.path().to_path_buf();
    let rows = [
        ("missing file", missing, None, "no-kubeconfig", "/nowhere/kubeconfig"),
        ("rubbish", path(&rubbish), None, "bad-kubeconfig", "parse"),
        ("empty", path(&empty), None, "bad-context", "available contexts: none"),
        (
            "no current context",
            path(&valid),
            None,
            "bad-context",
            "has no current context; available contexts: good, blind",
        ),
        (
            "unknown context",
            path(&valid),
            Some("prod"),
            "bad-context",
            "no context `prod`; available contexts: good, blind",
        ),
        ("context without cluster", path(&valid), Some("dangling"), "bad-kubeconfig", "none"),
        (
            "unverified",
            path(&valid),
            Some("blind"),
            "insecure",
            "disables certificate verification for https://127.0.0.1:1",
        ),
        ("missing authority", path(&valid), Some("lost"), "bad-kubeconfig", "/nowhere/ca.crt"),
        ("missing token file", path(&valid), Some("keyless"), "credentials", "/nowhere/token"),
        ("unsupported proxy", path(&valid), Some("proxied"), "build", "proxy"),
        ("nothing listens", path(&valid), Some("good"), "unreachable", "Connection refused"),
    ];
    for (row, kubeconfig, context, category, part) in rows {
        let options = AccessOptions {
            kubeconfig: Some(kubeconfig),
            context: context.map(str::to_owned),
            ..AccessOptions::default()
        };
        let error = connect(&options, &Clock::real()).await.err().unwrap_or_else(|| panic!("{row}: no error"));
        assert_eq!(error.category(), category, "{row}: {error}");
        assert!(error.to_string().contains(part), "{row}: `{error}` lacks `{part}`");
        assert!(!error.remedy().is_empty(), "{row}");
    }
}

#[tokio::test(start_paused = true)]
async fn first_request_distinguishes_unreachable_from_restricted() {
    let clock = Clock::real();
    let check = async |reply: fn() -> crate::testing::Reply| {
        check("https://x", &client(move |_| reply()), &clock).await.err().map(|error| error.category())
    };
    assert_eq!(check(|| reply(200, &[], "{}")).await, None);
    assert_eq!(check(|| status(403, "Forbidden", "no")).await, None, "the rest may be allowed");
    assert_eq!(check(|| status(401, "Unauthorized", "Unauthorized")).await, Some("forbidden"));
    assert_eq!(check(refused).await, Some("unreachable"));
    assert_eq!(check(crate::testing::no_response).await, Some("unreachable"));
}

#[test]
fn addresses_are_host_and_port() {
    for address in ["10.0.0.1:6443", "[fd00::1]:6443", "server-1.example.com:443"] {
        assert_eq!(server_url(address).expect(address).to_string(), format!("https://{address}/"));
    }
    for address in
        ["", "10.0.0.1", "https://10.0.0.1:6443", "10.0.0.1:6443/x", "me:pw@10.0.0.1:6443", "fd00::1:6443x", "a b:1"]
    {
        assert_eq!(server_url(address).expect_err(address).category(), "bad-address", "{address}");
    }
}

#[test]
fn every_client_has_limits_and_does_not_retry() {
    let access = Access::from_config(Config::new("https://x:1".parse().expect("a URL"))).expect("verifies");
    let Config { connect_timeout, read_timeout, reset_reader_on_write, default_retry, .. } = access.config;
    assert_eq!((connect_timeout, read_timeout), (Some(Duration::from_secs(5)), Some(Duration::from_secs(50))));
    assert!(reset_reader_on_write && !default_retry);
}

#[test]
fn probes_do_not_use_the_main_credentials() {
    install_crypto();
    let mut config = Config::new("https://x:1".parse().expect("a URL"));
    config.auth_info.token = Some("ours".to_owned().into());
    config.auth_info.client_certificate = Some("/ours.crt".into());
    config.auth_info.impersonate = Some("another-user".into());
    let access = Access::from_config(config).expect("verifies");
    for (row, other, file) in [
        ("anonymous", access.anonymous(), None),
        ("a file", access.with_token_file(Path::new("/probe/token")), Some("/probe/token")),
    ] {
        let auth = &other.config.auth_info;
        assert!(auth.token.is_none() && auth.client_certificate.is_none() && auth.impersonate.is_none(), "{row}");
        assert_eq!((auth.token_file.as_deref(), other.source()), (file, access.source()), "{row}");
    }
    let missing = access.with_token_file(Path::new("/nowhere/token"));
    let error = missing.server_client("x:1", None).err().expect("no such file");
    assert!(matches!(error, ClientError::Credentials { .. }), "{error}");
}

/// Starts a fake ready API server with a certificate for `names`. Returns its CA certificate and its address.
async fn tls_server(names: &[&str]) -> (Vec<u8>, String) {
    let tls = TlsListener::bind(names).await;
    let (root, address) = (tls.root.clone(), tls.address.clone());
    let (env, owner) = crate::testing::env();
    env.tasks.spawn(async move {
        loop {
            let Some(mut stream) = tls.accept().await else { continue };
            let mut request = [0; 1_024];
            let _ = stream.read(&mut request).await;
            let response = "HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: 3\r\n\r\nok\n";
            let _ = stream.write_all(response.as_bytes()).await;
            let _ = stream.shutdown().await;
        }
    });
    // The server lives as long as the test's runtime.
    std::mem::forget(owner);
    (root, address)
}

async fn readiness(root: Vec<u8>, address: &str, server_name: Option<&str>) -> Readiness {
    let mut config = Config::new("https://elsewhere.example:6443".parse().expect("a URL"));
    config.root_cert = Some(vec![root]);
    config.tls_server_name = server_name.map(str::to_owned);
    let access = Access { named: vec![address.to_owned()], ..Access::from_config(config).expect("verifies") };
    let expected =
        ExpectedServer { name: "s1".into(), node: None, address: Some(address.to_owned()), origin: Origin::Settings };
    let results = check_servers(&access, &Clock::real(), vec![expected]).await;
    results.into_iter().next().expect("one").server.readiness
}

#[tokio::test]
async fn verifies_a_named_server_by_address_or_fallback_name() {
    let (root, address) = tls_server(&["127.0.0.1"]).await;
    assert_eq!(readiness(root, &address, None).await, Readiness::Ready, "the address is in it");

    let (root, address) = tls_server(&["kubernetes.default.svc"]).await;
    assert_eq!(readiness(root, &address, None).await, Readiness::Ready, "the fallback name is in it");

    let (root, address) = tls_server(&["api.example.com"]).await;
    let named = readiness(root.clone(), &address, Some("api.example.com")).await;
    assert_eq!(named, Readiness::Ready, "the kubeconfig's tls-server-name is in it");
    let other = readiness(root, &address, None).await;
    let Readiness::Unreachable { detail } = &other else { panic!("{other:?}") };
    assert!(detail.starts_with("certificate: ") && detail.contains("not valid for name"), "{detail}");

    let (_, address) = tls_server(&["127.0.0.1"]).await;
    let (foreign, _) = tls_server(&["127.0.0.1"]).await;
    let untrusted = readiness(foreign, &address, None).await;
    let Readiness::Unreachable { detail } = &untrusted else { panic!("{untrusted:?}") };
    assert!(detail.starts_with("certificate: "), "{detail}");
}

#[tokio::test]
async fn connects_to_another_server_when_the_configured_one_is_down() {
    let pem = |root: &[u8]| {
        use base64::Engine as _;
        let encoded = |bytes: &[u8]| base64::engine::general_purpose::STANDARD.encode(bytes);
        encoded(format!("-----BEGIN CERTIFICATE-----\n{}\n-----END CERTIFICATE-----\n", encoded(root)).as_bytes())
    };
    let options = |root: &[u8]| {
        let text = format!(
            "apiVersion: v1\nkind: Config\ncurrent-context: c\ncontexts: [{{name: c, context: {{cluster: c, user: me}}}}]\n\
             users: [{{name: me, user: {{token: t}}}}]\n\
             clusters: [{{name: c, cluster: {{server: \"https://127.0.0.1:1\", certificate-authority-data: {}}}}}]\n",
            pem(root)
        );
        let file = file(&text);
        (AccessOptions { kubeconfig: Some(file.path().to_owned()), ..AccessOptions::default() }, file)
    };
    let clock = Clock::real();
    // Only an API server has a certificate for the second name, so only it may be used without the user naming it.
    for (name, is_api_server) in [("127.0.0.1", false), ("kubernetes.default.svc", true)] {
        let (root, address) = tls_server(&[name]).await;
        let (options, _file) = options(&root);
        let gone = connect(&options, &clock).await.err().expect("nothing listens there");
        assert!(matches!(gone, ClientError::Unreachable { .. }) && gone.is_transient(), "{gone}");
        let access = Access::load(&options).await.expect("an access");
        let others = ["127.0.0.1:2".to_owned(), "not an address".to_owned(), address.clone()];
        let found = connect_any(access.clone(), &others, &clock).await.ok();
        assert_eq!(found.as_ref().and_then(|(access, _)| access.fallback()), is_api_server.then_some(&*address));
        let strict = access.server_client(&address, None).expect("a client");
        let exchange = send(&strict, &clock, api::get("/version"), &[], Duration::from_secs(5), 100).await;
        assert_eq!(matches!(exchange, Exchange::Complete { .. }), is_api_server, "{name}: {exchange:?}");
        for server in [address.clone(), format!("https://{address}/")] {
            let named = AccessOptions { server: Some(server), ..options.clone() };
            let (access, _) = connect(&named, &clock).await.unwrap_or_else(|error| panic!("{name}: {error}"));
            assert_eq!(access.server(), format!("https://{address}/"));
        }
    }
    let (_, address) = tls_server(&["kubernetes.default.svc"]).await;
    let (foreign, _) = tls_server(&["kubernetes.default.svc"]).await;
    let (options, _file) = options(&foreign);
    let access = Access::load(&options).await.expect("an access");
    assert!(connect_any(access, std::slice::from_ref(&address), &clock).await.is_err(), "a foreign certificate");
    let named = |server: &str| AccessOptions { server: Some(server.to_owned()), ..options.clone() };
    let refused = connect(&named(&address), &clock).await.err().expect("a foreign certificate");
    assert!(matches!(refused, ClientError::Tls { .. }), "{refused}");
    for odd in ["not an address", "http://127.0.0.1:1", "127.0.0.1"] {
        let error = connect(&named(odd), &clock).await.err().expect("no address");
        assert!(matches!(error, ClientError::InvalidAddress { .. }), "{odd}: {error}");
    }
}

/// Starts an HTTP or SOCKS5 proxy that connects every client to `upstream`. Returns its URL.
async fn fake_proxy(scheme: &'static str, upstream: String) -> String {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.expect("bound");
    let url = format!("{scheme}://{}", listener.local_addr().expect("an address"));
    let replies: &[&[u8]] =
        if scheme == "http" { &[b"HTTP/1.1 200 OK\r\n\r\n"] } else { &[&[5, 0], &[5, 0, 0, 1, 0, 0, 0, 0, 0, 0]] };
    let (env, owner) = crate::testing::env();
    env.tasks.spawn(async move {
        while let Ok((mut client, _)) = listener.accept().await {
            for reply in replies {
                let _ = client.read(&mut [0; 1_024]).await;
                let _ = client.write_all(reply).await;
            }
            let mut server = tokio::net::TcpStream::connect(&upstream).await.expect("listens");
            let _ = tokio::io::copy_bidirectional(&mut client, &mut server).await;
        }
    });
    std::mem::forget(owner);
    url
}

#[tokio::test]
async fn all_clients_use_the_proxy_and_share_one_run_of_the_plugin() {
    install_crypto();
    for scheme in ["http", "socks5"] {
        let (root, upstream) = tls_server(&["127.0.0.1"]).await;
        let runs = file("");
        let credential =
            r#"{"apiVersion":"client.authentication.k8s.io/v1","kind":"ExecCredential","status":{"token":"t"}}"#;
        let script = format!("echo run >> {}; echo '{credential}'", runs.path().display());
        let kubeconfig = serde_json::json!({
            "current-context": "c", "contexts": [{"name": "c", "context": {"cluster": "c", "user": "me"}}],
            "clusters": [{"name": "c", "cluster": {
                "server": "https://127.0.0.1:1", "proxy-url": fake_proxy(scheme, upstream).await}}],
            "users": [{"name": "me", "user": {"exec": {"apiVersion": "client.authentication.k8s.io/v1",
                "command": "sh", "args": ["-c", script], "interactiveMode": "Never"}}}],
        });
        let kubeconfig = file(&kubeconfig.to_string());
        let options = AccessOptions { kubeconfig: Some(kubeconfig.path().to_owned()), ..AccessOptions::default() };
        let mut access = Access::load(&options).await.expect("valid");
        access.config.root_cert = Some(vec![root]);
        // Nothing listens on port 1, so only the proxy can connect these clients.
        for client in [access.client(), access.server_client("127.0.0.1:1", None)] {
            check(scheme, &client.expect("built"), &Clock::real()).await.expect(scheme);
        }
        assert_eq!(std::fs::read_to_string(runs.path()).expect("readable"), "run\n", "{scheme}");
    }
}
