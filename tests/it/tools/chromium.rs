//! Renders the status page in headless Chromium.

use std::path::Path;
use std::process::Command;

use serde_json::Value;

use crate::page::{Demo, request};

const HOSTILE: &str = "\"'><img src=x onerror=\"document.title='run'\"><script>document.title='run'</script>";

/// Shows a saved page, without its content security policy, in frames as wide as a phone, a tablet and a desktop.
const MEASURE: &str = r"<!doctype html><body><script>
const results = [];
for (const width of [320, 390, 850, 1280]) {
  const frame = Object.assign(document.createElement('iframe'), {src: 'page.html', width, height: 800});
  frame.onload = () => {
    const page = frame.contentDocument, root = page.documentElement;
    page.querySelectorAll('details').forEach(details => { details.open = true; });
    const outside = [...page.querySelectorAll('section *')]
      .filter(one => one.getBoundingClientRect().right > one.closest('section').getBoundingClientRect().right);
    const left = id => page.getElementById(id).getBoundingClientRect().left;
    results.push({
      width, overflow: root.scrollWidth - root.clientWidth, outside: outside.length, title: page.title,
      injected: page.querySelectorAll('script, img').length, columns: left('matrix') > left('gates') ? 2 : 1,
      text: page.body.innerText,
    });
  };
  document.body.append(frame);
}
onload = () => { document.body.textContent = 'RESULT' + JSON.stringify(results).replace(/[<>&]/g,
  c => '\\u00' + c.charCodeAt(0).toString(16)) + 'END'; };
</script>";

/// Returns the DOM and the console's messages. The browser resolves no names.
fn chromium(folder: &Path, url: &str) -> (String, String) {
    let output = Command::new("timeout")
        .args(["120", "chromium", "--headless", "--no-sandbox", "--disable-gpu", "--disable-background-networking"])
        .args(["--no-proxy-server", "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"])
        .args(["--allow-file-access-from-files", "--enable-logging=stderr", "--dump-dom"])
        .arg(format!("--user-data-dir={}", folder.join("profile").display()))
        .arg(url)
        .output()
        .expect("it runs");
    let (dom, log) = (String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
    assert!(output.status.success(), "{log}");
    (dom.into_owned(), log.lines().filter(|line| line.contains("CONSOLE")).collect())
}

#[test]
#[ignore = "needs chromium"]
fn the_page_fits_every_width_and_hostile_names_stay_text() {
    let (demo, folder) = (Demo::start("stuck-pod"), tempfile::tempdir().expect("a folder"));
    let reason = format!("{HOSTILE} {}", "W".repeat(200));
    for arguments in [&["hold", "n2"][..], &["halt"]] {
        let run = demo.maint(&[arguments, &["--reason", &reason, "--as", HOSTILE]].concat());
        assert_eq!(run.code, 0, "{run}");
    }
    let (dom, console) = chromium(folder.path(), &format!("http://{}/", demo.page));
    assert!(dom.contains("id=\"matrix\""), "{dom}");
    assert_eq!(console, "", "the content security policy allows all that the page uses");

    for (name, html) in [("page.html", request(&demo.page, "GET /", "localhost").1.as_str()), ("measure.html", MEASURE)]
    {
        std::fs::write(folder.path().join(name), html).expect("written");
    }
    let (dom, _) = chromium(folder.path(), &format!("file://{}/measure.html", folder.path().display()));
    let results = dom.split_once("RESULT").and_then(|(_, rest)| rest.rsplit_once("END")).expect(&dom).0;
    let results: Vec<Value> = serde_json::from_str(results).expect("JSON");
    assert_eq!(results.len(), 4);
    for result in results {
        assert_eq!([&result["overflow"], &result["outside"], &result["injected"]], [0, 0, 0], "{result}");
        assert_eq!(result["columns"], if result["width"].as_u64() < Some(832) { 1 } else { 2 }, "{result}");
        assert!(result["title"] != "run" && result["text"].as_str().expect("text").contains(HOSTILE), "{result}");
    }
}
