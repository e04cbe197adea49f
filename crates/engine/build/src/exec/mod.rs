//! Does the steps of one build on this host.

mod agent;
mod copy;
mod fetch;
mod folders;
mod git;
mod held_image;
mod mounts;
mod run;
mod tree;

use std::collections::BTreeMap;
use std::fs::Permissions;
use std::os::unix::fs::PermissionsExt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::Mutex;
use skep_async_trait::async_trait;
use skep_engine::Engine;

pub(crate) use fetch::authorization;
pub(crate) use git::checkout;
pub(crate) use held_image::HeldImage;
pub(crate) use tree::{Tree, TreeLayer};

use crate::BuildError;
use crate::cache::{Cache, Record, Snapshot};
use crate::client::BuildClient;
use crate::error::SourceLines;
use crate::files::{Selection, digest};
use crate::plan::{BuildOptions, Graph, Node, NodeId, Operation, SourceFiles};
use crate::report::{Reporter, StepReport};
use crate::solve::Executor;

pub(crate) struct Execution {
    pub engine: Engine,
    pub cache: Arc<Cache>,
    pub client: Arc<dyn BuildClient>,
    pub reporter: Reporter,
    pub options: Arc<BuildOptions>,
    pub graph: Arc<Graph>,
    /// Base images by id.
    pub images: BTreeMap<String, Arc<HeldImage>>,
    /// Patterns of what stays at the client.
    pub ignored: Vec<String>,
    /// Names the client's folders among those of others.
    pub folder_key: String,
    /// The same for all builds of an image, whatever their tags. Without it, no snapshot counts as superseded.
    pub series: Option<String>,
    /// Name and text.
    pub dockerfile: (Arc<str>, Arc<str>),
    /// Ends work on threads, which cannot be dropped.
    pub is_cancelled: Arc<AtomicBool>,
    /// Steps that the client knows.
    pub reported: Mutex<Vec<NodeId>>,
    /// The results of this build's steps, found in the cache or made.
    pub snapshots: Mutex<Vec<Arc<Snapshot>>>,
}

/// Cancels the work of threads when the build is dropped.
pub(crate) struct CancelOnDrop(pub Arc<AtomicBool>);

impl Drop for CancelOnDrop {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}

impl Execution {
    fn node(&self, id: NodeId) -> &Node {
        &self.graph.nodes[id]
    }

    fn begin(&self, id: NodeId) -> StepReport {
        let node = self.node(id);
        self.reported.lock().push(id);
        let name = |id: &NodeId| self.reporter.step_id(*id);
        let inputs = node
            .inputs
            .iter()
            .filter(|input| !self.node(**input).name.is_empty());
        let inputs = inputs.map(name).collect();
        let phase = node.operation.phase();
        self.reporter.begin(name(&id), phase, &node.name, inputs)
    }

    /// Adds the Dockerfile lines that caused an error.
    fn locate_error(&self, id: NodeId, error: BuildError) -> BuildError {
        let lines = self.node(id).lines;
        let location = lines.is_some().then(|| SourceLines {
            file: self.dockerfile.0.clone(),
            text: self.dockerfile.1.clone(),
            lines,
        });
        error.at(location, &self.reporter.step_id(id))
    }

    /// Tells threads whether the build was cancelled.
    fn cancellation_check(&self) -> impl Fn() -> bool + Send + 'static + use<> {
        let is_cancelled = self.is_cancelled.clone();
        move || is_cancelled.load(Ordering::Relaxed)
    }

    fn note_step(&self, id: NodeId, record: &mut Record) {
        if let Some(series) = &self.series {
            record.step = format!("{series} {id}");
        }
    }

    async fn do_step(
        &self,
        id: NodeId,
        key: &str,
        inputs: Vec<Tree>,
        report: &mut StepReport,
    ) -> Result<Tree, BuildError> {
        let below = inputs.first().cloned().unwrap_or_default();
        let snapshot: Arc<Snapshot> = match &self.node(id).operation {
            Operation::Run(run) => self.run(id, run, key, inputs, report).await?,
            Operation::Copy(copy) => self.copy(id, copy, key, inputs).await?,
            Operation::Directory { path, user } => {
                self.make_directory(id, (path, user), key, &below).await?
            }
            _ => return Err(BuildError::invalid("a step without a base")),
        };
        snapshot.change(|record| self.note_step(id, record));
        self.snapshots.lock().push(snapshot.clone());
        Ok(below.with(TreeLayer::Snapshot(snapshot)))
    }
}

/// Runs what blocks off the async threads.
pub(crate) async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, BuildError> + Send + 'static,
) -> Result<T, BuildError> {
    let span = tracing::Span::current();
    let done = skep_async::spawn_blocking(move || span.in_scope(work)).await;
    done.unwrap_or_else(|error| Err(BuildError::Invalid(error.to_string())))
}

#[async_trait]
impl Executor for Execution {
    type Tree = Tree;

    fn leaf_key(&self, id: NodeId) -> Option<String> {
        match &self.node(id).operation {
            Operation::Scratch => Some("scratch".to_owned()),
            // Another label makes another image of the same files.
            Operation::Image(image) => Some(self.images.get(image)?.chain()),
            _ => None,
        }
    }

    async fn load(&self, id: NodeId) -> Result<Tree, BuildError> {
        let node = self.node(id);
        if node.operation == Operation::Scratch {
            let dir = self.cache.scratch()?;
            let mode = Permissions::from_mode(0o755);
            std::fs::set_permissions(dir.path(), mode)
                .map_err(BuildError::io("chmod", dir.path()))?;
            return Ok(Tree::scratch(dir));
        }
        let mut report = self.begin(id);
        let loaded = match &node.operation {
            Operation::Image(image) => match self.images.get(image) {
                Some(image) => Ok(Tree::of_image(image)),
                None => Err(BuildError::NotFound(format!(
                    "image {image} no longer exists"
                ))),
            },
            Operation::Folder(name) => self.folder(id, name, &report).await,
            Operation::Git(repository) => self.clone_repository(repository, &mut report).await,
            Operation::Download {
                address,
                name,
                checksum,
            } => self.download((address, name), checksum, &report).await,
            _ => Err(BuildError::invalid("a step that needs another")),
        };
        report
            .finish(loaded)
            .map_err(|error| self.locate_error(id, error))
    }

    fn find(&self, id: NodeId, key: &str, below: &Tree) -> Option<Tree> {
        let snapshot = self.cache.find(key)?;
        snapshot.change(|record| {
            record.touch();
            self.note_step(id, record);
        });
        self.begin(id).cached();
        self.snapshots.lock().push(snapshot.clone());
        Some(below.clone().with(TreeLayer::Snapshot(snapshot)))
    }

    async fn execute(&self, id: NodeId, key: &str, inputs: Vec<Tree>) -> Result<Tree, BuildError> {
        let mut report = self.begin(id);
        let done = self.do_step(id, key, inputs, &mut report).await;
        report
            .finish(done)
            .map_err(|error| self.locate_error(id, error))
    }

    async fn digest(&self, tree: Tree, files: SourceFiles) -> Result<String, BuildError> {
        let work = move || digest(&Selection::find(&tree.root(), &files)?);
        blocking(work).await
    }

    fn known_digest(&self, digest_key: &str) -> Option<String> {
        self.cache.digest(digest_key)
    }

    fn keep_digest(&self, digest_key: String, digest: &str) {
        self.cache.keep_digest(digest_key, digest);
    }

    fn fail(&self, id: NodeId, error: BuildError) -> BuildError {
        let text = format!("failed to compute cache key: {error}");
        let error = match error.kind() {
            skep_objects::ErrorKind::NotFound => BuildError::NotFound(text),
            _ => BuildError::Invalid(text),
        };
        let refused = self.begin(id).finish::<()>(Err(error));
        let error = refused
            .err()
            .unwrap_or_else(|| BuildError::invalid("no such files"));
        self.locate_error(id, error)
    }

    fn skip_step(&self, id: NodeId) {
        let is_reported = self.reported.lock().contains(&id);
        if !is_reported && !self.node(id).name.is_empty() {
            self.begin(id).cached();
        }
    }
}
