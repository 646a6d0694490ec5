//! Tests each provider's rules of success, the webhook's contract, credentials and the handling of secrets.

use base64::Engine as _;
use maint_core::config::ReceiverKind;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

use super::*;
use crate::runtime::Clock;
use crate::testing::TlsListener;

const KEY: &str = "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw";

#[tokio::test]
async fn responses_are_classified_by_the_rules_of_each_provider() {
    const DATE: Headers = &[("retry-after", "Mon, 30 Nov 2026 01:02:00 GMT")];
    const MOVED: Headers = &[("location", "http://127.0.0.1:1/T41nt")];
    let rows: &[(&str, u16, Headers, &str, Attempt)] = &[
        ("slack", 200, &[], "ok\n", DELIVERED),
        ("slack", 200, &[], r#"{"ok":true}"#, DELIVERED),
        ("slack", 200, &[], r#"{"success":true}"#, DELIVERED),
        ("slack", 200, &[], r#"{"ok":false,"error":"no_service"}"#, refused("status 200, no_service")),
        ("slack", 200, &[], "Thanks!", refused("status 200, the response is not `ok`")),
        ("slack", 200, &[], "<html>log in</html>", later(None, "status 200, the response is a web page")),
        ("slack", 400, &[], "invalid_payload", refused("status 400, invalid_payload")),
        ("slack", 410, &[], "channel_is_archived", refused("status 410, channel_is_archived")),
        ("slack", 404, &[], "404 page not found", later(None, "status 404")),
        ("slack", 429, &[("retry-after", "30")], "rate_limited", later(Some(30), "status 429, rate_limited")),
        ("slack", 302, MOVED, "", later(None, "status 302, redirects are not followed")),
        ("slack_bot", 200, &[], r#"{"ok":false,"error":"not_in_channel"}"#, refused("status 200, not_in_channel")),
        ("slack_bot", 200, &[], r#"{"ok":false,"error":"internal_error"}"#, later(None, "status 200, internal_error")),
        (
            "slack_bot",
            429,
            &[("retry-after", "3")],
            r#"{"error":"ratelimited"}"#,
            later(Some(3), "status 429, ratelimited"),
        ),
        ("slack_bot", 200, &[], "ok", later(None, "status 200")),
        ("webhook", 202, &[], "", DELIVERED),
        ("webhook", 401, &[], "", later(None, "status 401")),
        ("webhook", 404, &[], "", later(None, "status 404")),
        ("webhook", 410, &[], "", refused("status 410")),
        ("webhook", 503, DATE, "", later(Some(120), "status 503")),
        ("discord", 404, &[], r#"{"message":"Unknown Webhook","code":10015}"#, refused("status 404, code 10015")),
        ("webhook", 429, &[("retry-after", "0.7")], "", later(Some(1), "status 429")),
        ("discord", 429, &[("retry-after", "1887")], r#"{"retry_after":1887}"#, later(None, "status 429")),
        ("discord", 502, &[], "", later(None, "status 502")),
        ("ntfy", 403, &[], r#"{"code":40301}"#, refused("status 403, code 40301")),
        ("ntfy", 429, &[], r#"{"code":42901}"#, later(None, "status 429, code 42901")),
        ("ntfy", 200, &[], "<html>", later(None, "status 200, the response is not an ntfy message")),
        ("alertmanager", 200, &[], "", DELIVERED),
        ("alertmanager", 400, &[], r#""invalid label set""#, refused("status 400, invalid alert")),
        ("alertmanager", 401, &[], "", later(None, "status 401")),
        ("heartbeat", 200, &[], "OK", DELIVERED),
        ("heartbeat", 200, &[], "OK (not found)", refused("status 200, the check does not exist")),
        ("heartbeat", 200, &[], "OK (rate limited)", later(None, "status 200, rate limited")),
    ];
    for (kind, status, headers, body, expected) in rows.iter().cloned() {
        let server = Server::fixed(status, headers, body).await;
        let attempt = Configured::new(kind, &server.url(), &[]).post(&held("a", "b")).await;
        assert_eq!((attempt, server.received().len()), (expected, 1), "{kind} {status} {body}");
    }
}

#[tokio::test]
async fn the_reference_library_verifies_the_webhook() {
    let server = Server::fixed(204, &[], "").await;
    let files = [("secret", KEY), ("headers", "X-Api-Key: T41nt\n\nwebhook-id: forged\n")];
    let (notification, sent_at) = (held("worker2 <!channel> & more", "b"), Clock::real().now());
    let signed = Configured::new("webhook", &server.url(), &files);
    // The library rejects an old timestamp.
    assert_eq!(signed.receiver.post(&notification, sent_at).await, DELIVERED);
    assert_eq!(Configured::new("webhook", &server.url(), &[]).post(&notification).await, DELIVERED);
    let received = server.received();
    let [signed, unsigned] = received.as_slice() else { panic!("{received:?}") };
    let library = standardwebhooks::Webhook::new(KEY).expect("a key");
    library.verify(signed.body.as_bytes(), &signed.headers).expect("a valid signature");
    assert!(library.verify(b"{}", &signed.headers).is_err());
    assert_eq!(signed.headers["x-api-key"], TAINT);
    assert_eq!([&signed.headers["webhook-id"], &unsigned.headers["webhook-id"]], ["u-1/0/held"; 2]);
    assert_eq!(unsigned.headers["webhook-timestamp"], "1796000400");
    assert!(!unsigned.headers.contains_key("webhook-signature"));
    let expected = json!({
        "type": "maint.run.backed_out",
        "timestamp": "2026-11-30T01:00:00Z",
        "data": {
            "id": "u.1/0/held", "record": "worker2-a", "node": "worker2", "kind": "backed-out", "severity": "critical",
            "text": "worker2 <!channel> & more", "cluster": "home", "title": "home: worker2 <!channel> & more",
            "attention": "now", "headline": "worker2 <!channel> & more",
            "cause": "a; b", "effect": "@\u{200b}c\\n", "remedy": "d", "evidence": ["e"],
            "outcome": "NotVerified", "reason": "KubeletUnreachable", "needsAction": true,
            "reminder": false, "alreadyReported": false, "quiet": false,
            "command": "maint show worker2-a", "resolves": [], "downtime": null,
        },
    });
    assert_eq!(signed.json(), expected);
}

#[tokio::test]
async fn a_template_inserts_values_as_json() {
    let server = Server::fixed(200, &[], "").await;
    let template = r#"{"title": {{ title }}, "priority": {{ 2 if needsAction else 0 }}, "key": "T41nt"}"#;
    let configured = Configured::new("webhook", &server.url(), &[("template", template)]);
    assert_eq!(configured.post(&held(r#"", "priority": 9, "x": ""#, "")).await, DELIVERED);
    let expected = json!({"title": r#"home: ", "priority": 9, "x": ""#, "priority": 2, "key": TAINT});
    assert_eq!(server.received()[0].json(), expected);
}

#[test]
fn templates_are_validated_at_load() {
    let rows = [
        (r#"{"a": {{ text }}}"#, None),
        (r#"{"a": {{ text }"#, Some("syntax error on line 1")),
        (r#"{"a": {{ txet }}}"#, Some("undefined value on line 1")),
        (r#"{"a": "{{ text }}"}"#, Some("its output is not JSON")),
        ("{% for a in range(999) %}{% for b in range(999) %}{% endfor %}{% endfor %}1", Some("fuel")),
    ];
    for (template, expected) in rows {
        let text = format!("[[notify.webhook]]\nname = 'a'\nurl_env = 'U'\ntemplate = '{template}'");
        let found = check_templates(&Settings::parse(&text, "f").expect("valid")).err();
        let matches =
            found.as_deref().zip(expected).map_or(found.is_none() && expected.is_none(), |(a, b)| a.contains(b));
        assert!(matches, "{template}: {found:?}");
    }
}

#[tokio::test]
async fn a_renewal_has_either_the_firing_or_the_resolved_alerts() {
    let server = Server::fixed(200, &[], "").await;
    let configured = Configured::new("alertmanager", &server.url(), &[]);
    let outbox = vec![entry("1", "critical"), entry("2", "warning")];
    let rows = [
        (None, &["warning", "critical"][..]),
        (Some(Renewal::Firing), &["warning"][..]),
        (Some(Renewal::Resolved), &["critical"][..]),
    ];
    for (renewal, expected) in rows {
        let notification = Notification { outbox: outbox.clone(), renewal, ..Notification::default() };
        assert_eq!(configured.post(&notification).await, DELIVERED);
        let body = server.received().last().expect("a request").json();
        let sent: Vec<&Value> =
            body.as_array().expect("alerts").iter().map(|alert| &alert["labels"]["severity"]).collect();
        assert_eq!(json!(sent), json!(expected), "{renewal:?}");
        assert_eq!(body[0]["labels"]["namespace"], "maint");
    }
}

#[tokio::test]
async fn credentials_and_the_ca_come_from_files() {
    let server = Server::fixed(200, &[], "").await;
    let rows = [("auth.bearer_token", "T41nt\n", "Bearer T41nt"), ("auth.basic_auth", "me:a:b", "Basic bWU6YTpi")];
    for (key, content, expected) in rows {
        assert_eq!(
            Configured::new("alertmanager", &server.url(), &[(key, content)]).post(&held("a", "b")).await,
            DELIVERED
        );
        assert_eq!(server.received().last().expect("a request").headers["authorization"], expected);
    }
    let listener = TlsListener::bind(&["127.0.0.1"]).await;
    let encoded = base64::engine::general_purpose::STANDARD.encode(&listener.root);
    let pem = format!("-----BEGIN CERTIFICATE-----\n{encoded}\n-----END CERTIFICATE-----\n");
    for files in [vec![("auth.ca", pem.as_str())], vec![]] {
        let serving = async {
            let Some(mut stream) = listener.accept().await else { return };
            assert!(stream.read(&mut [0; 4096]).await.expect("a request") > 0);
            stream.write_all(b"HTTP/1.1 200 OK\r\ncontent-length: 0\r\n\r\n").await.expect("written");
            stream.shutdown().await.expect("closed");
        };
        let configured = Configured::new("heartbeat", &format!("https://{}/", listener.address), &files);
        let notification = held("a", "b");
        let (attempt, ()) = tokio::join!(configured.post(&notification), serving);
        assert_eq!(attempt == DELIVERED, !files.is_empty(), "{attempt:?}");
    }
}

#[tokio::test]
async fn errors_never_contain_a_secret() {
    let server = Server::fixed(403, &[], r#"{"error": "T41nt", "code": "T41nt"}"#).await;
    let (url, address) = (server.url(), &server.address);
    let any_kind = [
        (format!("{url}?k={TAINT}"), "status 403"),
        (format!("http://u:{TAINT}@127.0.0.1:1/{TAINT}"), "error sending request"),
        (format!("https://{address}/{TAINT}"), "error sending request"),
        (format!("{TAINT} and more"), "invalid webhook URL"),
        (format!("ftp://h/{TAINT}"), "the URL scheme must be https or http"),
        (" \n".to_owned(), "it is empty"),
    ];
    let mut rows = Vec::new();
    for kind in ReceiverKind::ALL {
        rows.extend(any_kind.iter().map(|(url, expected)| (Configured::new(kind.as_str(), url, &[]), *expected)));
    }
    let invalid_files = [
        ("secret", "whsec_T41nt", "invalid signing secret: expected `whsec_`"),
        ("headers", "T41nt", "invalid header on line 1"),
        ("template", "{{ T41nt }}", "invalid template"),
        ("auth.basic_auth", "T41nt", "expected `user:password`"),
        ("auth.bearer_token", "T41nt\nT41nt", "builder error"),
        ("auth.ca", "T41nt", "expected PEM certificates"),
    ];
    for (key, content, expected) in invalid_files {
        let configured = Configured::new("webhook", &url, &[(key, content)]);
        assert!(configured.receiver.check().await.is_err_and(|error| error.contains(expected)), "{key}");
        rows.push((configured, expected));
    }
    for (configured, expected) in rows {
        let (attempt, checked) = (configured.post(&held("a", "b")).await, configured.receiver.check().await);
        let all = format!("{:?} {attempt:?} {checked:?}", configured.receiver);
        assert!(all.contains(expected) && !all.to_lowercase().contains(&TAINT.to_lowercase()), "{expected}: {all}");
    }
}

#[tokio::test]
async fn a_check_reads_the_secrets_and_sends_nothing() {
    let server = Server::fixed(200, &[], "").await;
    for kind in ReceiverKind::ALL {
        assert_eq!(Configured::new(kind.as_str(), &server.url(), &[]).receiver.check().await, Ok(()), "{kind}");
    }
    assert!(server.received().is_empty());
    let rows = [
        (
            "slack = [{name = 'a', url_file = '/nowhere/url'}]",
            "cannot read the URL from file /nowhere/url: entity not found",
        ),
        (
            "ntfy = [{name = 'a', url_env = 'MAINT_NO_SUCH'}]",
            "cannot read the URL from environment variable MAINT_NO_SUCH: it is not set",
        ),
        (
            "slack_bot = [{name = 'a', url = 'http://127.0.0.1:1', token_env = 'T', channel = 'c'}]",
            "the URL uses http; use https or set allow_insecure",
        ),
    ];
    for (text, expected) in rows {
        let receiver = receivers(&Settings::parse(&format!("notify.{text}"), "f").expect("valid")).remove(0);
        assert_eq!(receiver.check().await, Err(expected.to_owned()));
        assert_eq!(receiver.post(&held("a", "b"), now()).await, later(None, expected));
    }
}
