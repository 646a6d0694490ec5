//! Sends hostile and oversized text to fakes that enforce the documented limits of Slack, Discord and ntfy.

use super::*;

const HOSTILE: &str = "<!channel> <@U1> @everyone <https://evil.example|x> [x](https://evil.example) `\"\\\n";

fn characters(value: &Value) -> usize {
    value.as_str().map_or(0, |text| text.chars().count())
}

fn slack_error(body: &Value) -> Option<&'static str> {
    let blocks = body["blocks"].as_array().cloned().unwrap_or_default();
    let fits = |block: &Value| match block["type"].as_str() {
        Some("header") => {
            block["text"]["type"] == "plain_text" && (1..=150).contains(&characters(&block["text"]["text"]))
        }
        Some("section") => (1..=3_000).contains(&characters(&block["text"]["text"])),
        Some("context") => (1..=3_000).contains(&characters(&block["elements"][0]["text"])),
        _ => false,
    };
    match characters(&body["text"]) {
        0 => Some("no_text"),
        4_001.. => Some("msg_too_long"),
        _ => (blocks.len() > 50 || !blocks.iter().all(fits)).then_some("invalid_blocks"),
    }
}

fn slack(request: &Received) -> (u16, Headers, String) {
    match slack_error(&request.json()) {
        Some(code) => (400, &[], code.to_owned()),
        None => (200, &[], "ok".to_owned()),
    }
}

/// Only message 1.1 exists, and an update needs the channel's ID.
fn slack_api(request: &Received) -> (u16, Headers, String) {
    let body = request.json();
    let error = match request.uri.path().rsplit('/').next() {
        _ if request.headers["authorization"] != "Bearer xoxb-T41nt" => Some("invalid_auth"),
        Some("chat.update") if body["channel"] != "C1" => Some("channel_not_found"),
        Some("chat.update") if body["ts"] != "1.1" => Some("message_not_found"),
        Some("chat.update" | "chat.postMessage") => slack_error(&body),
        _ => Some("unknown_method"),
    };
    let response =
        error.map_or(json!({"ok": true, "channel": "C1", "ts": "1.1"}), |error| json!({"ok": false, "error": error}));
    (200, &[], response.to_string())
}

fn discord(request: &Received) -> (u16, Headers, String) {
    match (characters(&request.json()["content"]), request.uri.query()) {
        (1..=2_000, Some("wait=true")) => (200, &[], r#"{"id": "1"}"#.to_owned()),
        (1..=2_000, _) => (204, &[], String::new()),
        _ => (400, &[], r#"{"code": 50035, "message": "Invalid Form Body"}"#.to_owned()),
    }
}

fn ntfy(request: &Received) -> (u16, Headers, String) {
    match request.body.len() {
        ..4_096 => (200, &[], r#"{"id": "a", "event": "message"}"#.to_owned()),
        _ => (400, &[], r#"{"code": 40014, "http": 400, "error": "attachments not allowed"}"#.to_owned()),
    }
}

#[tokio::test]
async fn text_from_the_cluster_stays_text_and_fits() {
    let fakes: [(&str, fn(&Received) -> (u16, Headers, String)); 4] =
        [("slack", slack), ("slack_bot", slack_api), ("discord", discord), ("ntfy", ntfy)];
    for (kind, fake) in fakes {
        let server = Server::start(fake).await;
        let configured = Configured::new(kind, &server.url(), &[]);
        for text in [HOSTILE.to_owned(), HOSTILE.repeat(200), "&".repeat(9_000), "ä😀".repeat(9_000), String::new()]
        {
            let attempt = configured.post(&held(&text, &text)).await;
            assert!(matches!(attempt, Attempt::Delivered(_)), "{kind}: {attempt:?}");
        }
        for Received { body, .. } in server.received() {
            assert!(body.contains("maint show worker2-a") && body.contains("2026-11-30 01:00 UTC"), "{kind}: {body}");
            assert!(!["@everyone", "@U1", "https://", "]("].iter().any(|part| body.contains(part)), "{kind}: {body}");
            assert!(!kind.starts_with("slack") || !body.contains('<'), "{kind}: {body}");
        }
    }
}

#[tokio::test]
async fn each_provider_gets_its_own_layout() {
    let notification = held("worker2 is held", "a_b -> c");
    let details = "a_b -> c\nmaint show worker2-a\nThis needs you now. 2026-11-30 01:00 UTC";
    let server = Server::fixed(204, &[], "").await;
    for kind in ["slack", "discord", "ntfy", "heartbeat"] {
        Configured::new(kind, &server.url(), &[]).post(&notification).await;
    }
    let received = server.received();
    let [slack, discord, ntfy, heartbeat] = received.as_slice() else { panic!("{received:?}") };
    assert_eq!(slack.json()["text"], format!("home: worker2 is held\n{}", details.replace('>', "&gt;")));
    assert_eq!(slack.json()["blocks"][0]["text"]["text"], "home: worker2 is held");
    assert_eq!(slack.json()["blocks"][2]["text"]["text"], "`maint show worker2-a`");
    let content =
        "**home: worker2 is held**\na\\_b -\\> c\n`maint show worker2-a`\nThis needs you now. 2026-11-30 01:00 UTC";
    assert_eq!(discord.json(), json!({"content": content, "allowed_mentions": {"parse": []}, "flags": 4}));
    assert_eq!(discord.uri.query(), Some("wait=true"));
    assert_eq!((ntfy.uri.query(), ntfy.body.as_str()), (Some("title=home%3A+worker2+is+held&priority=5"), details));
    assert_eq!((&heartbeat.method, heartbeat.body.as_str()), (&Method::GET, ""));
}

#[tokio::test]
async fn the_bot_edits_the_message_of_a_run_unless_it_must_ring() {
    let rows: [(&str, &str, &[&str]); 3] = [
        ("C1/1.1", "info", &["chat.update"]),
        ("C1/1.1", "critical", &["chat.postMessage"]),
        ("C1/deleted", "info", &["chat.update", "chat.postMessage"]),
    ];
    for (stored, severity, expected) in rows {
        let server = Server::start(slack_api).await;
        let (mut started, entry) = (entry("1", "info"), entry("2", severity));
        mark(&mut started, "team", &Attempt::Delivered(Some(stored.to_owned())), now());
        let notification = Notification { outbox: vec![started, entry.clone()], entry, ..held("", "") };
        let attempt = Configured::new("slack_bot", &server.url(), &[]).post(&notification).await;
        assert_eq!(attempt, Attempt::Delivered(Some("C1/1.1".to_owned())));
        let paths: Vec<String> =
            server.received().iter().map(|request| request.uri.path().replace("/T41nt/", "")).collect();
        assert_eq!(paths, expected, "{stored} {severity}");
    }
}
