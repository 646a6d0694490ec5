//! Mutates documents one field at a time, to check that a missing or mistyped field never unblocks a gate.

mod paths;

use serde_json::Value;

pub(crate) use self::paths::mutations;

/// Evaluates every mutation of a blocking document. `allowed` must list exactly the mutations that unblock the gate,
/// which are those where Kubernetes defines a meaning for the absent field.
pub(crate) fn check(document: &Value, allowed: &[&str], evaluate: impl Fn(&Value) -> crate::api::Finding) {
    assert!(evaluate(document).blocks(), "the unmodified fixture does not block: {:?}", evaluate(document));
    let mut passing = Vec::new();
    for (what, variant) in mutations(document) {
        let finding = evaluate(&variant);
        if !finding.blocks() {
            assert!(allowed.contains(&what.as_str()), "{what}: {finding:?}");
            passing.push(what);
        }
    }
    for what in allowed {
        assert!(passing.iter().any(|passed| passed == what), "{what} is listed as allowed but still blocks");
    }
}
