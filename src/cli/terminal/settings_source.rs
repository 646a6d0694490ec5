//! Names in every JSON document the settings that the subcommand uses.

use std::sync::OnceLock;

use maint_core::state::installation::SettingsSource;
use serde::Serialize;

/// The settings that this process uses. It is global, so that no JSON document can omit them.
pub static SETTINGS_SOURCE: OnceLock<SettingsSource> = OnceLock::new();

/// Adds the field `settingsSource` to a JSON document, if the subcommand uses settings.
pub(super) fn with_settings_source(document: impl Serialize) -> impl Serialize {
    #[derive(Serialize)]
    #[serde(rename_all = "camelCase")]
    struct Extended<T> {
        #[serde(flatten)]
        document: T,
        settings_source: &'static SettingsSource,
    }
    #[derive(Serialize)]
    #[serde(untagged)]
    enum Document<T> {
        Plain(T),
        Extended(Extended<T>),
    }
    match SETTINGS_SOURCE.get() {
        None => Document::Plain(document),
        Some(settings_source) => Document::Extended(Extended { document, settings_source }),
    }
}
