//! Dry-run findings for images: what is migrated, how much is copied, and what is left behind.

use std::collections::BTreeMap;
use std::path::Path;

use rustix::fs::{AtFlags, CWD, StatxFlags};
use skep_client::url;
use skep_files::FileError;

use super::found::FoundImage;
use super::one_mount::OneMount;
use super::source::{self, Source};
use crate::error::Result;
use crate::fact::Subject;
use crate::finding::Finding;
use crate::host::Host;
use crate::json::each;
use crate::meter::{COPIED_BYTES_PER_SECOND, SAVED_BYTES_PER_SECOND, size, time};

pub(super) fn findings(host: &Host) -> Result<Vec<Finding>> {
    let root = source::root(host);
    let found = source::read(host, root)?;
    let bytes = match OneMount::of(root, &host.skep) {
        Some(both) => copied_bytes(&both.from, &both.to, &found.source)?,
        None => copied_bytes(root, &host.skep, &found.source)?,
    };
    let mut findings = Vec::new();
    let (count, speed, why) = match &found.source {
        Source::Folders(images) => (images.len(), COPIED_BYTES_PER_SECOND, ""),
        Source::Exported { why, images } => (images.len(), SAVED_BYTES_PER_SECOND, why.as_str()),
    };
    let what = match bytes {
        0 => "Nothing is copied: files are hard-linked".to_owned(),
        _ => {
            let (size, time) = (size(bytes), time(bytes / speed));
            format!("{why}{size} will be copied before anything stops, in about {time}")
        }
    };
    if count > 0 {
        let all = match count {
            1 => "1 image will be migrated".to_owned(),
            _ => format!("{count} images will be migrated"),
        };
        findings.push(Finding {
            copied_bytes: bytes,
            ..Finding::migrated(format!("{all}. {what}."))
        });
    }
    for (name, why) in found.left {
        let advice = format!("Pull or build it again, or remove it: docker rmi {name}");
        let what = format!("Image {name} is damaged and stays with Docker: {why}.");
        let known = host
            .dockerd
            .get(&format!("/images/{name}/json"))
            .unwrap_or_default();
        let tags = each(&known["RepoTags"]).filter_map(|it| it.as_str());
        findings.push(tags.fold(Finding::warning(what, advice), |it, tag| {
            it.leaving(&Subject::Image((*tag).to_owned()))
        }));
    }
    findings.extend(untagged(host)?);
    let listed = host.dockerd.get("/images/json?manifests=1")?;
    findings.extend(each(&listed).filter_map(several_platforms));
    Ok(findings)
}

fn several_platforms(image: &serde_json::Value) -> Option<Finding> {
    let mut stored =
        each(&image["Manifests"]).filter(|it| it["Kind"] == "image" && it["Available"] == true);
    let name = stored.nth(1).and(image["RepoTags"][0].as_str())?;
    let what =
        format!("Image {name} has several platforms, and its name will lead only to this host's.");
    Some(Finding::warning(
        what,
        "Push or save it first if you need the others",
    ))
}

/// Dangling images, which are not migrated.
fn untagged(host: &Host) -> Result<Option<Finding>> {
    let filters = r#"{"dangling":["true"]}"#;
    let all = host
        .dockerd
        .get(&url("/images/json", &[("filters", filters)]))?;
    let used = source::used_images(&host.docker)?;
    let ids = all.as_array().into_iter().flatten();
    let ids = ids.filter_map(|image| image["Id"].as_str());
    let count = ids.filter(|id| !used.contains(*id)).count();
    let advice = "Tag those that you need: docker tag ID NAME";
    let what = match count {
        0 => return Ok(None),
        1 => "1 untagged image stays with Docker.".to_owned(),
        _ => format!("{count} untagged images stay with Docker."),
    };
    Ok(Some(Finding::warning(what, advice)))
}

/// Bytes that have to be copied, because they cannot be linked.
pub(super) fn copied_bytes(from: &Path, to: &Path, source: &Source) -> Result<u64> {
    let images = match source {
        Source::Folders(images) => images,
        // skep keeps a layer's archive beside its files.
        Source::Exported { images, .. } => {
            return Ok(2 * images.iter().map(|one| one.bytes).sum::<u64>());
        }
    };
    let is_same_mount = is_linkable(from, to)?;
    let layers = images.iter().flat_map(|image: &FoundImage| &image.layers);
    let copied = layers.filter(|layer| !is_same_mount || layer.dir.is_none());
    let each: BTreeMap<&str, u64> = copied
        .map(|layer| (layer.diff_id.as_str(), layer.bytes))
        .collect();
    Ok(each.values().sum())
}

/// Whether files of one folder can have links in another, which need not be there yet.
fn is_linkable(from: &Path, to: &Path) -> Result<bool> {
    let to = to.ancestors().find(|folder| folder.exists());
    Ok(place(from)? == place(to.unwrap_or(Path::new("/")))?)
}

/// The file system and the mount of a folder. Hard links cannot cross either.
fn place(folder: &Path) -> Result<(u32, u32, u64)> {
    let wanted = StatxFlags::MNT_ID;
    let found = rustix::fs::statx(CWD, folder, AtFlags::empty(), wanted);
    let found = found.map_err(FileError::on("stat", folder))?;
    Ok((found.stx_dev_major, found.stx_dev_minor, found.stx_mnt_id))
}
