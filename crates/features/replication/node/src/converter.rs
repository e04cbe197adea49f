//! A node's work for a [conversion](skep_lease::conversion): a thread copies the files while the service runs, and the
//! reconciler swaps the content after the commit.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::sync::mpsc::{self, TryRecvError};
use std::time::{Duration, Instant};

use skep_engine::VolumeContent;
use skep_engine::volume::Staging;
use skep_lease::messages::VolumeAssignment;
use skep_lease::{Conversion, ConversionKind, ConversionProgress};
use tokio_util::sync::CancellationToken;
use tracing::{error, info};

use super::volume::Volume;

/// The name under which the copy uses its source.
const USER: &str = "conversion";
/// Passes are repeated until one is this short, or no longer much shorter than the one before.
const SHORT_PASS: Duration = Duration::from_millis(500);
/// How long a source may be unavailable, as a replicated volume is after a restart of the daemon.
const OPEN_TIMEOUT: Duration = Duration::from_secs(30);
const RETRY_DELAY: Duration = Duration::from_millis(500);

enum Stage {
    Copying(mpsc::Receiver<Result<Staging, String>>),
    Copied(Box<Staging>),
    Done,
    Failed(String),
}

/// Dropping it cancels the copy, and waits until that is discarded.
pub(super) struct Converter {
    id: String,
    source: String,
    stage: Stage,
    stop: CancellationToken,
}

impl Converter {
    pub fn start(volume: &Arc<Volume>, conversion: &Conversion) -> Self {
        let source = match &conversion.kind {
            ConversionKind::Promote(source) => source.clone(),
            ConversionKind::ToReplicated | ConversionKind::ToLocal => volume.name.clone(),
        };
        let stop = volume.stop.child_token();
        let stage = match volume.place.is_result_of(&conversion.id) {
            true => Stage::Done,
            false => spawn_copy(volume, conversion, &source, &stop).unwrap_or_else(Stage::Failed),
        };
        Self {
            id: conversion.id.clone(),
            source,
            stage,
            stop,
        }
    }

    /// For a node that cannot have the volume.
    pub fn refused(conversion: &Conversion, why: String) -> Self {
        Self {
            id: conversion.id.clone(),
            source: String::new(),
            stage: Stage::Failed(why),
            stop: CancellationToken::new(),
        }
    }

    pub fn id(&self) -> &str {
        &self.id
    }

    pub fn progress(&mut self) -> ConversionProgress {
        if let Stage::Copying(result) = &self.stage {
            match result.try_recv() {
                Ok(Ok(staging)) => self.stage = Stage::Copied(Box::new(staging)),
                Ok(Err(why)) => self.stage = Stage::Failed(why),
                Err(TryRecvError::Disconnected) => {
                    self.stage = Stage::Failed("the copy has ended unexpectedly".to_owned());
                }
                Err(TryRecvError::Empty) => {}
            }
        }
        match &self.stage {
            Stage::Failed(why) if !self.stop.is_cancelled() => {
                ConversionProgress::Failed(why.clone())
            }
            // The next daemon continues a conversion that a shutdown has interrupted.
            Stage::Copying(_) | Stage::Failed(_) => ConversionProgress::Copying,
            Stage::Copied(_) => ConversionProgress::Copied,
            Stage::Done => ConversionProgress::Done,
        }
    }

    /// Swaps the content, unless the source is in use. The image must be offline. After an error this is to be repeated.
    pub fn finish(&mut self, volume: &Volume, assignment: &VolumeAssignment) -> Result<(), String> {
        let Stage::Copied(staging) = &mut self.stage else {
            return Ok(());
        };
        if !volume.context.has_assignments.load(Ordering::Relaxed) {
            return Ok(());
        }
        match staging.finish(&self.source, assignment, &self.stop) {
            Ok(false) => {}
            Ok(true) => {
                info!(volume.name = %volume.name, "volume converted, its previous content is kept as a local volume");
                self.stage = Stage::Done;
            }
            Err(error) if staging.is_swapping() => return Err(error.to_string()),
            Err(error) => {
                error!(volume.name = %volume.name, %error, "converting a volume failed");
                self.stage = Stage::Failed(error.to_string());
            }
        }
        Ok(())
    }
}

impl Drop for Converter {
    fn drop(&mut self) {
        self.stop.cancel();
        if let Stage::Copying(result) = &self.stage {
            drop(result.recv());
        }
    }
}

fn spawn_copy(
    volume: &Arc<Volume>,
    conversion: &Conversion,
    source: &str,
    stop: &CancellationToken,
) -> Result<Stage, String> {
    let (done, result) = mpsc::channel();
    let (own, source, stop) = (Arc::clone(volume), source.to_owned(), stop.clone());
    let (to_local, is_committed) = (
        conversion.kind == ConversionKind::ToLocal,
        conversion.is_committed,
    );
    volume.context.spawn("volume copy", move || {
        let staged = match to_local {
            true => own.place.stage_directory(),
            false => own.place.stage_image(own.options().size),
        };
        let copied = staged.map_err(|it| it.to_string()).and_then(|mut staging| {
            // After a restart the task has stopped already, and the last pass copies everything.
            if !is_committed {
                copy(&own, &source, &mut staging, &stop)?;
            }
            Ok(staging)
        });
        if let Some(error) = copied.as_ref().err().filter(|_| !stop.is_cancelled()) {
            error!(volume.name = %own.name, %error, "converting a volume failed");
        }
        drop(done.send(copied));
        own.notify.notify_all();
    })?;
    Ok(Stage::Copying(result))
}

/// Copies until few changes are left, and nothing but the service's task would delay the swap.
fn copy(
    volume: &Volume,
    source: &str,
    staging: &mut Staging,
    stop: &CancellationToken,
) -> Result<(), String> {
    let content = open(volume, source, stop)?;
    let mut before = Duration::MAX;
    loop {
        let begun = Instant::now();
        let copied = staging.copy(content.path(), stop);
        copied.map_err(|error| error.to_string())?;
        let taken = begun.elapsed();
        let is_short = taken < SHORT_PASS || taken > before / 4 * 3;
        before = taken;
        while has_temporary_user(volume, source)? && !stop.is_cancelled() {
            std::thread::sleep(RETRY_DELAY);
        }
        if is_short {
            return Ok(());
        }
    }
}

fn open(volume: &Volume, source: &str, stop: &CancellationToken) -> Result<VolumeContent, String> {
    let deadline = Instant::now() + OPEN_TIMEOUT;
    loop {
        let volumes = &volume.context.volumes;
        if !volumes.is_closed(source) || stop.is_cancelled() || Instant::now() > deadline {
            let opened = volumes.open_content(source, USER);
            return opened.map_err(|error| error.to_string());
        }
        std::thread::sleep(RETRY_DELAY);
    }
}

/// Whether a backup or the like reads the source. A container that the swarm would not stop is an error.
fn has_temporary_user(volume: &Volume, source: &str) -> Result<bool, String> {
    let context = &volume.context;
    let mut found = false;
    for user in context.volumes.users_of(source) {
        let Ok(container) = context
            .runtime
            .block_on(context.engine.inspect(&user, false))
        else {
            found |= user != USER;
            continue;
        };
        let labels = container.config.labels.unwrap_or_default();
        if source != volume.name || !labels.contains_key("com.docker.swarm.task.id") {
            let name = container.name.trim_start_matches('/');
            return Err(format!("the container {name} uses {source}: stop it first"));
        }
    }
    Ok(found)
}
