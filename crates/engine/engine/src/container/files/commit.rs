//! Makes the writable layer the top layer of a new image, for `docker commit`.

use std::collections::BTreeMap;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Instant;

use serde_json::{Map, Value};
use skep_image::archive::{Writer, apply_layer};
use skep_image::layered_root::LayeredRoot;
use skep_image::pipe::Pipe;
use skep_image::{Images, ImportOptions, check_tag};
use skep_objects::api::container::Config;
use skep_objects::reference::{Reference, ReferenceError};

use crate::background::blocking;
use crate::container::Container;
use crate::container::files::rootfs::with_dir_as_root;
use crate::container::files::{Files, changes};
use crate::container::spec::merge;
use crate::error::{EngineError, Result};
use crate::image_changes::apply_changes;
use crate::interface::CommitOptions;

/// The content of the new image.
pub(crate) struct CommitSource {
    /// The image that the container was made from.
    pub parent: String,
    pub config: Map<String, Value>,
    /// The layer as a tar stream in the form used to transfer images.
    pub layer: Pipe,
    /// The command that the history shows.
    pub created_by: String,
}

impl Files {
    /// Makes an image of a container; returns its id.
    pub(crate) async fn commit(&self, reference: &str, options: CommitOptions) -> Result<String> {
        let begun = Instant::now();
        let refused =
            |error: skep_image::ImageError| EngineError::refused(error.kind(), error.to_string());
        let name = match (options.repo.as_str(), options.tag.as_str()) {
            ("", _) => None,
            (repo, "") => Some(repo.to_owned()),
            (repo, tag) => Some(format!("{repo}:{tag}")),
        };
        let name: Option<Reference> = name
            .map(|name| name.parse())
            .transpose()
            .map_err(|error: ReferenceError| EngineError::invalid(error.to_string()))?;
        let name = name.map(Reference::or_latest);
        if let Some(name) = &name {
            check_tag(name).map_err(refused)?;
        }
        let container = self.containers.find(reference)?;
        let committed = self.prepare_commit(&container, reference, &options).await?;
        let mut config = committed.config;
        apply_changes(&mut config, &options.changes)?;
        let import = ImportOptions {
            config,
            message: options.comment,
            created_by: committed.created_by,
            author: options.author,
            platform: None,
        };
        let images = self.images.store.clone();
        let (parent, layer) = (committed.parent, committed.layer);
        let comment = import.message.clone();
        let named = name.as_ref().map(Reference::familiar).unwrap_or_default();
        let id = blocking(move || {
            let parent = Images::by_id(&images, &parent).map_err(refused)?;
            let (image, _hold) = images
                .create(Some(&parent), layer, &import)
                .map_err(refused)?;
            images.tell_created(image.id());
            if let Some(name) = &name {
                images.tag(image.id(), name).map_err(refused)?;
            }
            Ok::<_, EngineError>(image.id().to_owned())
        })
        .await?
        .map_err(|error| container.explain_error(reference, error))?;
        let attributes = [
            ("comment", comment),
            ("imageID", id.clone()),
            ("imageRef", named),
        ];
        let attributes = attributes.map(|(key, value)| (key.to_owned(), value));
        container.publish_event("commit", attributes.into());
        self.metrics.containers.commit.since(begun);
        Ok(id)
    }

    /// Prepares an image of a container. The layer is read while its stream is consumed.
    pub(crate) async fn prepare_commit(
        &self,
        container: &Arc<Container>,
        reference: &str,
        options: &CommitOptions,
    ) -> Result<CommitSource> {
        let fate = || {
            let fate = crate::container::files::archive::removal_words(container);
            format!(
                "You cannot commit container {} which is {fate}",
                container.id
            )
        };
        container.refuse_removed(reference, fate)?;
        let record = container.record();
        let mut config = options.config.clone().unwrap_or_default();
        if config == Config::default() {
            config.clone_from(&record.config);
        } else {
            merge::merge(&mut config, &record.config)?;
        }
        // Settings that apply only to the container, not to the image.
        config.hostname.clear();
        config.domainname.clear();
        (
            config.attach_stdin,
            config.attach_stdout,
            config.attach_stderr,
        ) = (false, false, false);
        config.image.clear();
        let config = match serde_json::to_value(&config) {
            Ok(Value::Object(map)) => map,
            _ => Map::new(),
        };
        let mut layers = self.images.root_layers(container)?;
        let upper = layers.remove(0);
        let paused = options.pause && pause_for_commit(container, reference).await?;
        let held = container.clone();
        let handle = tokio::runtime::Handle::current();
        let layer = Pipe::fill(move |to| {
            let written = write_layer(&upper, &LayeredRoot::new(layers), to);
            if paused {
                handle.block_on(thaw_after_commit(&held));
            }
            written.and(held.refuse_closed().map_err(std::io::Error::other))
        })
        .map_err(EngineError::io("open", "a pipe"));
        let layer = match layer {
            Err(error) if paused => {
                thaw_after_commit(container).await;
                return Err(error);
            }
            layer => layer?,
        };
        let words = std::iter::once(record.path.clone()).chain(record.args.iter().cloned());
        Ok(CommitSource {
            parent: record.image_id,
            config,
            layer,
            created_by: words.collect::<Vec<_>>().join(" "),
        })
    }

    /// Moves the writable layer of an exited container into the new directory `into`, in overlayfs format. The
    /// container loses the layer, unless it is to be kept.
    ///
    /// # Errors
    /// No such container, or the file system refuses it.
    pub(crate) async fn take_layer(
        &self,
        reference: &str,
        into: PathBuf,
        is_kept: bool,
    ) -> Result<()> {
        let container = self.containers.find(reference)?;
        let marked = || container.removal_in_progress();
        let _operation = container.operate(reference, marked).await?;
        let mut layers = self.images.root_layers(&container)?;
        let upper = layers.remove(0);
        let lower = LayeredRoot::new(layers);
        let take = move || match is_kept {
            true => copy_layer(upper, lower, &into),
            false => move_layer(&upper, &lower, &into),
        };
        blocking(take).await?
    }
}

/// Freezes what runs; false when there is nothing to freeze.
async fn pause_for_commit(container: &Container, reference: &str) -> Result<bool> {
    let marked = || container.removal_in_progress();
    let _operation = container.operate(reference, marked).await?;
    let state = container.state();
    if !state.running || state.paused || state.restarting {
        return Ok(false);
    }
    match container.freeze(state.exits).await {
        Ok(()) => Ok(true),
        Err(_) if container.has_ended(state.exits).await => Ok(false),
        Err(error) => Err(container.explain_error(reference, error)),
    }
}

async fn thaw_after_commit(container: &Container) {
    let _operation = container.operation.lock().await;
    if !container.state().paused {
        return;
    }
    match container.thaw().await {
        Ok(()) => container.publish_event("unpause", BTreeMap::new()),
        Err(error) => {
            tracing::warn!(container.id = %container.id, %error, "unpausing a container after a commit failed");
        }
    }
}

fn copy_layer(upper: PathBuf, lower: LayeredRoot, into: &Path) -> Result<()> {
    let layer = Pipe::fill(move |to| write_layer(&upper, &lower, to));
    let layer = layer.map_err(EngineError::io("open", "a pipe"))?;
    std::fs::create_dir(into).map_err(EngineError::io("create", into))?;
    let copied = apply_layer(into, layer);
    copied
        .map_err(|error| EngineError::io("copy a layer to", into)(std::io::Error::other(error)))?;
    Ok(())
}

fn move_layer(upper: &Path, lower: &LayeredRoot, into: &Path) -> Result<()> {
    let untouched = changes::unchanged_paths(upper, lower);
    let mut untouched: Vec<&str> = untouched
        .iter()
        .map(|path| path.trim_start_matches('/'))
        .collect();
    // What is in a directory goes before it.
    untouched.sort_unstable_by(|one, other| other.cmp(one));
    for path in untouched {
        let path = upper.join(path);
        let removed = match std::fs::symlink_metadata(&path) {
            Ok(meta) if meta.is_dir() => skep_image::tree::remove_all(&path),
            _ => std::fs::remove_file(&path),
        };
        removed.map_err(EngineError::io("remove", path))?;
    }
    std::fs::rename(upper, into).map_err(EngineError::io("rename", upper))?;
    std::fs::create_dir(upper).map_err(EngineError::io("create", upper))
}

fn write_layer(upper: &Path, lower: &LayeredRoot, to: impl Write + Send) -> std::io::Result<()> {
    let untouched = changes::unchanged_paths(upper, lower);
    // The container may be running and may have replaced a directory by a link.
    let written = with_dir_as_root(upper, || {
        let mut tar = Writer::new(to);
        let is_untouched = |path: &Path| untouched.contains(&*path.to_string_lossy());
        let done = tar.append_layer(Path::new("/"), &is_untouched);
        Ok(done.and_then(|()| tar.finish()))
    });
    written.map_err(std::io::Error::other)?
}
