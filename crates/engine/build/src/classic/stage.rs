//! A stage while the classic builder goes through it.

use std::collections::HashMap;
use std::sync::Arc;

use parking_lot::Mutex;
use skep_objects::ErrorKind;

use super::step_cache::StepCache;
use crate::BuildError;
use crate::exec::{Execution, Tree};
use crate::plan::{ClassicStep, NodeId, Operation, RunStep, SourceFiles};
use crate::solve::Executor as _;

pub(super) struct StageWork<'a> {
    pub build: &'a Execution,
    pub trees: &'a mut HashMap<NodeId, Tree>,
    pub step_cache: Arc<Mutex<StepCache>>,
}

impl StageWork<'_> {
    /// The files that a step needs: first those that it builds upon.
    pub async fn inputs(&mut self, node: NodeId) -> Result<Vec<Tree>, BuildError> {
        let mut inputs = Vec::new();
        for input in &self.build.graph.nodes[node].inputs {
            if !self.trees.contains_key(input) {
                let loaded = self.build.load(*input).await?;
                self.trees.insert(*input, loaded);
            }
            inputs.extend(self.trees.get(input).cloned());
        }
        Ok(inputs)
    }

    /// What a program has in its environment that no image keeps.
    pub fn proxies(&self, run: &RunStep) -> Vec<String> {
        let name = |pair: &str| pair.split('=').next().unwrap_or_default().to_owned();
        let mut proxies = self.build.options.proxies();
        proxies.retain(|proxy| !run.env.iter().any(|pair| name(pair) == name(proxy)));
        proxies
    }

    /// Files that are not there, in the classic builder's words.
    pub fn missing(&self, node: NodeId, step: &ClassicStep, error: BuildError) -> BuildError {
        let nodes = &self.build.graph.nodes;
        let Operation::Copy(copy) = &nodes[node].operation else {
            return error;
        };
        if error.kind() != ErrorKind::NotFound {
            return error;
        }
        let word = match step.created_by.contains("#(nop) ADD") {
            true => "ADD",
            false => "COPY",
        };
        let path = |files: &SourceFiles| {
            let path = files.path.trim_start_matches("./");
            path.trim_start_matches('/').to_owned()
        };
        let message = error.to_string();
        let mut missing = copy
            .sources
            .iter()
            .filter(|files| message.contains(&path(files)));
        let Some(files) = missing.next() else {
            return error;
        };
        let from = nodes[node]
            .inputs
            .get(files.input)
            .map(|from| &nodes[*from].operation);
        let why = match from {
            Some(Operation::Folder(_)) => {
                "file not found in build context or excluded by .dockerignore: "
            }
            _ => "",
        };
        let path = path(files);
        BuildError::NotFound(format!(
            "{word} failed: {why}stat {path}: file does not exist"
        ))
    }
}
