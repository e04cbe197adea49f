//! One managed plugin: its record and its program.

use std::path::{Path, PathBuf};

use parking_lot::Mutex;
use skep_objects::api::plugin::Plugin;
use skep_objects::ids::short_id;

use super::program::Placed;
use super::record::Record;
use super::supervisor::Supervisor;
use super::{Inner, SOCKETS};
use crate::error::{EngineError, Result};

#[derive(Debug)]
pub(super) struct Entry {
    pub id: String,
    /// `<data root>/plugins/<id>`.
    pub folder: PathBuf,
    /// The directory of its socket.
    pub sockets: PathBuf,
    record: Mutex<Record>,
    /// Held by every operation that changes the plugin.
    pub operation: tokio::sync::Mutex<()>,
    /// The supervisor that keeps the program running; none while the plugin is disabled.
    pub supervisor: Mutex<Option<Supervisor>>,
}

impl Entry {
    pub fn new(plugins: &Inner, record: Record) -> Self {
        let id = record.plugin.id.clone();
        let sockets = match plugins.sockets == Path::new(SOCKETS) {
            true => plugins.sockets.join(&id),
            // The path of a socket is short, and such a directory may be deep.
            false => plugins.sockets.join(short_id(&id)),
        };
        Self {
            folder: plugins.root.join(&id),
            id,
            sockets,
            record: Mutex::new(record),
            operation: tokio::sync::Mutex::default(),
            supervisor: Mutex::default(),
        }
    }

    pub fn record(&self) -> Record {
        self.record.lock().clone()
    }

    pub fn plugin(&self) -> Plugin {
        self.record.lock().plugin.clone()
    }

    pub fn name(&self) -> String {
        self.record.lock().plugin.name.clone()
    }

    pub fn is_enabled(&self) -> bool {
        self.record.lock().plugin.enabled
    }

    /// Changes the record; nothing changes when the disk refuses.
    pub fn change(&self, change: impl FnOnce(&mut Record)) -> Result<()> {
        let mut record = self.record.lock();
        let mut next = record.clone();
        change(&mut next);
        next.save(&self.folder)?;
        *record = next;
        Ok(())
    }

    pub fn placed<'a>(&'a self, record: &'a Record) -> Placed<'a> {
        Placed {
            plugin: &record.plugin,
            image: &record.image,
            folder: &self.folder,
            sockets: &self.sockets,
        }
    }

    /// An empty directory for the socket: a program cannot listen where an old socket file exists.
    pub fn renew_sockets(&self) -> Result<()> {
        self.remove_sockets();
        let dir = &self.sockets;
        std::fs::create_dir_all(dir).map_err(EngineError::io("create", dir))
    }

    pub fn remove_sockets(&self) {
        // Nothing else is in it, and the next start removes what stays.
        let _ = skep_image::tree::remove_all(&self.sockets);
    }
}
