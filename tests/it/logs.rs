//! Checks what the service logs during a simulated night, and afterward.

use std::io::{self, Write};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use maint_core::jiff::Timestamp;
use maint_sim::demo::pace::Pace;
use maint_sim::demo::{self, Demo, DemoOutput, DemoScenario, Line, Outcome};
use serde_json::Value;

#[derive(Clone, Default)]
struct Log(Arc<Mutex<Vec<u8>>>);

impl Log {
    fn text(&self) -> String {
        String::from_utf8(self.0.lock().expect("the log").clone()).expect("UTF-8")
    }
}

impl Write for Log {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.lock().expect("the log").write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl DemoOutput for Log {
    fn line(&mut self, _: &Line) -> io::Result<()> {
        Ok(())
    }

    fn live(&mut self, _: Timestamp, _: &str) -> io::Result<()> {
        Ok(())
    }

    async fn finished(&mut self, _: &Outcome) -> io::Result<()> {
        maint_sim::clock::sleep(Duration::from_secs(120)).await;
        let night = self.text().len();
        maint_sim::clock::sleep(Duration::from_mins(15)).await;
        assert_eq!(&self.text()[night..], "", "an idle service is quiet");
        Ok(())
    }
}

#[test]
#[ignore = "long"]
fn the_log_tells_each_run_and_is_quiet_afterward() {
    let mut log = Log::default();
    let writer = log.clone();
    let subscriber = tracing_subscriber::fmt().json().with_env_filter("maint_engine=info");
    let _guard = tracing::subscriber::set_default(subscriber.with_writer(move || writer.clone()).finish());
    demo::runtime().expect("a runtime").block_on(async {
        let start = "2026-11-30T02:00:00Z".parse().expect("a time");
        let night = Demo::new(DemoScenario::named("smooth").expect("a scenario"), start, Pace::Unlimited, None);
        Box::pin(night.run(&mut log)).await.expect("the night ends");
    });
    let lines: Vec<Value> = log.text().lines().map(|line| serde_json::from_str(line).expect("JSON")).collect();
    assert!(lines[0]["fields"]["version"].is_string() && lines[0]["fields"]["config_hash"].is_string(), "{}", lines[0]);
    assert!(lines.iter().any(|line| line["fields"]["message"] == "became the leader"));
    let of_run = lines.iter().filter(|line| line["span"]["node"] == "n2");
    assert!(of_run.clone().all(|line| line["span"]["maintenance"].is_string() && line["span"]["term"].is_number()));
    let mut fields = of_run.map(|line| line["fields"].to_string());
    let in_order = [
        ["gate blocks", "OutsideWindow"],
        ["gate no longer blocks", "window"],
        ["phase", "Cordoning"],
        ["effect", "cordon"],
        ["evicted", "pod"],
        ["phase", "Returning"],
        ["effect", "uncordon"],
        ["phase", "Succeeded"],
    ];
    for parts in in_order {
        assert!(fields.any(|line| parts.iter().all(|part| line.contains(part))), "{parts:?} in\n{}", log.text());
    }
}
