//! `--files copy`: replaces the project's paths with mounts that are the same from every checkout.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};

use serde_json::json;
use skep_objects::COPIED_FILES_LABEL;
use skep_objects::api::container::{Mount, VolumeOptions};
use skep_objects::api::service::ServiceSpec;
use skep_objects::copied_files::{CopiedMount, CopiedMounts, FILES, FilesImage};
use skep_objects::project_files::READ_ONLY_MODE;
use skep_objects::stack::{Directory, contains, join, shown};

use super::archive::{LargeFiles, is_available};
use super::draft::Draft;
use super::ignored::Ignored;
use super::packing;
use super::specs::Spec as _;
use crate::compose::NAMESPACE_LABEL;
use crate::context::Context;
use crate::error::{CliError, io_text};

/// Stands for the source of a read-only mount, which the node replaces. As a system path it does not affect placement.
const READ_ONLY_SOURCES: &str = "/run/skep/stacks";

/// How the files of one path reach the nodes.
#[derive(Clone)]
enum Version {
    Secret(String),
    Image(FilesImage),
}

/// Returns the paths that are too large for a secret, and that the swarm does not have yet.
pub(super) async fn apply(
    context: &Context,
    draft: &mut Draft,
    directory: &Directory,
) -> Result<Vec<LargeFiles>, CliError> {
    let Some(checkout) = draft.checkout.clone() else {
        return Ok(Vec::new());
    };
    let mut specs = std::mem::take(&mut draft.specs);
    let copied = Vec::from_iter(
        specs
            .iter_mut()
            .map(|spec| replace_mounts(draft, directory, spec)),
    );
    let paths = BTreeSet::from_iter(
        copied
            .iter()
            .flat_map(CopiedMounts::values)
            .map(|copy| copy.path.clone()),
    );
    let mut sender = Sender {
        context,
        ignored: Ignored::of(&checkout),
        checkout,
        large_files: Vec::new(),
    };
    let mut versions = BTreeMap::new();
    for path in paths {
        let version = sender
            .version_of(draft, &path, directory.is_written(&path))
            .await?;
        versions.extend(version.map(|version| (path, version)));
    }
    for (spec, mut copied) in specs.iter_mut().zip(copied) {
        let container = spec.container_mut();
        for (target, copy) in &mut copied {
            match versions.get(&copy.path) {
                Some(Version::Secret(name)) => {
                    container
                        .secrets
                        .push(packing::reference(name, target, READ_ONLY_MODE))
                }
                Some(Version::Image(image)) => copy.image = Some(image.clone()),
                None => {}
            }
        }
        if !copied.is_empty() {
            container
                .labels
                .insert(COPIED_FILES_LABEL.to_owned(), json!(copied).to_string());
        }
    }
    draft.specs = specs;
    draft.paths.extend(directory.written.values().cloned());
    Ok(sender.large_files)
}

pub(super) fn copied_mounts(spec: &ServiceSpec) -> CopiedMounts {
    let label = spec.container_label(COPIED_FILES_LABEL);
    label
        .and_then(|json| serde_json::from_str(json).ok())
        .unwrap_or_default()
}

fn replace_mounts(
    draft: &mut Draft,
    directory: &Directory,
    spec: &mut ServiceSpec,
) -> CopiedMounts {
    let mut copied = CopiedMounts::new();
    if !spec.is_enabled() {
        return copied;
    }
    let mounts = &mut spec.container_mut().mounts;
    let targets = BTreeSet::from_iter(mounts.iter().map(|mount| PathBuf::from(&mount.target)));
    let mut nested = Vec::new();
    for mount in mounts.iter_mut().filter(|mount| mount.kind == "bind") {
        let Some(path) = draft.path_in_project(&mount.source) else {
            continue;
        };
        // An earlier deployment has given a path below this one a volume of its own.
        for inner in directory
            .written
            .keys()
            .filter(|inner| **inner != path && contains(&path, inner))
        {
            let target = Path::new(&mount.target).join(inner.strip_prefix(&path).unwrap_or(inner));
            if !targets.contains(&target) {
                let target = target.display().to_string();
                nested.push(mount_of(
                    &draft.name,
                    directory,
                    inner,
                    &Mount {
                        target: target.clone(),
                        ..mount.clone()
                    },
                ));
                copied.insert(
                    target,
                    CopiedMount {
                        path: inner.clone(),
                        image: None,
                    },
                );
            }
        }
        let is_text_file = draft.text_files.contains(&mount.source);
        *mount = mount_of(&draft.name, directory, &path, mount);
        draft
            .text_files
            .extend(is_text_file.then(|| super::specs::place_of(mount)));
        copied.insert(mount.target.clone(), CopiedMount { path, image: None });
    }
    mounts.extend(nested);
    copied
}

fn mount_of(stack: &str, directory: &Directory, path: &Path, bind: &Mount) -> Mount {
    let Some((outer, volume)) = directory.place_of(path) else {
        let source = join(
            &Path::new(READ_ONLY_SOURCES).join(stack),
            &join("/".as_ref(), path).iter().skip(1).collect::<PathBuf>(),
        );
        return Mount {
            source: source.display().to_string(),
            ..bind.clone()
        };
    };
    let below = path.iter().skip(outer.iter().count());
    let subpath = PathBuf::from_iter(Path::new(FILES).iter().chain(below));
    Mount {
        kind: "volume".to_owned(),
        source: volume.clone(),
        target: bind.target.clone(),
        read_only: bind.read_only,
        volume_options: Some(VolumeOptions {
            // A bind mount does not get the image's files either.
            no_copy: true,
            labels: Some([(NAMESPACE_LABEL.to_owned(), stack.to_owned())].into()),
            subpath: subpath.display().to_string(),
            driver_config: None,
        }),
        ..Mount::default()
    }
}

struct Sender<'a> {
    context: &'a Context,
    checkout: PathBuf,
    ignored: Ignored,
    large_files: Vec<LargeFiles>,
}

impl Sender<'_> {
    /// A path that is missing or cannot be sent keeps the version that runs.
    async fn version_of(
        &mut self,
        draft: &mut Draft,
        path: &Path,
        is_written: bool,
    ) -> Result<Option<Version>, CliError> {
        let secret = packing::secret_name(&draft.name, path);
        let running = running_version(&draft.running, path, &secret);
        match self.read(draft, path, is_written, running.as_ref()).await {
            Ok(Some(version)) => {
                draft.notices.extend(self.ignored.notice(&join(&self.checkout, path)).filter(|_| running.is_none()));
                return Ok(Some(version));
            }
            Ok(None) => {}
            Err(error) if is_written || running.is_some() => draft.warnings.push(format!(
                "WARNING: {} stays as it is in the swarm, because it cannot be copied: {}. Remove what causes that, and deploy again.",
                shown(path),
                io_text(&error)
            )),
            Err(error) => {
                return Err(CliError::new(format!(
                    "{} cannot be copied to the nodes: {}. Copy it to a node, and mount it by its absolute path there",
                    shown(path),
                    io_text(&error)
                )));
            }
        }
        if let Some(Version::Secret(name)) = &running {
            draft.secrets.push(packing::secret(&draft.name, name, &[]));
        }
        Ok(running)
    }

    async fn read(
        &mut self,
        draft: &mut Draft,
        path: &Path,
        is_written: bool,
        running: Option<&Version>,
    ) -> io::Result<Option<Version>> {
        let source = join(&self.checkout, path);
        if !source.try_exists()? {
            return Ok(None);
        }
        let ignored = &self.ignored;
        let mut mounted = draft
            .running
            .iter()
            .flat_map(|spec| copied_mounts(spec).into_values());
        if is_written
            && source.is_dir()
            && ignored.contains(&source)
            && mounted.any(|copy| copy.path == path)
        {
            // It has a developer's own data, whose every change would restart the service.
            draft.notices.push(format!(
                "Not sending {}, because it is writable and Git ignores it",
                shown(path)
            ));
            return Ok(None);
        }
        // It matters only for a sync, and would make a read-only path differ between checkouts.
        let is_ignored = |file: &Path| is_written && ignored.contains(file);
        if let Ok(packed) = packing::pack(&source, &is_ignored) {
            let name = packing::secret_name(&draft.name, path);
            draft
                .secrets
                .push(packing::secret(&draft.name, &name, &packed));
            return Ok(Some(Version::Secret(name)));
        }
        let large = LargeFiles::scan(&draft.name, &source, &is_ignored)?;
        if let Some(Version::Image(image)) = running
            && image.content == large.image.content
            && is_available(self.context, &image.name).await
        {
            return Ok(Some(Version::Image(image.clone())));
        }
        let image = large.image.clone();
        self.large_files.push(large);
        Ok(Some(Version::Image(image)))
    }
}

fn running_version(running: &[ServiceSpec], path: &Path, secret: &str) -> Option<Version> {
    running.iter().find_map(|spec| {
        let (target, copy) = copied_mounts(spec)
            .into_iter()
            .find(|(_, copy)| copy.path == path)?;
        let in_secret = spec
            .has_files_for(&target)
            .then(|| Version::Secret(secret.to_owned()));
        copy.image.map(Version::Image).or(in_secret)
    })
}
