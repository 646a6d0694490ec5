//! Derives kured's version from its image tag.
//!
//! Versions differ in the order of their steps, in how they read the environment and in how they manage the lock. Only
//! a tag that is exactly a release number is trusted, in any repository. `latest`, a branch name, a custom build or a
//! bare digest gives an unknown version.

use std::fmt;

/// A release of kured.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Version {
    /// The major version.
    pub major: u32,
    /// The minor version.
    pub minor: u32,
    /// The patch version.
    pub patch: u32,
}

impl Version {
    /// From this version, `KURED_<FLAG>` overrides the command line. Earlier versions use it only for flags that are
    /// not set.
    pub const ENVIRONMENT_WINS: Self = Self::from_numbers(1, 16, 2);
    /// The first version with `--concurrency` (kured#660).
    pub const MULTI: Self = Self::from_numbers(1, 14, 0);
    /// The latest version that maint supports. Later ones may behave differently.
    pub const LATEST_SUPPORTED: Self = Self::from_numbers(1, 23, 0);

    /// Creates a version.
    pub const fn from_numbers(major: u32, minor: u32, patch: u32) -> Self {
        Self { major, minor, patch }
    }

    /// Whether this version (1.13.0 to 1.13.2) takes the lock before its query, and so keeps it when denied (kured#792,
    /// kured#819).
    pub fn locks_before_query(self) -> bool {
        (self.major, self.minor) == (1, 13)
    }

    /// Whether this version (1.14.0 to 1.16.1) always uncordons the node in the multi format, even if it was cordoned
    /// before.
    pub fn multi_always_uncordons(self) -> bool {
        self >= Self::MULTI && self < Self::ENVIRONMENT_WINS
    }

    /// Whether this is kured 1.x. Version 2 is a different program.
    pub const fn is_first_generation(self) -> bool {
        self.major == 1
    }
}

impl fmt::Display for Version {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}.{}", self.major, self.minor, self.patch)
    }
}

/// An image whose version cannot be determined.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("image `{image}` has no release version: {why}")]
pub struct UnknownVersion {
    /// The image.
    pub image: String,
    /// The cause.
    pub why: &'static str,
}

/// Parses the version from an image reference.
///
/// # Errors
/// The tag is missing or is not a release number.
pub fn of_image(image: &str) -> Result<Version, UnknownVersion> {
    let unknown = |why| UnknownVersion { image: image.to_owned(), why };
    let (name, digest) = image.split_once('@').map_or((image, false), |(name, _)| (name, true));
    // A colon before the last slash belongs to the registry's port.
    let last = name.rsplit('/').next().unwrap_or(name);
    let Some((_, tag)) = last.split_once(':') else {
        return Err(unknown(if digest { "it has only a digest" } else { "it has no tag" }));
    };
    let release = tag.strip_prefix('v').unwrap_or(tag);
    let mut numbers = release.split('.').map(number);
    let (Some(Some(major)), Some(Some(minor)), Some(Some(patch)), None) =
        (numbers.next(), numbers.next(), numbers.next(), numbers.next())
    else {
        return Err(unknown("its tag is not a release number such as 1.23.0"));
    };
    Ok(Version { major, minor, patch })
}

fn number(text: &str) -> Option<u32> {
    let plain = !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
    if plain { text.parse().ok() } else { None }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_only_release_tags() {
        let rows: [(&str, Result<&str, &str>); 12] = [
            ("ghcr.io/kubereboot/kured:1.23.0", Ok("1.23.0")),
            ("docker.io/weaveworks/kured:1.9.2", Ok("1.9.2")),
            ("registry.local:5000/mirror/kured:v1.14.0", Ok("1.14.0")),
            ("ghcr.io/kubereboot/kured:1.20.0@sha256:00", Ok("1.20.0")),
            ("ghcr.io/kubereboot/kured@sha256:00", Err("it has only a digest")),
            ("registry.local:5000/kured", Err("it has no tag")),
            ("kured:latest", Err("not a release number")),
            ("kured:main-5102ccb", Err("not a release number")),
            ("kured:1.20", Err("not a release number")),
            ("kured:1.20.0-r1", Err("not a release number")),
            ("kured:1.20.0.1", Err("not a release number")),
            ("", Err("it has no tag")),
        ];
        for (image, expected) in rows {
            match (of_image(image), expected) {
                (Ok(found), Ok(version)) => assert_eq!(found.to_string(), version, "{image}"),
                (Err(error), Err(part)) => assert!(error.to_string().contains(part), "{image}: {error}"),
                (found, _) => panic!("{image}: {found:?}"),
            }
        }
    }

    #[test]
    fn detects_version_specific_behavior() {
        let rows = [
            ((1, 12, 2), (false, false)),
            ((1, 13, 0), (true, false)),
            ((1, 13, 2), (true, false)),
            ((1, 14, 0), (false, true)),
            ((1, 16, 1), (false, true)),
            ((1, 16, 2), (false, false)),
            ((1, 23, 0), (false, false)),
        ];
        for ((major, minor, patch), expected) in rows {
            let version = Version::from_numbers(major, minor, patch);
            assert_eq!((version.locks_before_query(), version.multi_always_uncordons()), expected, "{version}");
        }
    }
}
