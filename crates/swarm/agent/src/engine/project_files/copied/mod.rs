//! For `--files copy`. A read-only path is copied for each task, and a writable one is [synced](sync) into its volume.

mod plan;
mod record;
mod source;
mod sync;
mod tree;

use std::fs::DirBuilder;
use std::io;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use skep_objects::copied_files::{self, CopiedMount, FilesImage};
use skep_objects::problems::list;
use skep_objects::project_files::{NOT_COPIED, mount_target};
use skep_objects::stack::shown;
use skep_objects::swarmkit::{ContainerSpec, Mount, ProjectFilesState, Task, mount::Type};

use self::source::Source;
use super::{Report, Scope, private_path};
use crate::dependencies::Dependencies;
use crate::engine::Host;
use crate::engine::container::container_spec;
use crate::engine::files::missing;
use crate::executor::TaskError;

/// For the largest mount on a slow disk.
const COPY_TIMEOUT: Duration = Duration::from_secs(600);

/// Returns a report if a mount has stayed as it was.
pub(super) async fn provide(
    host: &Host,
    task: &Task,
    dependencies: &Dependencies,
    scope: Scope,
) -> Result<Option<Report>, TaskError> {
    provide_mounts(host, task, dependencies, scope, &|_| true).await
}

/// Syncs one of the task's [`shared_sources`]. Other tasks may have a newer version of its others.
pub(super) async fn sync_source(
    host: &Host,
    task: &Task,
    dependencies: &Dependencies,
    source: &str,
) -> Result<(), TaskError> {
    let is_chosen = |mount: &Mount| shared_source(mount) == source;
    let synced = provide_mounts(host, task, dependencies, Scope::All, &is_chosen);
    synced.await.map(drop)
}

async fn provide_mounts(
    host: &Host,
    task: &Task,
    dependencies: &Dependencies,
    scope: Scope,
    is_chosen: &(dyn Fn(&Mount) -> bool + Sync),
) -> Result<Option<Report>, TaskError> {
    let Some(spec) = container_spec(task) else {
        return Ok(None);
    };
    let mut warnings = Vec::new();
    for (mount, copy) in mounts(spec) {
        let is_shared = mount.r#type() == Type::Volume;
        if scope == Scope::All && !is_shared || !is_chosen(mount) {
            continue;
        }
        // Also for a volume before it is due, so that the previous task does not stop for a download.
        let _hold = copy
            .image
            .as_ref()
            .map(|image| host.engine.images().hold_name(&image.name));
        let source = source_of(host, task, dependencies, mount, &copy).await?;
        let failed =
            |error: io::Error| TaskError::Fatal(format!("copy {}: {error}", shown(&copy.path)));
        if !is_shared {
            let creates = mount
                .bind_options
                .as_ref()
                .is_some_and(|own| own.createmountpoint);
            let private = private_path(host, &task.id, &mount.target);
            let work = move || copy_for_task(source, &private, creates);
            blocking(work).await.map_err(failed)?;
        } else if scope == Scope::All {
            let volume = host.engine.volumes().stored(&mount.source);
            let volume = volume.ok_or_else(|| missing("volume", &mount.source))?;
            let path = subpath(mount).to_owned();
            let nested = nested_volumes(spec, mount, &copy);
            let work = move || {
                let volume = Path::new(&volume.mountpoint);
                let conflicts = sync::run(volume, &path, source)?;
                for below in nested {
                    // Without a mount point, a read-only mount fails, and says why.
                    let _ = sync::create_directories(volume, &path.join(below));
                }
                Ok(conflicts)
            };
            let conflicts = blocking(work).await.map_err(failed)?;
            warnings.extend(warning(host, mount, &copy, &conflicts));
        }
    }
    Ok((!warnings.is_empty()).then(|| Report {
        state: ProjectFilesState::Conflict,
        warning: Some(warnings.join("; ")),
        may_explain_failure: true,
    }))
}

/// The parts of volumes that the task syncs.
pub(super) fn shared_sources(task: &Task) -> impl Iterator<Item = String> {
    let all = container_spec(task).into_iter().flat_map(mounts);
    all.filter(|(mount, _)| mount.r#type() == Type::Volume)
        .map(|(mount, _)| shared_source(mount))
}

fn shared_source(mount: &Mount) -> String {
    format!("{}/{}", mount.source, subpath(mount).display())
}

fn mounts(spec: &ContainerSpec) -> Vec<(&Mount, CopiedMount)> {
    let mut copied = copied_files::of(spec);
    let all = spec.mounts.iter();
    all.filter_map(|mount| Some((mount, copied.remove(&mount.target)?)))
        .collect()
}

/// The paths below a mount at which the volumes of earlier deployments are mounted.
fn nested_volumes(spec: &ContainerSpec, outer: &Mount, copy: &CopiedMount) -> Vec<PathBuf> {
    let nested = mounts(spec).into_iter().filter_map(|(inner, inner_copy)| {
        let below = inner_copy.path.strip_prefix(&copy.path).ok()?;
        let is_nested = inner.source != outer.source
            && Path::new(&inner.target) == Path::new(&outer.target).join(below);
        is_nested.then(|| below.to_owned())
    });
    nested.collect()
}

fn subpath(mount: &Mount) -> &Path {
    let options = mount.volume_options.as_ref();
    Path::new(options.map_or("", |options| &options.subpath))
}

/// `None` if the project has nothing at that path.
async fn source_of(
    host: &Host,
    task: &Task,
    dependencies: &Dependencies,
    mount: &Mount,
    copy: &CopiedMount,
) -> Result<Option<Source>, TaskError> {
    if let Some(FilesImage { name: image, .. }) = &copy.image {
        let failed = |error: skep_image::ImageError| {
            // The image's name leads to no registry, so that error would say nothing.
            let why = if error.is_unreachable() {
                "no node that is up has them".to_owned()
            } else {
                error.to_string()
            };
            let path = shown(&copy.path);
            TaskError::Fatal(format!(
                "get the files of {path}: {why}. Deploy the stack again"
            ))
        };
        let wanted = ContainerSpec::with_image(image);
        host.puller.ensure(&wanted).await.map_err(failed)?;
        let images = host.engine.images();
        let mut layers = images.layer_dirs(&images.resolve(image).map_err(failed)?.record);
        return Ok(layers.pop().map(Source::Layer));
    }
    let references = container_spec(task).map_or(&[][..], |spec| &spec.secrets);
    let mut references = references.iter();
    let Some(reference) = references.find(|own| mount_target(own) == Some(&mount.target)) else {
        return Ok(None);
    };
    let secret = dependencies.secret(&task.id, &reference.secret_id);
    let packed = secret.and_then(|secret| Some(secret.spec.as_ref()?.data.clone()));
    let packed = packed.ok_or_else(|| missing("secret", &reference.secret_name))?;
    Ok(Some(Source::Packed(packed)))
}

async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> io::Result<T> {
    let joined = tokio::time::timeout(COPY_TIMEOUT, skep_async::spawn_blocking(work)).await?;
    joined.map_err(io::Error::other)?
}

/// Without a source and without `creates`, the engine rejects the task, as it does for any missing path.
fn copy_for_task(source: Option<Source>, private: &Path, creates: bool) -> io::Result<()> {
    let (parent, name) = private
        .parent()
        .zip(private.file_name())
        .ok_or(io::ErrorKind::InvalidInput)?;
    // An earlier attempt may have left a part.
    let _ = skep_image::tree::remove_all(parent);
    DirBuilder::new()
        .recursive(true)
        .mode(0o700)
        .create(parent)?;
    match source {
        Some(Source::Layer(layer)) => {
            let files = layer.join(copied_files::FILES);
            let linked = skep_image::tree::TreeCopy::linking(&mut |_| ()).copy(&files, private);
            linked.map(drop).map_err(io::Error::other)
        }
        None if !creates => Ok(()),
        source => sync::run(parent, name.as_ref(), source).map(drop),
    }
}

fn warning(host: &Host, mount: &Mount, copy: &CopiedMount, files: &[PathBuf]) -> Option<String> {
    let names = Vec::from_iter(
        files
            .iter()
            .map(|file| shown(&copy.path.iter().chain(file).collect::<PathBuf>())),
    );
    (!names.is_empty()).then(|| {
        format!(
            "{NOT_COPIED}: {} stays as it is, because {} on {} is not as skep has copied it. To get the deployed version, \
             delete it from the volume {}, which has the mount at `{}`, and run `service update --force`",
            shown(&copy.path),
            list(names.iter().map(String::as_str)),
            host.engine.describe_host().hostname,
            mount.source,
            subpath(mount).display(),
        )
    })
}

#[cfg(test)]
mod interruption_tests;
#[cfg(test)]
mod tests;
