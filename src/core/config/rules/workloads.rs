//! Validation rules for `[workloads]`, `[[databases]]` and `[[exemptions]]`.

use super::{Violations, is_dns_label, path};
use crate::config::{Exemption, Settings};

pub(super) fn databases(s: &Settings) -> Violations {
    let mut violations = Violations::new();
    for (index, database) in s.databases.iter().enumerate() {
        for (key, wrong, problem) in [
            ("namespace", !is_dns_label(&database.namespace), "is not a valid namespace"),
            ("pods", database.pods.is_empty(), "is empty"),
            ("instances", database.instances == 0, "is 0"),
        ] {
            if wrong {
                violations.push((path(&["databases", &index.to_string(), key]), problem.to_owned()));
            }
        }
    }
    violations
}

pub(super) fn identity_providers(s: &Settings) -> Violations {
    let empty = s.workloads.identity_providers.iter().enumerate().filter(|(_, labels)| labels.is_empty());
    empty
        .map(|(index, _)| (path(&["workloads", "identity_providers", &index.to_string()]), "is empty".to_owned()))
        .collect()
}

pub(super) fn exemptions(s: &Settings) -> Violations {
    let mut violations = Violations::new();
    for (index, exemption) in s.exemptions.iter().enumerate() {
        let at = |key| path(&["exemptions", &index.to_string(), key]);
        if Exemption::parse_object(&exemption.object).is_none() {
            violations.push((
                at("object"),
                format!(
                    "is not one object of these kinds: {}",
                    crate::text::list(crate::config::ExemptibleKind::ALL, usize::MAX)
                ),
            ));
        }
        if !Exemption::is_reason(&exemption.reason) {
            violations.push((at("reason"), "gives no reason".to_owned()));
        }
    }
    violations
}
