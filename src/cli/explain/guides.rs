//! The guides of the manual, which `maint explain` searches.

macro_rules! guides {
    ($($name:literal),* $(,)?) => {
        &[
            ("deploy/README.md", include_str!("../../../deploy/README.md")),
            $((concat!("runbooks/guide/", $name, ".md"), include_str!(concat!("../../../runbooks/guide/", $name, ".md"))),)*
        ]
    };
}

/// The path and the text of each, beginning with the guide to the installation.
pub(super) const GUIDES: &[(&str, &str)] = guides![
    "approval",
    "automate-power-off",
    "checking",
    "connecting",
    "databases",
    "demo",
    "downtime",
    "drain",
    "first-night",
    "fleets",
    "gates",
    "health",
    "hooks",
    "how-it-works",
    "longhorn",
    "maintenance",
    "monitoring",
    "nodes",
    "notifications",
    "outcomes",
    "performance",
    "platforms",
    "post-check",
    "power-off",
    "requests",
    "security",
    "status",
    "status-page",
    "stopping",
    "symptoms",
    "updates",
    "windows",
];

#[cfg(test)]
mod tests {
    #[test]
    fn every_guide_is_listed() {
        let directory = std::fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/runbooks/guide")).unwrap();
        let paths = directory.map(|entry| format!("runbooks/guide/{}", entry.unwrap().file_name().display()));
        for path in paths.filter(|path| path.rsplit('.').next() == Some("md")) {
            assert!(super::GUIDES.iter().any(|(listed, _)| *listed == path), "{path}");
        }
    }
}
