//! Tells a new cause of failure from one that repeats.

use maint_core::api::Denial;

use crate::execute::WriteError;

/// The kinds of error that have occurred. Their messages cannot be compared, because they name pods and addresses.
#[derive(Debug, Default)]
pub(super) struct Causes(Vec<(&'static str, Option<Denial>)>);

impl Causes {
    /// Remembers the error's cause, and returns whether it is new.
    pub(super) fn insert(&mut self, error: &WriteError) -> bool {
        let cause = (error.category(), error.rejection().and_then(Denial::classify));
        let is_new = !self.0.contains(&cause);
        if is_new {
            self.0.push(cause);
        }
        is_new
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_cause_is_new_once() {
        let rows = [
            (500, r#"failed calling webhook "w": dial tcp 10.42.0.7:9443: connection refused"#, true),
            (500, r#"failed calling webhook "w": dial tcp 10.42.1.9:9443: connection refused"#, false),
            (500, "etcdserver: request timed out", true),
            (400, r#"admission webhook "w" denied the request: pod a is protected"#, true),
            (400, r#"admission webhook "w" denied the request: pod b is protected"#, false),
            (500, "etcdserver: request timed out", false),
        ];
        let mut causes = Causes::default();
        for (code, message, is_new) in rows {
            assert_eq!(causes.insert(&WriteError::from_response(code, message.to_owned())), is_new, "{message}");
        }
    }
}
