//! One instruction: from an image to the next.

use std::sync::Arc;

use sha2::{Digest, Sha256};
use skep_image::{BuiltLayer, HistoryEntry, Image, ImageStep};
use skep_objects::api::container::HostConfig;
use skep_objects::ids::new_hex_id;

use super::container::StepContainer;
use super::stage::StageWork;
use super::work::{ClassicWork, StepImage};
use crate::BuildError;
use crate::cache::Snapshot;
use crate::exec::{HeldImage, Tree, blocking};
use crate::files::{Selection, digest};
use crate::plan::{ClassicStep, NodeId, Operation, RunStep, SourceFiles};
use crate::solve::{Executor as _, files_of};

impl ClassicWork {
    /// Does an instruction, or finds the image that it led to before.
    pub(super) async fn step(
        &self,
        stage: &mut StageWork<'_>,
        step: &ClassicStep,
        below: Option<&StepImage>,
    ) -> Result<StepImage, BuildError> {
        let inputs = match step.node {
            Some(node) => stage.inputs(node).await?,
            None => Vec::new(),
        };
        let created_by = self.created_by(stage, step, &inputs).await?;
        let parent = below.map(|below| below.image.clone());
        let mut image_step = ImageStep {
            config: step.config.clone(),
            author: step.author.clone(),
            history: HistoryEntry {
                created_by,
                ..HistoryEntry::default()
            },
            layer: None,
            platform: parent.as_ref().map(|parent| parent.config.platform()),
        };
        let cache = stage.step_cache.clone();
        let (searched, base) = (image_step.clone(), parent.clone());
        let find = move || Ok(cache.lock().find(base.as_ref(), &searched)?);
        if let Some((image, hold)) = blocking(find).await? {
            self.output.stream(" ---> Using cache\n".to_owned());
            return Ok(self.step_image(image, hold));
        }
        let snapshot = match step.node {
            Some(node) => self.write(stage, node, inputs, parent.as_ref()).await?,
            None => None,
        };
        let (images, cache) = (self.images().clone(), self.builder.cache().clone());
        let make = move || {
            if let Some(snapshot) = &snapshot {
                image_step.layer = layer_of(snapshot)?;
            }
            let made = images.add_step(parent.as_ref(), image_step)?;
            if let Some(snapshot) = snapshot {
                cache.release(snapshot)?;
            }
            Ok(made)
        };
        let (image, hold) = blocking(make).await?;
        if step.into.is_none() {
            self.images().tell_created(image.id());
        }
        Ok(self.step_image(image, hold))
    }

    fn step_image(&self, image: Image, hold: skep_image::ImageHold) -> StepImage {
        let held = Arc::new(HeldImage::new(self.images(), &image, hold));
        StepImage { image, held }
    }

    /// What the history tells, with the digest of what a step takes from elsewhere.
    async fn created_by(
        &self,
        stage: &StageWork<'_>,
        step: &ClassicStep,
        inputs: &[Tree],
    ) -> Result<String, BuildError> {
        let Some(node) = step.node else {
            return Ok(step.created_by.clone());
        };
        let operation = stage.build.graph.nodes[node].operation.clone();
        let files: Vec<(Tree, SourceFiles)> = files_of(&operation)
            .into_iter()
            .map(|files| (inputs[files.input].clone(), files))
            .collect();
        let digest = blocking(move || digest_of(&operation, &files)).await;
        let digest = digest.map_err(|error| stage.missing(node, step, error))?;
        Ok(match (&step.into, digest) {
            (Some(into), Some(digest)) => format!("{}{digest}{into}", step.created_by),
            (None, Some(digest)) => format!("{} # with {digest}", step.created_by),
            (_, None) => step.created_by.clone(),
        })
    }

    /// Does a step that may write files.
    async fn write(
        &self,
        stage: &StageWork<'_>,
        node: NodeId,
        inputs: Vec<Tree>,
        parent: Option<&Image>,
    ) -> Result<Option<Arc<Snapshot>>, BuildError> {
        let build = stage.build;
        let step = &build.graph.nodes[node];
        match (&step.operation, parent) {
            (Operation::Run(run), Some(parent)) if run.mounts.is_empty() => {
                let proxies = stage.proxies(run);
                let done = self.run((run, proxies), parent, &step.name).await;
                done.map(Some)
            }
            (Operation::Run(_), _) if has_limits(&self.request.host_config) => {
                let what = "RUN --mount with limits or security options".to_owned();
                Err(BuildError::NotSupported(what))
            }
            _ => {
                let tree = build.execute(node, &new_hex_id(), inputs).await?;
                // The image has it from now on.
                build.snapshots.lock().clear();
                Ok(tree.top_snapshot().cloned())
            }
        }
    }

    async fn run(
        &self,
        (run, proxies): (&RunStep, Vec<String>),
        parent: &Image,
        name: &str,
    ) -> Result<Arc<Snapshot>, BuildError> {
        let cache = self.builder.cache().clone();
        let scratch = cache.scratch()?;
        let container = StepContainer {
            engine: self.builder.engine().clone(),
            image: parent.id().to_owned(),
            run: run.clone(),
            private_env: proxies,
            host_config: self.request.host_config.clone(),
            removal: self.request.removal,
            output: self.output.clone(),
        };
        let scratch = container.run(scratch).await?;
        let name = name.to_owned();
        blocking(move || cache.keep(scratch, (&new_hex_id(), &name, ""))).await
    }
}

/// The layer of what a step wrote; none if it wrote nothing.
fn layer_of(written: &Snapshot) -> Result<Option<BuiltLayer>, BuildError> {
    let dir = written.diff();
    let mut entries = std::fs::read_dir(&dir).map_err(BuildError::io("list", &dir))?;
    if entries.next().is_none() {
        return Ok(None);
    }
    let record = written.measure()?.record();
    let dir = Some(dir);
    Ok(Some(BuiltLayer { record, dir }))
}

/// Whether steps have settings that require a regular container.
fn has_limits(host: &HostConfig) -> bool {
    let numbers = [
        host.memory,
        host.memory_swap,
        host.cpu_shares,
        host.cpu_period,
        host.cpu_quota,
    ];
    numbers.iter().any(|number| *number != 0)
        || !host.cpuset_cpus.is_empty()
        || !host.cpuset_mems.is_empty()
        || host
            .security_opt
            .as_ref()
            .is_some_and(|all| !all.is_empty())
}

/// `file:` and the digest of a file that is copied, `dir:` of a directory, `multi:` of several. None where a step
/// takes nothing from elsewhere.
fn digest_of(
    operation: &Operation,
    files: &[(Tree, SourceFiles)],
) -> Result<Option<String>, BuildError> {
    let mut parts = Vec::new();
    let mut kind = "multi";
    for (tree, files) in files {
        let selection = Selection::find(&tree.root(), files)?;
        kind = match selection.found() {
            [only] if only.entry.is_dir() => "dir",
            [_] => "file",
            _ => "multi",
        };
        parts.push(digest(&selection)?);
    }
    match operation {
        Operation::Copy(copy) => {
            // Files that are inlined in the Dockerfile.
            let texts = copy.texts.iter();
            parts.extend(texts.map(|text| hex::encode(Sha256::digest(&text.text))));
        }
        Operation::Run(run) if !run.mounts.is_empty() => {
            let mounts = serde_json::to_vec(&run.mounts);
            let mounts = mounts.map_err(|error| BuildError::Invalid(error.to_string()))?;
            parts.push(hex::encode(Sha256::digest(mounts)));
        }
        _ => return Ok(None),
    }
    Ok(match &parts[..] {
        [] => None,
        [only] => Some(format!("{kind}:{only}")),
        all => Some(format!(
            "multi:{}",
            hex::encode(Sha256::digest(all.concat()))
        )),
    })
}
