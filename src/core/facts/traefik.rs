//! Where Traefik stores its ACME certificates. It rebuilds all its other files.

use std::path::{Path, PathBuf};

use super::ImageName;
use crate::text::REDACTED;

/// The parts of the flag with the file of a resolver, which surround the resolver's name.
const RESOLVERS: &str = "certificatesresolvers.";
const STORAGE: &str = ".acme.storage";

/// Whether this is an image of Traefik.
pub fn is_image(image: &str) -> bool {
    ImageName::parse(image).repository.ends_with("traefik")
}

/// Those of a container's mount paths that hold the file of a resolver. Of nested mounts, the innermost does.
pub fn certificate_mounts<'a>(command: &[String], args: &[String], mounts: &[&'a str]) -> Vec<&'a str> {
    let mut found = Vec::new();
    for file in storage_files(command.iter().chain(args)) {
        let around = mounts.iter().copied().filter(|mount| file.starts_with(mount));
        found.extend(around.max_by_key(|mount| Path::new(mount).components().count()));
    }
    found.sort_unstable();
    found.dedup();
    found
}

/// An argument that says only that this mount holds certificates.
pub fn redacted_argument(mount: &str) -> String {
    format!("--{RESOLVERS}{REDACTED}{STORAGE}={mount}")
}

/// Follows `parseOne` of traefik/paerser: a flag has one or two hyphens and any case, and its value can be the next argument.
fn storage_files<'a>(mut arguments: impl Iterator<Item = &'a String>) -> Vec<PathBuf> {
    let mut files = Vec::new();
    while let Some(argument) = arguments.next() {
        let (flag, value) =
            argument.split_once('=').map_or((argument.as_str(), None), |(flag, value)| (flag, Some(value)));
        let name = flag.trim_start_matches('-').to_ascii_lowercase();

        if flag.starts_with('-') && name.starts_with(RESOLVERS) && name.ends_with(STORAGE) {
            let value = value.or_else(|| arguments.next().map(String::as_str));
            // Its images run in the root directory.
            files.extend(value.map(|file| Path::new("/").join(file)));
        }
    }
    files
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_the_mount_of_each_resolver() {
        let rows: [(&[&str], &[&str]); 10] = [
            (&["--certificatesresolvers.le.acme.storage=/data/acme.json"], &["/data"]),
            (&["-certificatesResolvers.LE.acme.Storage=/data/acme.json"], &["/data"]),
            (&["--certificatesresolvers.le.acme.storage", "/tmp/acme.json"], &["/tmp"]),
            (&["--certificatesresolvers.le.acme.storage=data/acme.json"], &["/data"]),
            (&["--certificatesresolvers.le.acme.storage=/data/tls/acme.json"], &["/data/tls/"]),
            (
                &["--certificatesresolvers.a.acme.storage=/tmp/a", "--certificatesresolvers.b.acme.storage=/data/b"],
                &["/data", "/tmp"],
            ),
            (&["--certificatesresolvers.le.acme.storage=/database/acme.json"], &[]),
            (&["--certificatesresolvers.le.acme.email=me@example.com", "--log.filePath=/data/log"], &[]),
            (&["--certificatesresolvers.le.acme.storage"], &[]),
            (&[], &[]),
        ];
        let mounts = ["/data", "/data/tls/", "/tmp"];
        for (args, expected) in rows {
            let args: Vec<String> = args.iter().map(|&arg| arg.to_owned()).collect();
            assert_eq!(certificate_mounts(&[], &args, &mounts), expected, "{args:?}");

            let redacted: Vec<String> = expected.iter().map(|mount| redacted_argument(mount)).collect();
            assert_eq!(certificate_mounts(&[], &redacted, &mounts), expected, "{redacted:?}");
        }
    }
}
