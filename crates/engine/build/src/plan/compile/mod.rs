//! Plans the stages that the target needs.

mod bases;
pub(super) mod classic;
mod classic_history;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serde_json::{Map, Value, json};
use skep_dockerfile::lint::LintWarning;
use skep_dockerfile::{Dockerfile, Instruction, LineRange, suggestion};
use skep_image::ImageConfig;
use skep_objects::platform::Platform;

use super::arguments::GlobalArguments;
use super::graph::{Graph, Node, NodeId, Operation};
use super::names::{StepNames, stage_name};
use super::options::BuildOptions;
use super::outline::Outline;
use super::references::references_of;
use super::sources::Source;
use super::stage::{HistoryStep, StageState};
use crate::BuildError;

/// Stages are planned in order, except those that only an `ONBUILD` trigger refers to. Those are planned
/// recursively, to this depth.
const MAX_OPEN_STAGES: usize = 100;

/// An image that must be known before the plan can be made.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct ImageRequest {
    /// As it was written.
    pub name: String,
    /// `os/architecture[/variant]`.
    pub platform: String,
}

#[derive(Debug, Clone, Default)]
pub struct BaseImage {
    pub id: String,
    /// Its name as it was asked for.
    pub name: String,
    /// The digest by which a registry has it, or would; empty for the result of another build.
    pub digest: String,
    /// Its name in full, with its digest if it has one.
    pub reference: String,
    pub config: ImageConfig,
}

/// Images that were asked for.
pub type KnownImages = BTreeMap<ImageRequest, Arc<BaseImage>>;

/// Steps, and the images that they lead to.
#[derive(Debug, Clone, Default)]
pub struct Plan {
    pub graph: Graph,
    /// An image for each platform.
    pub images: Vec<PlannedImage>,
    /// Every instruction that counts, in the order of the Dockerfile, and the step that does it.
    pub instructions: Vec<(String, Option<NodeId>)>,
    /// Warnings by all rules, also by those that are switched off.
    pub warnings: Vec<LintWarning>,
    pub outline: Outline,
}

#[derive(Debug, Clone)]
pub struct PlannedImage {
    pub platform: Platform,
    /// The step with its files.
    pub node: NodeId,
    pub config: Map<String, Value>,
    pub author: String,
    /// What was done, after what the base image tells.
    pub history: Vec<HistoryStep>,
    /// The image below.
    pub base: Option<Arc<BaseImage>>,
    /// Steps whose files a scanner is to look at as well, each with its name.
    pub scans: Vec<(String, NodeId)>,
}

#[derive(Debug)]
pub enum PlanError {
    Missing(Vec<ImageRequest>),
    Failed(LineRange, BuildError),
}

impl PlanError {
    pub(super) fn of(instruction: &Instruction, why: impl Into<String>) -> Self {
        Self::Failed(instruction.lines, BuildError::Invalid(why.into()))
    }
}

/// Makes the plan of a build.
///
/// # Errors
/// Images are missing, or the Dockerfile makes no sense.
pub fn compile(
    file: &Dockerfile,
    options: &BuildOptions,
    known: &KnownImages,
) -> Result<Plan, PlanError> {
    let mut plan = Plan {
        warnings: file.warnings.clone(),
        ..Plan::default()
    };
    let targets = options.targets();
    for platform in &targets {
        let mut compiler = Compiler {
            file,
            options,
            known,
            globals: GlobalArguments::new(file, options, platform)?,
            target: platform.clone(),
            names_platform: targets.len() > 1,
            states: vec![None; file.stages.len()],
            open_stages: 0,
            graph: std::mem::take(&mut plan.graph),
            instructions: Vec::new(),
            warnings: Vec::new(),
            outline: Outline::default(),
        };
        let image = compiler.plan_image()?;
        plan.graph = compiler.graph;
        plan.instructions.extend(compiler.instructions);
        plan.images.push(image);
        plan.outline = compiler.outline;
        for warning in compiler.warnings {
            if !plan.warnings.contains(&warning) {
                plan.warnings.push(warning);
            }
        }
    }
    Ok(plan)
}

/// Plans the image of one platform.
pub(super) struct Compiler<'a> {
    pub file: &'a Dockerfile,
    pub options: &'a BuildOptions,
    pub known: &'a KnownImages,
    pub globals: GlobalArguments,
    pub target: Platform,
    names_platform: bool,
    pub states: Vec<Option<StageState>>,
    /// How many stages are being planned, each for the one before it.
    open_stages: usize,
    pub graph: Graph,
    instructions: Vec<(String, Option<NodeId>)>,
    pub warnings: Vec<LintWarning>,
    pub outline: Outline,
}

impl Compiler<'_> {
    fn plan_image(&mut self) -> Result<PlannedImage, PlanError> {
        let target = self.target_stage()?;
        self.check_stages();
        let needed = self.needed(target);
        self.check_references(&needed)?;
        let missing = self.missing_images(&needed)?;
        if !missing.is_empty() {
            return Err(PlanError::Missing(missing));
        }
        for stage in needed {
            self.stage(stage)?;
        }
        let mut state = self.stage(target)?;
        self.outline.stage = target;
        for (name, value) in &self.options.labels {
            state.put("Labels", name.clone(), json!(value));
        }
        Ok(PlannedImage {
            platform: state.platform,
            node: state.node,
            config: state.config,
            author: state.author,
            history: state.history,
            base: state.base,
            scans: self.scans(target)?,
        })
    }

    fn target_stage(&self) -> Result<usize, PlanError> {
        let name = &self.options.target;
        let count = self.file.stages.len();
        if name.is_empty() {
            return Ok(count.saturating_sub(1));
        }
        self.file.find(name, count).ok_or_else(|| {
            let hint = suggestion(name, self.file.names());
            let text = format!("target stage {name:?} could not be found{hint}");
            PlanError::Failed(LineRange::default(), BuildError::NotFound(text))
        })
    }

    /// The target and every stage that it refers to, in order.
    pub fn needed(&self, target: usize) -> BTreeSet<usize> {
        if self.options.plans_all_stages {
            return (0..self.file.stages.len()).collect();
        }
        let mut needed = BTreeSet::from([target]);
        let mut todo = vec![target];
        while let Some(number) = todo.pop() {
            let stage = &self.file.stages[number];
            let base = self.globals.expand(&stage.base, self.file.escape);
            let base = base.map(|base| base.text).unwrap_or_default();
            let names = references_of(stage).into_iter().chain([base]);
            for other in names.filter_map(|name| self.file.find(&name, number)) {
                if needed.insert(other) {
                    todo.push(other);
                }
            }
        }
        needed
    }

    /// A stage after its last instruction.
    pub fn stage(&mut self, number: usize) -> Result<StageState, PlanError> {
        if let Some(state) = &self.states[number] {
            return Ok(state.clone());
        }
        if self.open_stages == MAX_OPEN_STAGES {
            let error = BuildError::invalid(
                "too many stages depend on each other through ONBUILD triggers",
            );
            return Err(PlanError::Failed(self.file.stages[number].lines, error));
        }
        self.open_stages += 1;
        let state = self.plan_stage(number);
        self.open_stages -= 1;
        state
    }

    fn plan_stage(&mut self, number: usize) -> Result<StageState, PlanError> {
        let file = self.file;
        let stage = &file.stages[number];
        let lines = stage.lines;
        let (source, platform) = self.base_of(stage, number)?;
        self.outline_from(&stage.base);
        let triggers = self.triggers(&source, &platform, lines)?;
        let steps: Vec<&Instruction> = triggers.iter().chain(&stage.instructions).collect();
        let shown = match self.names_platform {
            true => platform.to_string(),
            false => String::new(),
        };
        let is_image = matches!(source, Source::Image(_));
        let name = stage_name(&file.stages, number);
        let mut names = StepNames::new(&shown, &name, &steps, is_image);
        let mut state = self.begin(source, platform, lines, &mut names)?;
        state.scan_arguments = self.scan_arguments();
        state.config.remove("OnBuild");
        let from = is_image.then_some(state.node);
        self.instructions.push((stage.instruction(), from));
        let is_uncached = self.options.is_uncached(&name);
        for step in steps {
            let before = state.node;
            let applied = self.apply(&mut state, step, number, &mut names, is_uncached);
            applied?;
            let node = Some(state.node).filter(|node| *node != before);
            self.instructions.push((step.text.clone(), node));
        }
        self.states[number] = Some(state.clone());
        Ok(state)
    }

    fn begin(
        &mut self,
        source: Source,
        platform: Platform,
        lines: LineRange,
        names: &mut StepNames,
    ) -> Result<StageState, PlanError> {
        if let Source::Stage(other) = source {
            return Ok(self.stage(other)?.continued());
        }
        if let Source::Image(name) = &source {
            let image = self.image_named(name, &platform)?;
            self.check_base(&image, name, &platform, lines);
            let node = self.graph.add(Node {
                name: names.next(&format!("FROM {}", image.reference)),
                operation: Operation::Image(image.id.clone()),
                inputs: Vec::new(),
                lines,
                is_uncached: false,
            });
            return Ok(StageState::of_image(node, image, platform));
        }
        let scratch = self.scratch();
        let mut state = StageState::scratch(scratch, platform);
        if source != Source::Scratch {
            let node = self.files_as_layer(&source, scratch, lines);
            state.advance("COPY / /".to_owned(), node);
        }
        Ok(state)
    }

    pub fn scratch(&mut self) -> NodeId {
        self.graph.add(Node {
            name: String::new(),
            operation: Operation::Scratch,
            inputs: Vec::new(),
            lines: LineRange::default(),
            is_uncached: false,
        })
    }
}

#[cfg(test)]
mod tests;
