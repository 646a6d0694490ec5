//! Image names, and the images that a node reports.

use super::{Facts, Fields, Malformed, Node, PodPhase, Shared, SharedString};

/// The kubelet lists at most this many images, the largest first (the default of `nodeStatusMaxImages`).
const MAX_LISTED: usize = 50;

/// The parts of `REPOSITORY[:TAG][@DIGEST]`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ImageName<'a> {
    /// The host and the path.
    pub repository: &'a str,
    /// The tag.
    pub tag: Option<&'a str>,
    /// The digest.
    pub digest: Option<&'a str>,
}

impl<'a> ImageName<'a> {
    /// Splits a name without validating it.
    pub fn parse(name: &'a str) -> Self {
        let (name, digest) = name.split_once('@').map_or((name, None), |(name, digest)| (name, Some(digest)));
        let tagged = name.rsplit_once(':').filter(|(_, tag)| !tag.contains('/'));
        let (repository, tag) = tagged.map_or((name, None), |(repository, tag)| (repository, Some(tag)));
        Self { repository, tag, digest }
    }

    /// Whether its host is under `.invalid`, where no registry can be. Such an image is loaded on each node.
    pub fn is_local(&self) -> bool {
        let host = self.repository.split_once('/').and_then(|(host, _)| host.split(':').next());
        host.and_then(|host| host.rsplit_once('.')).is_some_and(|(_, domain)| domain == "invalid")
    }

    /// Whether a container runtime finds this image under a name that its node lists. containerd completes a short name
    /// with `docker.io/library`, and CRI-O also with `localhost`.
    pub fn is_listed_as(&self, listed: &str) -> bool {
        let listed = ImageName::parse(listed);
        let is_version = match self.digest {
            Some(_) => listed.digest == self.digest,
            None => listed.tag == self.tag.or(Some("latest")),
        };
        let is_built_here = listed.repository.strip_prefix("localhost/") == Some(self.repository);
        is_version && (is_built_here || listed.short_repository() == self.short_repository())
    }

    fn short_repository(&self) -> &'a str {
        let prefixes = ["index.docker.io/", "docker.io/", "library/"];
        prefixes.into_iter().fold(self.repository, |name, prefix| name.strip_prefix(prefix).unwrap_or(name))
    }

    /// Whether the API server gives a container of this image the pull policy `Always`, unless it has another.
    pub fn is_latest(&self) -> bool {
        self.tag.map_or(self.digest.is_none(), |tag| tag == "latest")
    }
}

/// A node's `status.images`.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct LocalImages {
    /// Each name, with the size of its image. An unknown size is zero.
    names: Box<[(SharedString, i64)]>,
    /// The smallest size in a list that is so long that the kubelet may have cut it.
    cut_at: Option<i64>,
}

impl LocalImages {
    /// `None` if the list is missing. An invalid one names no image, and proves nothing about any.
    pub(super) fn decode(status: &Fields<'_>) -> Option<Shared<Self>> {
        match Self::read(status) {
            Ok(images) => images.map(Shared::from),
            Err(_) => Some(Shared::from(Self { names: Box::default(), cut_at: Some(i64::MAX) })),
        }
    }

    fn read(status: &Fields<'_>) -> Result<Option<Self>, Malformed> {
        let images = status.objects("images")?;
        if images.is_empty() {
            return Ok(None);
        }
        let (mut names, mut smallest) = (Vec::new(), i64::MAX);
        for image in &images {
            let size = image.optional_i64("sizeBytes")?.unwrap_or_default();
            smallest = smallest.min(size);
            names.extend(image.strings("names")?.into_iter().map(|name| (SharedString::from(name), size)));
        }
        let cut_at = (images.len() >= MAX_LISTED).then_some(smallest);
        Ok(Some(Self { names: names.into(), cut_at }))
    }

    /// The size of an image, if it is listed.
    pub fn size_of(&self, image: &ImageName<'_>) -> Option<i64> {
        self.names.iter().find(|(name, _)| image.is_listed_as(name)).map(|(_, size)| *size)
    }

    /// Whether an image is not listed, although the list has room or has a smaller one. This is no proof: the list lags,
    /// and the kubelet's limit can be lower.
    pub fn omits(&self, image: &ImageName<'_>, size: Option<i64>) -> bool {
        let would_be_listed = match self.cut_at {
            Some(smallest) => size.is_some_and(|size| (1..size).contains(&smallest)),
            None => true,
        };
        self.size_of(image).is_none() && would_be_listed
    }
}

impl Facts {
    /// Whether the node's list omits one of maint's images, and no replica runs it there. The list lags by minutes.
    pub fn seems_to_lack_image(&self, node: &Node, image: &ImageName<'_>) -> bool {
        let on_node = self.own_pods.valid().filter(|pod| pod.node_name.as_ref() == Some(&node.metadata.name));
        let mut in_use =
            on_node.filter(|pod| pod.phase == PodPhase::Running).flat_map(|pod| pod.node_content.all_images());
        node.local_images.as_ref().is_some_and(|listed| listed.omits(image, None))
            && !in_use.any(|name| image.is_listed_as(name))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    #[test]
    fn a_name_tells_whether_it_is_pulled() {
        for (name, is_local, is_latest) in [
            ("maint.invalid/maint:a", true, false),
            ("maint.invalid:5000/maint", true, true),
            ("maint.invalid/maint:latest", true, true),
            ("maint.invalid/maint@sha256:0", true, false),
            ("maint.invalid:a", false, false),
            ("invalid/maint:a", false, false),
            ("registry.example/maint.invalid/maint", false, true),
        ] {
            let image = ImageName::parse(name);
            assert_eq!((image.is_local(), image.is_latest()), (is_local, is_latest), "{name}");
        }
    }

    #[test]
    fn only_a_short_list_shows_that_an_image_is_missing() {
        let own = json!([{"names": ["maint.invalid/maint@sha256:0", "maint.invalid/maint:a"]}, {"names": null}]);
        let others = |number| Value::from(vec![json!({"names": ["docker.io/library/a:1"]}); number]);
        for (images, name, expected) in [
            (own.clone(), "maint.invalid/maint:a", Some(false)),
            (own.clone(), "maint.invalid/maint:b@sha256:0", Some(false)),
            (own.clone(), "maint.invalid/maint:b", Some(true)),
            (own.clone(), "maint.invalid/other:a", Some(true)),
            (own, "registry.example/maint:a", Some(true)),
            (others(1), "a:1", Some(false)),
            (others(1), "docker.io/a:1", Some(false)),
            (others(1), "a", Some(true)),
            (json!([{"names": ["localhost/a:latest"]}]), "a", Some(false)),
            (others(49), "maint.invalid/maint:a", Some(true)),
            (others(50), "maint.invalid/maint:a", Some(false)),
            (Value::Null, "maint.invalid/maint:a", None),
            (json!([{"names": 1}]), "maint.invalid/maint:a", Some(false)),
        ] {
            let status = json!({"images": images});
            let listed = LocalImages::decode(&Fields::root("Node", &status).expect("an object"));
            assert_eq!(
                listed.map(|listed| listed.omits(&ImageName::parse(name), None)),
                expected,
                "{name} in {status}"
            );
        }
    }
}
