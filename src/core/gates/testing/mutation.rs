//! Bends documents in one place at a time: what blocks must not become fine because a field is gone or odd.

mod paths;

use serde_json::Value;

pub(crate) use self::paths::mutations;

/// Asks with every variant. What does not stop the run must be on the list of paths whose absence says something by
/// Kubernetes' own definition; every entry of that list must be needed.
pub(crate) fn check(document: &Value, allowed: &[&str], evaluate: impl Fn(&Value) -> crate::api::Finding) {
    assert!(evaluate(document).blocks(), "the fixture itself does not stop: {:?}", evaluate(document));
    let mut passing = Vec::new();
    for (what, variant) in mutations(document) {
        let finding = evaluate(&variant);
        if !finding.blocks() {
            assert!(allowed.contains(&what.as_str()), "{what}: {finding:?}");
            passing.push(what);
        }
    }
    for what in allowed {
        assert!(passing.iter().any(|passed| passed == what), "{what} is allowed and stops all the same");
    }
}
