//! Tests which servers receive credentials, with TLS servers on loopback that record them.

use std::sync::Mutex;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::task::JoinSet;

use super::*;
use crate::client::{api, connect_any, send};
use crate::observe::{ExpectedServer, Origin, check_servers};
use crate::runtime::Clock;
use crate::testing::TlsListener;

/// A ready server that records whether a token or a client certificate arrived.
struct Recorder {
    tls: Arc<TlsListener>,
    received: Arc<Mutex<bool>>,
    _task: JoinSet<()>,
}

impl Recorder {
    async fn start(names: &[&str]) -> Self {
        let (tls, received) = (Arc::new(TlsListener::bind(names).await), Arc::new(Mutex::new(false)));
        let (listener, record, mut task) = (Arc::clone(&tls), Arc::clone(&received), JoinSet::new());
        task.spawn(async move {
            loop {
                let Some(mut stream) = listener.accept().await else { continue };
                let mut request = [0; 1_024];
                let _ = stream.read(&mut request).await;
                let has_token = String::from_utf8_lossy(&request).contains("Bearer secret");
                *record.lock().expect("not poisoned") |= has_token || stream.get_ref().1.peer_certificates().is_some();
                let _ =
                    stream.write_all(b"HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: 3\r\n\r\nok\n").await;
                let _ = stream.shutdown().await;
            }
        });
        Self { tls, received, _task: task }
    }

    /// Whether a credential has arrived since the last call.
    fn take(&self) -> bool {
        std::mem::take(&mut *self.received.lock().expect("not poisoned"))
    }

    /// A configuration that trusts this server's CA, and whose own server is down.
    fn config(&self, user: Value) -> Config {
        let mut config = Config::new("https://127.0.0.1:1".parse().expect("a URL"));
        config.root_cert = Some(vec![self.tls.root.clone()]);
        config.auth_info = serde_json::from_value(user).expect("a user");
        config
    }

    /// Uses the server's address in a probe, in the first connection and in a failover. Returns whether each sent a
    /// credential.
    async fn receives(&self, access: &Access) -> [bool; 3] {
        let (clock, others) = (Clock::real(), [self.tls.address.clone()]);
        let address = Some(self.tls.address.clone());
        let expected = ExpectedServer { name: "s1".into(), node: None, address, origin: Origin::KnownGood };
        check_servers(access, &clock, vec![expected]).await;
        let probed = self.take();
        let _ = connect_any(access.clone(), &others, &clock).await;
        let connected = self.take();
        let client = access.with_failover(access.client().expect("a client"), &others);
        for _ in 0..2 {
            let _ = send(&client, &clock, api::get("/version"), &[], Duration::from_secs(5), 100).await;
        }
        [probed, connected, self.take()]
    }
}

#[tokio::test]
async fn only_an_api_server_receives_credentials_at_an_address_from_the_cluster() {
    let credential = json!({
        "apiVersion": "client.authentication.k8s.io/v1", "kind": "ExecCredential", "status": {"token": "secret"},
    });
    let exec = json!({
        "apiVersion": credential["apiVersion"], "command": "echo", "args": [credential.to_string()],
        "interactiveMode": "Never",
    });
    // The names in a kubelet's certificate on k3s, in a tenant's, and in an API server's.
    let rows: [(&[&str], bool); 3] = [
        (&["worker1", "localhost", "127.0.0.1"], false),
        (&["kubernetes.shop.svc", "*.shop.svc"], false),
        (&[FALLBACK_SERVER_NAME], true),
    ];
    for (names, is_api_server) in rows {
        let server = Recorder::start(names).await;
        let (certificate, key) = &server.tls.identity;
        let identity =
            json!({"client-certificate-data": STANDARD.encode(certificate), "client-key-data": STANDARD.encode(key)});
        for (user, server_name) in [
            (json!({"token": "secret"}), None),
            (json!({"token": "secret"}), Some("localhost")),
            (json!({"exec": exec}), None),
            (identity, None),
        ] {
            let row = format!("{names:?}, {server_name:?}, {user}");
            let mut config = server.config(user);
            config.tls_server_name = server_name.map(str::to_owned);
            let access = Access::from_config(config).expect("verifies");
            assert_eq!(server.receives(&access).await, [is_api_server; 3], "{row}");
        }
    }
}

#[tokio::test]
async fn the_name_proves_nothing_without_the_ca_of_the_cluster() {
    let server = Recorder::start(&[FALLBACK_SERVER_NAME, "127.0.0.1"]).await;
    let other_cluster = Recorder::start(&[FALLBACK_SERVER_NAME]).await;
    let mut config = other_cluster.config(json!({"token": "secret"}));
    assert_eq!(server.receives(&Access::from_config(config.clone()).expect("verifies")).await, [false; 3]);

    config.root_cert = None;
    let access = Access::from_config(config).expect("verifies");
    let error = access.server_client(&server.tls.address, Some(FALLBACK_SERVER_NAME)).err().expect("no client");
    assert!(matches!(error, ClientError::Unverifiable { .. }), "{error}");
    let access = Access { named: vec![server.tls.address.clone()], ..access };
    for address in [server.tls.address.as_str(), "127.0.0.1:1"] {
        assert_eq!(access.server_name(address, None).expect("the user's own"), None, "{address}");
    }
}

#[tokio::test]
async fn a_proxy_does_not_change_who_receives_credentials() {
    for (name, is_api_server) in [("127.0.0.1", false), (FALLBACK_SERVER_NAME, true)] {
        let (server, proxy) = (Recorder::start(&[name]).await, TlsListener::bind(&["127.0.0.1"]).await);
        let url = format!("https://{}", proxy.address);
        let mut config = server.config(json!({"token": "secret"}));
        config.root_cert.get_or_insert_default().push(proxy.root.clone());
        config.proxy_url = Some(url.parse().expect("a URL"));
        let (upstream, mut tasks) = (server.tls.address.clone(), JoinSet::new());
        tasks.spawn(async move {
            let mut client = proxy.accept().await.expect("the proxy is verified by its own address");
            let _ = client.read(&mut [0; 1_024]).await;
            let _ = client.write_all(b"HTTP/1.1 200 OK\r\n\r\n").await;
            let mut server = tokio::net::TcpStream::connect(&upstream).await.expect("listens");
            let _ = tokio::io::copy_bidirectional(&mut client, &mut server).await;
        });
        let proxy = Proxy::new(Some(&url), |_| None).expect("a proxy");
        let access = Access { proxy, ..Access::from_config(config).expect("verifies") };
        // Nothing listens on this port, so only the proxy can connect the client.
        let client = access.server_client("127.0.0.1:2", None).expect("a client");
        let _ = send(&client, &Clock::real(), api::get("/version"), &[], Duration::from_secs(5), 100).await;
        assert_eq!(server.take(), is_api_server, "{name}");
    }
}
