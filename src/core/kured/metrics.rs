//! Parses kured's own metrics.

/// Reads a node's `kured_reboot_required` from kured's `/metrics` output. Returns `None` if the metric is missing or is
/// neither 0 nor 1.
pub fn reboot_required(metrics: &str, node: &str) -> Option<bool> {
    let expected = format!("kured_reboot_required{{node=\"{node}\"}}");
    let value = metrics.lines().find_map(|line| line.trim().strip_prefix(&expected)?.split_whitespace().next())?;
    match value.parse::<f64>() {
        Ok(number) if number.to_bits() == 1.0_f64.to_bits() => Some(true),
        Ok(number) if number.to_bits() == 0.0_f64.to_bits() => Some(false),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_reboot_required_for_the_node() {
        let rows = [
            ("required", "# TYPE kured_reboot_required gauge\nkured_reboot_required{node=\"worker2\"} 1\n", Some(true)),
            ("not required", "kured_reboot_required{node=\"worker2\"} 0\n", Some(false)),
            ("with a time", "kured_reboot_required{node=\"worker2\"} 1 1796000400000\n", Some(true)),
            ("another node", "kured_reboot_required{node=\"worker3\"} 1\n", None),
            ("NaN", "kured_reboot_required{node=\"worker2\"} NaN\n", None),
            ("commented", "# kured_reboot_required{node=\"worker2\"} 1\n", None),
            ("nothing", "", None),
        ];
        for (row, metrics, expected) in rows {
            assert_eq!(reboot_required(metrics, "worker2"), expected, "{row}");
        }
    }
}
