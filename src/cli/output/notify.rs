//! The output of `maint notify test`.

use maint_core::api::Status;
use maint_core::state::receivers::{ReceiverState, TestResult};

use crate::cli::terminal::{Line, Style, Text};

/// One row for each receiver.
pub fn notify_test(result: &TestResult, style: Style) -> Text {
    // No table has colors.
    let style = Style { color: false, ..style };
    let mut text = Text::new();
    text.table(result.receivers.iter().map(|receiver| row(receiver, style)));
    text
}

fn row(receiver: &ReceiverState, style: Style) -> [Line; 4] {
    let (status, text) = match &receiver.error {
        None => (Status::Pass, "delivered".to_owned()),
        Some(error) => (Status::Block, format!("failed: {error}")),
    };
    [style.mark(status), Line::from(&receiver.name), Line::from(&receiver.kind), Line::from(text)]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shows_each_receiver_with_its_result() {
        let state = |name: &str, error: Option<&str>| ReceiverState {
            service: None,
            name: name.to_owned(),
            kind: "slack".to_owned(),
            error: error.map(str::to_owned),
        };
        let result = TestResult {
            id: "a".to_owned(),
            at: "".into(),
            receivers: vec![state("ops", None), state("dev", Some("status 404"))],
        };
        assert_eq!(
            notify_test(&result, Style::PLAIN),
            "  √  ops  slack  delivered\n  ×  dev  slack  failed: status 404\n"
        );
    }
}
