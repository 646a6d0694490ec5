//! The name of maint's image, in the parts that the chart takes.

use std::fmt;
use std::str::FromStr;

use crate::facts::{Facts, ImageName};
use crate::text;

/// The maximum number of nodes that a warning names.
const MAX_NODES: usize = 5;

/// `REPOSITORY[:TAG][@DIGEST]`
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Image {
    pub(super) repository: String,
    pub(super) tag: Option<String>,
    pub(super) digest: Option<String>,
}

/// Why a text does not name an image that the nodes can run.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum InvalidImage {
    /// It is no image name.
    #[error("expected REPOSITORY[:TAG][@sha256:DIGEST], such as the output of deploy/image/archive")]
    Syntax,
    /// The kubelet would not find it among the loaded images.
    #[error("nodes find a loaded image only by its tag: pass the name that deploy/image/archive printed")]
    NotLoadable,
}

impl FromStr for Image {
    type Err = InvalidImage;

    fn from_str(text: &str) -> Result<Self, InvalidImage> {
        let name @ ImageName { repository, tag, digest } = ImageName::parse(text);
        let is_valid = repository.split('/').all(|part| is_word(part, "._-:"))
            && tag.is_none_or(|tag| is_word(tag, "._-"))
            && digest.is_none_or(|digest| digest.strip_prefix("sha256:").is_some_and(is_hash));
        let image =
            Self { repository: repository.to_owned(), tag: tag.map(str::to_owned), digest: digest.map(str::to_owned) };
        if !is_valid {
            Err(InvalidImage::Syntax)
        } else if name.is_local() && (digest.is_some() || name.is_latest()) {
            Err(InvalidImage::NotLoadable)
        } else {
            Ok(image)
        }
    }
}

/// Whether the text is not empty, and has only ASCII letters, digits and these signs.
fn is_word(text: &str, signs: &str) -> bool {
    !text.is_empty() && text.chars().all(|c| c.is_ascii_alphanumeric() || signs.contains(c))
}

fn is_hash(text: &str) -> bool {
    text.len() == 64 && text.chars().all(|c| matches!(c, '0'..='9' | 'a'..='f'))
}

impl fmt::Display for Image {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.repository)?;
        self.tag.iter().try_for_each(|tag| write!(f, ":{tag}"))?;
        self.digest.iter().try_for_each(|digest| write!(f, "@{digest}"))
    }
}

impl Image {
    /// Whether no registry can have it, so that the nodes must load it from a file.
    pub(super) fn is_loaded(&self) -> bool {
        ImageName::parse(&self.repository).is_local()
    }

    /// Names the nodes of another architecture than the one in a tag of `deploy/image/archive`.
    pub(super) fn architecture_warning(&self, facts: &Facts) -> Option<String> {
        let (built, _) = self.tag.as_ref()?.split_once('-').filter(|(start, _)| ["amd64", "arm64"].contains(start))?;
        let others = facts.nodes.valid().filter_map(|node| {
            let found = node.metadata.labels.get("kubernetes.io/arch").filter(|found| *found != built)?;
            Some(format!("{} ({found})", node.metadata.name))
        });
        let others: Vec<String> = others.collect();
        if others.is_empty() {
            return None;
        }

        Some(format!(
            "the image is for {built}, and cannot run on {}, unless they have an archive of their own: see \
             \"Another architecture\" in deploy/image/README.md",
            text::list(&others, MAX_NODES)
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn splits_a_name_into_the_values_of_the_chart() {
        let digest = format!("sha256:{}", "a".repeat(64));
        let rows = [
            ("maint.invalid/maint:arm64-3f9c".to_owned(), "maint.invalid/maint", Some("arm64-3f9c"), None),
            ("host:5000/a/maint".to_owned(), "host:5000/a/maint", None, None),
            (format!("host:5000/maint:1.0@{digest}"), "host:5000/maint", Some("1.0"), Some(digest.as_str())),
        ];
        for (text, repository, tag, digest) in rows {
            let image: Image = text.parse().expect("an image");
            assert_eq!((&*image.repository, image.tag.as_deref(), image.digest.as_deref()), (repository, tag, digest));
        }
        for text in ["", "a b", "a:", "a:1\nb: c", "a\":1", "https://a/b", "a@sha256:12", "/a"] {
            assert_eq!(text.parse::<Image>(), Err(InvalidImage::Syntax), "{text}");
        }
        for end in ["", ":latest", &format!(":1@{digest}")] {
            assert_eq!(format!("maint.invalid/maint{end}").parse::<Image>(), Err(InvalidImage::NotLoadable), "{end}");
        }
    }
}
