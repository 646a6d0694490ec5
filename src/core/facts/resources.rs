//! CPU and memory: the capacity of a node and the requests of a pod.

use std::fmt;

use super::{Fields, Malformed};

/// An amount of CPU and memory.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Resources {
    /// Thousandths of a core.
    pub millicores: u64,
    /// Bytes of memory.
    pub bytes: u64,
}

impl Resources {
    /// Parses a ResourceList. A missing resource is 0.
    pub(super) fn decode(list: &Fields<'_>) -> Result<Self, Malformed> {
        Ok(Self { millicores: quantity(list, "cpu", 1e3)?, bytes: quantity(list, "memory", 1.0)? })
    }

    /// The effective requests of a pod's `spec`, as the scheduler calculates them.
    pub(super) fn requested_by(spec: &Fields<'_>) -> Result<Self, Malformed> {
        // Init containers run in sequence, each alongside the sidecars that started before it.
        let (mut long_running, mut peak) = (Self::default(), requests(spec)?);
        for container in spec.objects("initContainers")? {
            let concurrent = long_running.combine(requests(&container)?, u64::saturating_add);
            peak = peak.combine(concurrent, u64::max);
            if container.optional_str("restartPolicy")? == Some("Always") {
                long_running = concurrent;
            }
        }
        for container in spec.objects("containers")? {
            long_running = long_running.combine(requests(&container)?, u64::saturating_add);
        }
        Ok(long_running.combine(peak, u64::max).combine(resource_list(spec, "overhead")?, u64::saturating_add))
    }

    /// Applies `combine` to the two CPU amounts and to the two memory amounts.
    #[must_use]
    pub fn combine(self, other: Self, combine: fn(u64, u64) -> u64) -> Self {
        Self { millicores: combine(self.millicores, other.millicores), bytes: combine(self.bytes, other.bytes) }
    }

    /// Whether there is enough CPU and memory for the given requests.
    pub const fn can_fit(self, wanted: Self) -> bool {
        self.millicores >= wanted.millicores && self.bytes >= wanted.bytes
    }
}

fn quantity(list: &Fields<'_>, key: &str, scale: f64) -> Result<u64, Malformed> {
    let Some(text) = list.optional_int_or_string(key)? else { return Ok(0) };
    parse_quantity(&text, scale).ok_or_else(|| list.malformed(key, "is not a valid quantity"))
}

impl fmt::Display for Resources {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "cpu {}m, memory {}Mi", self.millicores, self.bytes.div_ceil(1 << 20))
    }
}

/// Parses a Kubernetes Quantity (`250m`, `1.5Gi`, `129e6`) and multiplies it by `scale`.
#[expect(
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    reason = "the value is not negative, and the cast saturates"
)]
pub(super) fn parse_quantity(text: &str, scale: f64) -> Option<u64> {
    let number = text.trim_end_matches(|sign: char| sign.is_ascii_alphabetic());
    let suffix = text.strip_prefix(number)?;
    let power = |all: &[&str], first: i32| all.iter().zip(first..).find(|(unit, _)| **unit == suffix).map(|(_, at)| at);
    let binary = power(&["Ki", "Mi", "Gi", "Ti", "Pi", "Ei"], 1).map(|power| 1024_f64.powi(power));
    let decimal = power(&["n", "u", "m", "", "k", "M", "G", "T", "P", "E"], -3).map(|power| 1000_f64.powi(power));
    let value = number.parse::<f64>().ok()? * binary.or(decimal)? * scale;
    (value >= 0.0).then(|| value.round() as u64)
}

/// The number of pods in a node's ResourceList, if it is valid.
pub(super) fn pod_limit(list: &Fields<'_>) -> Option<u64> {
    parse_quantity(&list.optional_int_or_string("pods").ok()??, 1.0)
}

fn requests(of: &Fields<'_>) -> Result<Resources, Malformed> {
    of.optional_object("resources")?.map_or(Ok(Resources::default()), |resources| resource_list(&resources, "requests"))
}

fn resource_list(of: &Fields<'_>, key: &str) -> Result<Resources, Malformed> {
    of.optional_object(key)?.map_or(Ok(Resources::default()), |list| Resources::decode(&list))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn quantities() {
        let rows =
            [("2", 2), ("1.5Gi", 3 << 29), ("129e6", 129_000_000), ("1k", 1_000), ("3000m", 3), ("99E", u64::MAX)];
        for (text, wanted) in rows {
            assert_eq!(parse_quantity(text, 1.0), Some(wanted), "{text}");
        }
        for text in ["", "Mi", "-1", "1KB", "NaN", "inf", "1 Gi", "\u{e9}"] {
            assert_eq!(parse_quantity(text, 1.0), None, "{text}");
        }
    }

    #[test]
    fn init_containers_count_at_peak_and_sidecars_are_added() {
        let requesting = |cpu: &str, memory: &str| json!({"resources": {"requests": {"cpu": cpu, "memory": memory}}});
        let mut sidecar = requesting("100m", "10Mi");
        sidecar["restartPolicy"] = json!("Always");
        let spec = json!({"initContainers": [sidecar, requesting("2", "1Mi")], "overhead": {"cpu": "5m"},
            "containers": [requesting("250m", "100Mi"), requesting("250m", "100Mi"), {}]});
        let requests = Resources::requested_by(&Fields::root("Pod", &spec).expect("an object")).expect("a valid spec");
        assert_eq!(requests.to_string(), "cpu 2105m, memory 210Mi");
    }
}
