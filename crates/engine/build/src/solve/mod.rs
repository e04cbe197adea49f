//! Solves a graph: runs each step once and stages in parallel, and skips cached steps.
//!
//! A step's key comes from what it does, from the key of the step below, and from the content of the files that
//! it takes from elsewhere. Steps of other stages run only if the digest of their files is not known yet.

use std::sync::atomic::{AtomicBool, Ordering};

use futures::future::{BoxFuture, FutureExt, pending, try_join, try_join_all};
use sha2::{Digest, Sha256};
use skep_async_trait::async_trait;
use tokio::sync::OnceCell;

use crate::BuildError;
use crate::plan::{Graph, MountStep, NodeId, Operation, SourceFiles};

/// No image has more steps.
const MAX_STEPS: usize = 2000;
/// How many stages may need each other in a row.
const MAX_STAGE_DEPTH: usize = 100;

/// Does the steps.
#[async_trait]
pub(crate) trait Executor: Send + Sync {
    /// The files that a step leads to.
    type Tree: Clone + Send + Sync;

    /// The key of a step that has none below, if it is known without its files.
    fn leaf_key(&self, id: NodeId) -> Option<String>;
    /// Does such a step.
    async fn load(&self, id: NodeId) -> Result<Self::Tree, BuildError>;
    /// The files of a step from the cache; `below` are those of the step below.
    fn find(&self, id: NodeId, key: &str, below: &Self::Tree) -> Option<Self::Tree>;
    /// Does a step. `inputs` are those of its node: the first is what it builds upon.
    async fn execute(
        &self,
        id: NodeId,
        key: &str,
        inputs: Vec<Self::Tree>,
    ) -> Result<Self::Tree, BuildError>;
    async fn digest(&self, tree: Self::Tree, files: SourceFiles) -> Result<String, BuildError>;
    /// A digest from an earlier build.
    fn known_digest(&self, digest_key: &str) -> Option<String>;
    /// Keeps one for later builds.
    fn keep_digest(&self, digest_key: String, digest: &str);
    /// Ends a step that could not begin, because of files that it names; gives the error with its place.
    fn fail(&self, id: NodeId, error: BuildError) -> BuildError;
    /// Reports a step that is not done: the digest of its files is known.
    fn skip_step(&self, id: NodeId);
}

/// A graph while it is solved.
pub(crate) struct Solver<'a, E: Executor> {
    graph: &'a Graph,
    executor: &'a E,
    steps: Vec<StepCells<E::Tree>>,
    /// After the first failure no step begins.
    has_failed: AtomicBool,
}

struct StepCells<T> {
    key: OnceCell<String>,
    tree: OnceCell<T>,
    /// Files from other stages and contexts, and their digests.
    files: Vec<(SourceFiles, OnceCell<String>)>,
    /// It or one below it is done whatever the cache has.
    is_uncached: bool,
}

impl<'a, E: Executor> Solver<'a, E> {
    /// # Errors
    /// The graph is implausibly large.
    pub fn new(graph: &'a Graph, executor: &'a E) -> Result<Self, BuildError> {
        let mut steps: Vec<StepCells<E::Tree>> = Vec::new();
        let mut depths: Vec<usize> = Vec::new();
        for node in &graph.nodes {
            let files = files_of(&node.operation);
            let below = node.inputs.first().copied();
            let own = below.map_or(0, |below| depths[below]);
            let others = node.inputs.iter().skip(1).map(|other| depths[*other] + 1);
            depths.push(others.chain([own]).max().unwrap_or_default());
            steps.push(StepCells {
                key: OnceCell::new(),
                tree: OnceCell::new(),
                files: files
                    .into_iter()
                    .map(|files| (files, OnceCell::new()))
                    .collect(),
                is_uncached: node.is_uncached
                    || below.is_some_and(|below| steps[below].is_uncached),
            });
        }
        if steps.len() > MAX_STEPS || depths.iter().any(|depth| *depth > MAX_STAGE_DEPTH) {
            return Err(BuildError::invalid("the Dockerfile has too many steps"));
        }
        Ok(Self {
            graph,
            executor,
            steps,
            has_failed: AtomicBool::new(false),
        })
    }

    /// The files that a step leads to.
    pub fn tree(&self, id: NodeId) -> BoxFuture<'_, Result<E::Tree, BuildError>> {
        let work = async move {
            let chain = self.chain(id);
            let all = chain.iter().flat_map(|step| {
                let count = self.steps[*step].files.len();
                (0..count).map(move |number| self.digest(*step, number))
            });
            // Other stages begin at once, while this one goes from step to step.
            let others = try_join_all(all.collect::<Vec<_>>());
            let own = async {
                let mut tree = self.step(chain[0], None).await?;
                for step in &chain[1..] {
                    tree = self.step(*step, Some(tree)).await?;
                }
                Ok::<_, BuildError>(tree)
            };
            try_join(own, others).await.map(|(tree, _)| tree)
        };
        work.boxed()
    }

    /// A step and all below it, the lowest first.
    fn chain(&self, id: NodeId) -> Vec<NodeId> {
        let below = |id: &NodeId| self.graph.nodes[*id].inputs.first().copied();
        let mut chain: Vec<NodeId> = std::iter::successors(Some(id), below).collect();
        chain.reverse();
        chain
    }

    async fn step(&self, id: NodeId, below: Option<E::Tree>) -> Result<E::Tree, BuildError> {
        let make = || async move {
            if self.has_failed.load(Ordering::Relaxed) {
                // The failure is about to end the whole build.
                pending::<()>().await;
            }
            let made = self.make(id, below).await;
            made.inspect_err(|_| self.has_failed.store(true, Ordering::Relaxed))
        };
        self.steps[id].tree.get_or_try_init(make).await.cloned()
    }

    async fn make(&self, id: NodeId, below: Option<E::Tree>) -> Result<E::Tree, BuildError> {
        let Some(below) = below else {
            return self.executor.load(id).await;
        };
        let key = self.key(id).await?;
        if !self.steps[id].is_uncached
            && let Some(found) = self.executor.find(id, &key, &below)
        {
            return Ok(found);
        }
        let others = self.graph.nodes[id].inputs.iter().skip(1);
        let others = try_join_all(others.map(|other| self.tree(*other))).await?;
        let inputs = std::iter::once(below).chain(others).collect();
        self.executor.execute(id, &key, inputs).await
    }

    /// What the cache finds a step by.
    fn key(&self, id: NodeId) -> BoxFuture<'_, Result<String, BuildError>> {
        let work = async move {
            let mut below = String::new();
            for step in self.chain(id) {
                let make = || self.make_key(step, &below);
                below = self.steps[step].key.get_or_try_init(make).await?.clone();
            }
            Ok::<_, BuildError>(below)
        };
        work.boxed()
    }

    async fn make_key(&self, id: NodeId, below: &str) -> Result<String, BuildError> {
        let operation = &self.graph.nodes[id].operation;
        if self.graph.nodes[id].inputs.is_empty() {
            return Ok(self.executor.leaf_key(id).unwrap_or_default());
        }
        let mut hash = Sha256::new();
        let text = serde_json::to_vec(operation);
        hash.update(text.map_err(|error| BuildError::Invalid(error.to_string()))?);
        if !matches!(operation, Operation::Copy(copy) if copy.is_link) {
            hash.update(below);
        }
        for number in 0..self.steps[id].files.len() {
            hash.update(self.digest(id, number).await?);
        }
        Ok(hex::encode(hash.finalize()))
    }

    /// The digest of files from another stage or a context.
    fn digest(&self, id: NodeId, number: usize) -> BoxFuture<'_, Result<String, BuildError>> {
        let (files, cell) = &self.steps[id].files[number];
        let make = move || async move {
            let from = self.graph.nodes[id].inputs[files.input];
            let leaf = self.chain(from)[0];
            let digest_key = match self.executor.leaf_key(leaf) {
                Some(_) => Some(format!("{}{files:?}", self.key(from).await?)),
                None => None,
            };
            if let Some(digest_key) = &digest_key
                && !self.steps[from].is_uncached
                && let Some(known) = self.executor.known_digest(digest_key)
            {
                self.chain(from)
                    .into_iter()
                    .for_each(|step| self.executor.skip_step(step));
                return Ok::<_, BuildError>(known);
            }
            let tree = self.tree(from).await?;
            let digest = self.executor.digest(tree, files.clone()).await;
            let digest = digest.map_err(|error| self.executor.fail(id, error))?;
            if let Some(digest_key) = digest_key {
                self.executor.keep_digest(digest_key, &digest);
            }
            Ok(digest)
        };
        async move { cell.get_or_try_init(make).await.cloned() }.boxed()
    }
}

/// The files that a step takes from other stages and contexts.
pub(crate) fn files_of(operation: &Operation) -> Vec<SourceFiles> {
    match operation {
        Operation::Copy(copy) => copy.sources.clone(),
        Operation::Run(run) => {
            let files = |input: usize, path: &String| SourceFiles {
                input,
                path: path.clone(),
                ..SourceFiles::default()
            };
            let mounts = run.mounts.iter().filter_map(|(_, mount)| match mount {
                MountStep::Bind { input, source, .. } => Some(files(*input, source)),
                MountStep::Cache {
                    input: Some(input),
                    source,
                    ..
                } => Some(files(*input, source)),
                _ => None,
            });
            mounts.collect()
        }
        _ => Vec::new(),
    }
}

#[cfg(test)]
mod tests;
