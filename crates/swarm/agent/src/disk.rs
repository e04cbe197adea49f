//! The node's tasks on disk, so that they continue after a restart without managers.
//!
//! ```text
//! worker/tasks
//!   "SKEPTSK1"            8 bytes
//!   SHA-256 of the body  32 bytes
//!   body: length-delimited TasksMessage (each task with its status), then Node as last heard of
//! ```
//!
//! The file is replaced as a whole (new file, fsync, rename), shortly after a change. The
//! containers have what a crash loses. Secrets and registry credentials are not in the file.

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use prost::Message;
use sha2::{Digest, Sha256};
use skep_files::Durability;
use skep_objects::swarmkit::task_spec::Runtime;
use skep_objects::swarmkit::{Node, Task, TaskStatus, TasksMessage};
use skep_supervisor::Supervisor;
use tokio::sync::Notify;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;
use tracing::error;

const FILE_MAGIC: &[u8; 8] = b"SKEPTSK1";
const HEADER_BYTES: usize = 8 + 32;
/// Changes within this time are written together.
const WRITE_DELAY: Duration = Duration::from_millis(50);
/// A write that takes longer is reported.
const STALL_TIMEOUT: Duration = Duration::from_secs(10);
const STALLED: &str = "the disk of the data root does not respond, so tasks cannot start or stop";

/// Why the task file cannot be read or written.
#[derive(Debug, thiserror::Error)]
pub enum DiskError {
    /// The operation failed.
    #[error("{action} {path}: {source}")]
    Io {
        /// The operation.
        action: &'static str,
        /// The file.
        path: PathBuf,
        /// The system's error.
        #[source]
        source: io::Error,
    },
    /// The content is damaged.
    #[error("task file {path} is damaged: {reason}")]
    Damaged {
        /// The file.
        path: PathBuf,
        /// The damage.
        reason: &'static str,
    },
}

/// The content of the task file.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct SavedState {
    /// The tasks by id, each with its last status.
    pub tasks: BTreeMap<String, Task>,
    /// This node's object, as the manager last sent it.
    pub node: Option<Node>,
}

impl SavedState {
    fn encode(&self) -> Vec<u8> {
        let tasks = TasksMessage {
            tasks: self.tasks.values().map(without_credentials).collect(),
        };
        let mut body = tasks.encode_length_delimited_to_vec();
        if let Some(node) = &self.node {
            body.extend(node.encode_to_vec());
        }
        let mut out = FILE_MAGIC.to_vec();
        out.extend_from_slice(&Sha256::digest(&body));
        out.extend(body);
        out
    }

    fn decode(bytes: &[u8]) -> Result<Self, &'static str> {
        if bytes.len() < HEADER_BYTES || &bytes[..8] != FILE_MAGIC {
            return Err("it does not start with the task file header");
        }
        let mut body = &bytes[HEADER_BYTES..];
        if Sha256::digest(body).as_slice() != &bytes[8..HEADER_BYTES] {
            return Err("its checksum is wrong");
        }
        let broken = |_| "its content cannot be decoded";
        let tasks = TasksMessage::decode_length_delimited(&mut body).map_err(broken)?;
        let node = if body.is_empty() {
            None
        } else {
            Some(Node::decode(body).map_err(broken)?)
        };
        let tasks = tasks.tasks.into_iter().map(|t| (t.id.clone(), t)).collect();
        Ok(Self { tasks, node })
    }
}

fn without_credentials(task: &Task) -> Task {
    let mut task = task.clone();
    if let Some(Runtime::Container(container)) =
        task.spec.as_mut().and_then(|spec| spec.runtime.as_mut())
    {
        container.pull_options = None;
    }
    task
}

/// Reads the file. A missing file counts as empty.
pub fn load(path: &Path) -> Result<SavedState, DiskError> {
    match fs::read(path) {
        Ok(bytes) => SavedState::decode(&bytes).map_err(|reason| DiskError::Damaged {
            path: path.to_owned(),
            reason,
        }),
        Err(e) if e.kind() == io::ErrorKind::NotFound => Ok(SavedState::default()),
        Err(source) => Err(DiskError::Io {
            action: "read",
            path: path.to_owned(),
            source,
        }),
    }
}

fn save(path: &Path, saved: &SavedState) -> Result<(), DiskError> {
    let attempt = |action, path: &Path, result: io::Result<()>| {
        result.map_err(|source| DiskError::Io {
            action,
            path: path.to_owned(),
            source,
        })
    };
    let dir = path.parent().unwrap_or(Path::new("/"));
    attempt("create", dir, fs::create_dir_all(dir))?;
    let written = skep_files::replace(path, &saved.encode(), 0o666, Durability::Full);
    attempt("write", path, written)
}

/// Accepts changes. A background task writes them to disk.
#[derive(Clone, Debug)]
pub(crate) struct DiskWriter {
    saved: Arc<Mutex<SavedState>>,
    changed: Arc<Notify>,
}

impl DiskWriter {
    /// Starts the background task. It writes changes until `stop` is cancelled, and then once more.
    pub(crate) fn spawn(
        path: PathBuf,
        saved: SavedState,
        stop: CancellationToken,
        supervisor: Supervisor,
    ) -> (Self, JoinHandle<()>) {
        let writer = Self {
            saved: Arc::new(Mutex::new(saved)),
            changed: Arc::default(),
        };
        let handle = skep_async::spawn(writer.clone().run(path, stop, supervisor));
        (writer, handle)
    }

    fn lock(&self) -> MutexGuard<'_, SavedState> {
        self.saved.lock()
    }

    pub(crate) fn set_task(&self, task: &Task) {
        self.lock().tasks.insert(task.id.clone(), task.clone());
        self.changed.notify_one();
    }

    pub(crate) fn set_status(&self, task_id: &str, status: &TaskStatus) {
        if let Some(task) = self.lock().tasks.get_mut(task_id) {
            task.status = Some(status.clone());
            self.changed.notify_one();
        }
    }

    pub(crate) fn remove_task(&self, task_id: &str) {
        self.lock().tasks.remove(task_id);
        self.changed.notify_one();
    }

    pub(crate) fn set_node(&self, node: &Node) {
        let mut saved = self.lock();
        if saved.node.as_ref() != Some(node) {
            saved.node = Some(node.clone());
            self.changed.notify_one();
        }
    }

    async fn run(self, path: PathBuf, stop: CancellationToken, supervisor: Supervisor) {
        let mut is_last = false;
        while !is_last {
            tokio::select! {
                () = self.changed.notified() => tokio::time::sleep(WRITE_DELAY).await,
                () = stop.cancelled() => is_last = true,
            }
            let saved = self.lock().clone();
            let path = path.clone();
            let mut writing = skep_async::spawn_blocking(move || save(&path, &saved));
            let written = match tokio::time::timeout(STALL_TIMEOUT, &mut writing).await {
                Ok(written) => written,
                Err(_) => {
                    error!("disk of the data root does not respond");
                    let _stalled = supervisor.register("task file").degrade(STALLED);
                    writing.await
                }
            };
            if let Ok(Err(error)) = written {
                error!(%error, "saving tasks to disk failed");
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use skep_objects::swarmkit::container_spec::PullOptions;
    use skep_objects::swarmkit::{ContainerSpec, TaskSpec, TaskState};

    fn task(id: &str) -> Task {
        Task {
            id: id.into(),
            spec: Some(
                TaskSpec {
                    runtime: Some(Runtime::Container(ContainerSpec {
                        image: "web".into(),
                        pull_options: Some(PullOptions {
                            registry_auth: "hunter2".into(),
                        }),
                        ..Default::default()
                    })),
                    ..Default::default()
                }
                .into(),
            ),
            status: Some(TaskStatus::with_state(TaskState::Running)),
            ..Default::default()
        }
    }

    #[test]
    fn what_was_saved_is_loaded_without_credentials() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("worker/tasks");
        assert_eq!(load(&path).unwrap(), SavedState::default());
        let node = Some(Node {
            id: "n".into(),
            ..Default::default()
        });
        let saved = SavedState {
            tasks: [("t".to_owned(), task("t"))].into(),
            node,
        };
        save(&path, &saved).unwrap();
        let loaded = load(&path).unwrap();
        assert_eq!(loaded.node, saved.node);
        assert_eq!(loaded.tasks["t"].observed_state(), TaskState::Running);
        let bytes = fs::read(&path).unwrap();
        assert!(!bytes.windows(7).any(|w| w == b"hunter2"));
    }

    #[test]
    fn a_damaged_file_is_reported() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("tasks");
        save(
            &path,
            &SavedState {
                tasks: [("t".to_owned(), task("t"))].into(),
                node: None,
            },
        )
        .unwrap();
        let mut bytes = fs::read(&path).unwrap();
        *bytes.last_mut().unwrap() ^= 1;
        fs::write(&path, &bytes).unwrap();
        assert!(matches!(load(&path), Err(DiskError::Damaged { .. })));
        fs::write(&path, b"short").unwrap();
        assert!(matches!(load(&path), Err(DiskError::Damaged { .. })));
    }

    #[tokio::test]
    async fn the_last_change_before_the_end_is_written() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("tasks");
        let stop = CancellationToken::new();
        let (writer, handle) = DiskWriter::spawn(
            path.clone(),
            SavedState::default(),
            stop.clone(),
            Supervisor::default(),
        );
        writer.set_task(&task("a"));
        writer.set_task(&task("b"));
        writer.remove_task("a");
        stop.cancel();
        handle.await.unwrap();
        assert_eq!(load(&path).unwrap().tasks.keys().collect::<Vec<_>>(), ["b"]);
    }
}
