//! Export options. All are parsed before the first step, so that a build that cannot be exported does not start.
//!
//! Clients may send options that are newer than this. They have no effect but a note in the build's output.

use std::collections::BTreeMap;

use skep_objects::go_bool;
use skep_objects::platform::Platform;
use skep_objects::reference::Reference;

use crate::BuildError;
use crate::notes::Notes;
use crate::request::Export;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum OutputKind {
    /// Into the image store of this host, and perhaps to a registry.
    Image,
    DockerArchive,
    OciArchive,
    /// The files, as a folder of the client's.
    Folder,
    /// The files, as an archive.
    Archive,
    Nothing,
}

#[derive(Debug, Clone)]
pub(crate) struct Output {
    pub kind: OutputKind,
    pub names: Vec<Reference>,
    pub is_pushed: bool,
    /// No file of a new layer is newer than `SOURCE_DATE_EPOCH`.
    pub rewrites_timestamps: bool,
    /// Of manifests: by their names, each for one platform or for all.
    annotations: Vec<(Option<Platform>, String, String)>,
}

/// Options that ask for what is done anyway, or that are for clients.
const IGNORED_OPTIONS: [&str; 18] = [
    "buildinfo",
    "buildinfo-attrs",
    "compression-level",
    "context",
    "dangling-name-empty-only",
    "dangling-name-prefix",
    "dest",
    "force-compression",
    "load",
    "mode",
    "name-canonical",
    "oci-artifact",
    "oci-mediatypes",
    "prefer-image-digest",
    "prefer-nondist-layers",
    "store",
    "tar",
    "unpack",
];

impl Output {
    /// Reads an export of a build for so many platforms.
    ///
    /// # Errors
    /// It asks for what cannot be done, or makes no sense.
    pub fn parse(export: &Export, platforms: usize, notes: &mut Notes) -> Result<Self, BuildError> {
        let mut output = Self {
            kind: kind(&export.kind)?,
            names: Vec::new(),
            is_pushed: false,
            rewrites_timestamps: false,
            annotations: Vec::new(),
        };
        for (key, value) in &export.attributes {
            output.set(key, value, notes)?;
        }
        let has_several_platforms = platforms > 1;
        let refused = match output.kind {
            OutputKind::Image if has_several_platforms && !output.is_pushed => {
                if output.names.is_empty() {
                    // Others build upon it, or it was only to be tried.
                    output.kind = OutputKind::Nothing;
                    notes.add("multi-platform images are not kept in this host's store");
                    return Ok(output);
                }
                "a multi-platform image in this host's store"
            }
            OutputKind::DockerArchive if has_several_platforms => "a multi-platform docker archive",
            _ => return Ok(output),
        };
        Err(BuildError::NotSupported(refused.to_owned()))
    }

    fn set(&mut self, key: &str, value: &str, notes: &mut Notes) -> Result<(), BuildError> {
        let is_off = go_bool::parse(value) == Some(false);
        let is_on = value.is_empty() || go_bool::parse(value) == Some(true);
        match key {
            "name" => {
                let names = value.split(',').filter(|name| !name.is_empty());
                let names: Result<Vec<_>, _> = names.map(Reference::parse).collect();
                let names = names.map_err(|why| BuildError::Invalid(why.to_string()))?;
                self.names = names.into_iter().map(Reference::or_latest).collect();
            }
            "push" => self.is_pushed = is_on,
            "rewrite-timestamp" => self.rewrites_timestamps = is_on,
            // It would get the tag that it is not to have, or go to a folder that gets nothing.
            "push-by-digest" if is_on => {
                return Err(BuildError::NotSupported("push-by-digest".to_owned()));
            }
            "tar" if is_off => return Err(BuildError::NotSupported("tar=false".to_owned())),
            "store" if is_off => notes.add("the image stays in this host's store: store=false"),
            "compression" => {
                if !matches!(value, "" | "gzip" | "uncompressed") {
                    notes.add(format!(
                        "layers are always compressed with gzip: compression={value}"
                    ));
                }
            }
            "registry.insecure" if is_on => {
                notes
                    .add("registry.insecure has no effect: use insecure-registries in daemon.json");
            }
            key if IGNORED_OPTIONS.contains(&key) => {}
            key => match annotation(key) {
                Some((platform, name)) => {
                    let own = (platform, name.to_owned(), value.to_owned());
                    self.annotations.push(own);
                }
                None if is_off => {}
                None => notes.unknown("output option", key),
            },
        }
        Ok(())
    }

    /// What the manifest of a platform's image is to say.
    pub fn annotations(&self, platform: &Platform) -> BTreeMap<String, String> {
        let annotations = self.annotations.iter();
        let annotations =
            annotations.filter(|(own, ..)| own.as_ref().is_none_or(|own| own == platform));
        annotations
            .map(|(_, name, value)| (name.clone(), value.clone()))
            .collect()
    }
}

fn kind(name: &str) -> Result<OutputKind, BuildError> {
    Ok(match name {
        "image" | "moby" => OutputKind::Image,
        "docker" => OutputKind::DockerArchive,
        "oci" => OutputKind::OciArchive,
        "local" => OutputKind::Folder,
        "tar" => OutputKind::Archive,
        "" | "cacheonly" => OutputKind::Nothing,
        other => return Err(BuildError::NotSupported(format!("output type {other:?}"))),
    })
}

/// `annotation.NAME`, `annotation-manifest.NAME`, `annotation-manifest[PLATFORM].NAME`.
fn annotation(key: &str) -> Option<(Option<Platform>, &str)> {
    let key = key.strip_prefix("annotation")?;
    let key = key.strip_prefix("-manifest").unwrap_or(key);
    match key.strip_prefix('[') {
        Some(key) => {
            let (platform, name) = key.split_once("].")?;
            Some((Some(Platform::parse(platform).ok()?), name))
        }
        None => Some((None, key.strip_prefix('.')?)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn annotations_are_for_manifests_of_one_platform_or_all() {
        let arm = Platform::parse("linux/arm64").unwrap();
        assert_eq!(annotation("annotation.a.b"), Some((None, "a.b")));
        let own = annotation("annotation-manifest[linux/arm64].a.b");
        assert_eq!(own, Some((Some(arm), "a.b")));
        assert_eq!(annotation("annotation-index.a"), None);
    }
}
