//! Resolves `--time-zone=Local` as Go does in kured's container (`initLocal` in `time/zoneinfo_unix.go`).
//!
//! Go reads `TZ`, or `/etc/localtime` if that variable is not set, and falls back to UTC. kured's image has the time
//! zone database, but no `/etc/localtime`.

use std::path::Path;

use jiff::tz::TimeZone;

use super::command_line::CommandLine;
use crate::facts::Mount;
use crate::text::REDACTED;

/// The variable that selects the local zone.
pub(super) const VARIABLE: &str = "TZ";
const DEFAULT_FILE: &str = "/etc/localtime";
const DATABASE: &str = "/usr/share/zoneinfo";

/// The local time zone of a container.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum LocalZone {
    /// The zone with this name, or UTC if there is none.
    Named(String),
    /// The zone comes from something that maint cannot read, which this describes.
    Unknown(String),
}

impl LocalZone {
    pub(super) fn from_command_line(command: &CommandLine, mounts: &[Mount]) -> Self {
        let value = match command.variable(VARIABLE) {
            None => DEFAULT_FILE,
            Some(Some(value)) if !value.contains(REDACTED) => value.strip_prefix(':').unwrap_or(value),
            Some(_) => return Self::Unknown(format!("variable {VARIABLE}")),
        };
        let file = Path::new(value);
        if !file.has_root() {
            return Self::Named(value.to_owned());
        }
        if let Some(zone) = Self::in_database(file) {
            return zone;
        }

        let mounted = mounts.iter().filter_map(|mount| Some((mount, file.strip_prefix(&mount.path).ok()?)));
        let Some((mount, rest)) = mounted.min_by_key(|(_, rest)| rest.components().count()) else {
            return Self::Named(String::new());
        };
        let on_node = mount.host_path.as_ref().and_then(|path| Self::in_database(&Path::new(path).join(rest)));
        on_node.unwrap_or_else(|| Self::Unknown(format!("the mounted file {value}")))
    }

    /// The zone of a file in the time zone database.
    fn in_database(file: &Path) -> Option<Self> {
        let name = file.strip_prefix(DATABASE).ok()?;
        Some(Self::Named(name.display().to_string()))
    }

    /// The zone, or what maint would have to read to know it.
    pub(super) fn get(&self) -> Result<TimeZone, &str> {
        match self {
            Self::Named(name) => {
                // Go opens a file of this name, so the letter case matters.
                let zone = TimeZone::get(name).ok().filter(|zone| zone.iana_name() == Some(name.as_str()));
                Ok(zone.unwrap_or(TimeZone::UTC))
            }
            Self::Unknown(source) => Err(source),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::facts::Container;

    #[test]
    fn resolves_the_local_zone_like_go() {
        const NODE: Option<(&str, &str)> = Some(("/etc/localtime", "/etc/localtime/"));
        const MOUNTED: Result<&str, &str> = Err("the mounted file /etc/localtime");
        // The values of TZ, a mount with its path on the node, and the zone.
        let rows: &[(&[Option<&str>], Option<(&str, &str)>, Result<&str, &str>)] = &[
            (&[], None, Ok("UTC")),
            (&[], Some(("/etc/local", "/etc/localtime/")), Ok("UTC")),
            (&[], NODE, MOUNTED),
            (&[], Some(("/etc/", "/etc/")), MOUNTED),
            (&[], Some(("/etc/localtime", "/usr/share/zoneinfo/Asia/Tokyo/")), Ok("Asia/Tokyo")),
            (&[Some("")], NODE, Ok("UTC")),
            (&[Some("Europe/Berlin")], NODE, Ok("Europe/Berlin")),
            (&[Some("Asia/Tokyo"), Some(":Europe/Berlin")], None, Ok("Europe/Berlin")),
            (&[Some(":/usr/share/zoneinfo/Asia/Tokyo")], None, Ok("Asia/Tokyo")),
            (&[Some(":/etc/localtime")], None, Ok("UTC")),
            (&[Some("/etc/localtime")], NODE, MOUNTED),
            (&[Some("/host/localtime")], Some(("/host", "/etc/")), Err("the mounted file /host/localtime")),
            (&[Some("europe/berlin")], None, Ok("UTC")),
            (&[Some("CET-1CEST,M3.5.0,M10.5.0/3")], None, Ok("UTC")),
            (&[None], None, Err("variable TZ")),
            (&[Some(REDACTED)], None, Err("variable TZ")),
        ];
        for (values, mount, expected) in rows {
            let env = values.iter().map(|value| (VARIABLE.to_owned(), value.map(str::to_owned))).collect();
            let mount = mount.map(|(path, host)| Mount { path: path.to_owned(), host_path: Some(host.to_owned()) });
            let local = LocalZone::from_command_line(
                &CommandLine::from_container(&Container { env, ..Container::default() }, None),
                mount.as_slice(),
            );
            let zone = local.get();
            let name = zone.as_ref().map(|zone| zone.iana_name().expect("a name")).map_err(|source| *source);
            assert_eq!(name, *expected, "{values:?} {mount:?}");
        }
    }
}
