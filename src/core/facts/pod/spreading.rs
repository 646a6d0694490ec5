//! The pods that a pod is meant to stay apart from.

use super::placement::HOST_NAME;
use crate::api::meta::selector::LabelSelector;
use crate::facts::{Fields, Malformed, Shared};

const REQUIRED: &str = "requiredDuringSchedulingIgnoredDuringExecution";
const PREFERRED: &str = "preferredDuringSchedulingIgnoredDuringExecution";

/// How a pod's spec spreads it.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default)]
pub struct Spreading {
    /// Its terms of pod anti-affinity, and its topology spread constraints.
    pub terms: Vec<SpreadTerm>,
    /// Whether a pod affinity or a preferred node affinity competes with them.
    pub has_affinity: bool,
}

/// A term of pod anti-affinity, or a topology spread constraint.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct SpreadTerm {
    /// `topologyKey`
    pub topology_key: String,
    /// `labelSelector`
    pub selector: LabelSelector,
    /// Whether the scheduler leaves the pod Pending rather than place a second one while a domain has none.
    pub is_strict: bool,
}

impl Spreading {
    /// The topology keys by which the scheduler spreads replicas by default.
    pub const DEFAULT_KEYS: [&'static str; 2] = [HOST_NAME, "topology.kubernetes.io/zone"];

    /// Reads a pod's `spec`.
    pub(super) fn decode(spec: &Fields<'_>) -> Result<Shared<Self>, Malformed> {
        let mut terms = Vec::new();
        for term in affinity_terms(spec, "podAntiAffinity", REQUIRED)? {
            terms.extend(SpreadTerm::decode(&term, true)?);
        }
        for weighted in affinity_terms(spec, "podAntiAffinity", PREFERRED)? {
            terms.extend(SpreadTerm::decode(&weighted.object("podAffinityTerm")?, false)?);
        }
        for constraint in spec.objects("topologySpreadConstraints")? {
            let is_strict = constraint.optional_str("whenUnsatisfiable")? == Some("DoNotSchedule")
                && constraint.optional_i64("maxSkew")? == Some(1);
            terms.extend(SpreadTerm::decode(&constraint, is_strict)?);
        }
        let mut has_affinity = false;
        for (kind, list) in [("nodeAffinity", PREFERRED), ("podAffinity", PREFERRED), ("podAffinity", REQUIRED)] {
            has_affinity |= !affinity_terms(spec, kind, list)?.is_empty();
        }
        Ok(Self { terms, has_affinity }.into())
    }
}

impl SpreadTerm {
    /// `None` without a selector, which matches no pod.
    fn decode(term: &Fields<'_>, is_strict: bool) -> Result<Option<Self>, Malformed> {
        let Some(selector) = term.optional_object("labelSelector")? else { return Ok(None) };
        let topology_key = term.optional_str("topologyKey")?.unwrap_or_default().to_owned();
        Ok(Some(Self { topology_key, selector: LabelSelector::decode(&selector)?, is_strict }))
    }
}

fn affinity_terms<'a>(spec: &Fields<'a>, kind: &str, list: &str) -> Result<Vec<Fields<'a>>, Malformed> {
    let Some(affinity) = spec.optional_object("affinity")? else { return Ok(Vec::new()) };
    affinity.object_or_empty(kind)?.objects(list)
}
