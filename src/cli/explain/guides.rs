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
    "checking",
    "drain",
    "extend",
    "first-night",
    "how-it-works",
    "limits",
    "nodes",
    "notifications",
    "performance",
    "platforms",
    "power-off",
    "schedule",
    "security",
    "symptoms",
    "updates",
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
