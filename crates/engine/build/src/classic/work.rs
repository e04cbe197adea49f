//! One build: stage after stage, all of them up to the target.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use futures::future::try_join_all;
use parking_lot::Mutex;
use serde_json::json;
use skep_dockerfile::{Dockerfile, written_lines};
use skep_image::{Image, Images, Progress};
use skep_objects::ids::short_id;
use skep_objects::reference::Reference;

use super::ignored::{check_dockerfile, remove_ignored};
use super::output::{StepTitles, warn_of_unused_arguments};
use super::stage::StageWork;
use super::step_cache::StepCache;
use super::{ArchiveClient, ClassicRequest};
use crate::BuildError;
use crate::base_images::ImageFinder;
use crate::builder::Builder;
use crate::client::BuildClient;
use crate::definition::Definition;
use crate::exec::{CancelOnDrop, Execution, HeldImage, Tree, blocking};
use crate::notes::Notes;
use crate::output::Inputs;
use crate::plan::{
    BuildOptions, ClassicBase, ClassicStage, Graph, KnownImages, NodeId, PlanError, classic_stage,
};
use crate::report::Reporter;
use crate::request::BuildRequest;

pub(super) struct ClassicWork {
    pub builder: Builder,
    pub request: ClassicRequest,
    pub client: Arc<ArchiveClient>,
    /// Lines about the steps.
    pub output: Progress,
    pub reporter: Reporter,
}

/// The image that an instruction led to. It stays while this is here.
#[derive(Debug, Clone)]
pub(super) struct StepImage {
    pub image: Image,
    pub held: Arc<HeldImage>,
}

/// What the stages have in common.
struct Stages<'a> {
    file: &'a Dockerfile,
    options: Arc<BuildOptions>,
    titles: StepTitles,
    known: KnownImages,
    images: BTreeMap<String, Arc<HeldImage>>,
    /// Files by their nodes, which are the same in all stages.
    trees: HashMap<NodeId, Tree>,
    results: Vec<Option<StepImage>>,
    step_cache: Arc<Mutex<StepCache>>,
    is_cancelled: Arc<AtomicBool>,
}

impl ClassicWork {
    /// Builds and tags the image, and reports it.
    pub async fn finish(self, request: BuildRequest, answer: &Progress) -> Result<(), BuildError> {
        let names = request.exports.iter();
        let names = names.filter_map(|export| export.attributes.get("name"));
        let names = names.flat_map(|names| names.split(','));
        let names: Vec<Reference> = names
            .filter(|name| !name.is_empty())
            .map(|name| Reference::parse(name).map(Reference::or_latest))
            .collect::<Result<_, _>>()
            .map_err(|error| BuildError::Invalid(error.to_string()))?;
        let built = self.build(&request).await?;
        let id = built.image.id();
        if self.request.is_quiet {
            answer.stream(format!("{id}\n"));
        }
        self.output
            .stream(format!("Successfully built {}\n", short(id)));
        for name in &names {
            self.images().tag(id, name)?;
            let name = name.familiar();
            self.output.stream(format!("Successfully tagged {name}\n"));
        }
        self.images().tell_others().await;
        let cache = self.builder.cache().clone();
        // The result does not wait for it.
        skep_async::spawn_blocking(move || cache.tidy());
        Ok(())
    }

    pub fn images(&self) -> &Images {
        self.builder.engine().images()
    }

    async fn build(&self, request: &BuildRequest) -> Result<StepImage, BuildError> {
        // The routes know all that may be asked for here.
        let options = Arc::new(BuildOptions::parse(request, &mut Notes::default())?);
        let context = self.client.sent_folder("context");
        if let Some(context) = &context {
            check_dockerfile(context, &options.file)?;
        }
        let cache = self.builder.cache();
        let loaded = Definition::load(cache, &*self.client, &options, &self.reporter);
        let definition = loaded.await?;
        let file = &definition.file;
        let target = target_of(file, &options.target)?;
        if let Some(context) = context {
            let name = options.file.clone();
            blocking(move || remove_ignored(&context, &name)).await?;
        }
        let mut stages = self.begin(&definition, options, target)?;
        let _end = CancelOnDrop(stages.is_cancelled.clone());
        for _ in &file.arguments {
            stages.titles.write_next(&self.output);
        }
        for number in 0..=target {
            let built = self.stage(&mut stages, &definition, number).await?;
            if let Some(built) = &built {
                self.output.aux(json!({ "ID": built.image.id() }));
            }
            stages.results.push(built);
        }
        let arguments = stages.options.arguments.keys();
        warn_of_unused_arguments(&self.output, file, target, arguments);
        let built = stages.results.pop().flatten();
        let nothing = "No image was generated. Is your Dockerfile empty?";
        built.ok_or_else(|| BuildError::invalid(nothing))
    }

    fn begin<'a>(
        &self,
        definition: &'a Definition,
        options: Arc<BuildOptions>,
        target: usize,
    ) -> Result<Stages<'a>, BuildError> {
        let file = &definition.file;
        let mut titles = written_lines(&definition.text, file.escape)
            .map_err(|error| BuildError::Invalid(error.to_string()))?;
        let stages = file.stages[..=target].iter();
        let count: usize = stages.map(|stage| 1 + stage.instructions.len()).sum();
        titles.truncate(file.arguments.len() + count);
        let labels = options.labels.iter();
        titles.extend(labels.map(|(name, value)| format!("LABEL {name}={value}")));
        let is_off = !options.uncached.is_empty();
        let cache = StepCache::new(self.images().clone(), &self.request.cache_from, is_off);
        Ok(Stages {
            file,
            options,
            titles: StepTitles::new(titles),
            known: KnownImages::new(),
            images: BTreeMap::new(),
            trees: HashMap::new(),
            results: Vec::new(),
            step_cache: Arc::new(Mutex::new(cache)),
            is_cancelled: Arc::default(),
        })
    }

    fn write_image(&self, built: Option<&StepImage>) {
        let id = built.map_or("", |built| short(built.image.id()));
        self.output.stream(format!(" ---> {id}\n"));
    }

    /// Builds a stage; gives nothing for `FROM scratch` alone.
    async fn stage(
        &self,
        stages: &mut Stages<'_>,
        definition: &Definition,
        number: usize,
    ) -> Result<Option<StepImage>, BuildError> {
        stages.titles.write_next(&self.output);
        let plan = self.plan(stages, definition, number).await?;
        let mut built = match &plan.base {
            ClassicBase::Scratch => None,
            ClassicBase::Stage(other) => stages.results[*other].clone(),
            ClassicBase::Image(id) => Some(StepImage {
                image: self.images().by_id(id)?,
                held: stages.images[id].clone(),
            }),
        };
        if let Some(base) = &built {
            let tree = Tree::of_image(&base.held);
            stages.trees.insert(plan.node, tree);
        }
        match plan.triggers {
            0 => self.write_image(built.as_ref()),
            1 => self
                .output
                .stream("# Executing 1 build trigger\n".to_owned()),
            count => {
                let text = format!("# Executing {count} build triggers\n");
                self.output.stream(text);
            }
        }
        let build = self.execution(stages, definition, plan.graph);
        for (at, step) in plan.steps.iter().enumerate() {
            let is_own = at >= plan.triggers;
            if is_own {
                stages.titles.write_next(&self.output);
            }
            let mut work = StageWork {
                build: &build,
                trees: &mut stages.trees,
                step_cache: stages.step_cache.clone(),
            };
            let next = self.step(&mut work, step, built.as_ref()).await?;
            if let Some(node) = step.node {
                stages.trees.insert(node, Tree::of_image(&next.held));
            }
            built = Some(next);
            // What the base asks for belongs to `FROM`.
            if is_own || at + 1 == plan.triggers {
                self.write_image(built.as_ref());
            }
        }
        Ok(built)
    }

    /// Looks at a stage, and finds or pulls the images that it names.
    async fn plan(
        &self,
        stages: &mut Stages<'_>,
        definition: &Definition,
        number: usize,
    ) -> Result<ClassicStage, BuildError> {
        let inputs = Inputs::new();
        let finder = ImageFinder {
            engine: self.builder.engine(),
            client: &*self.client,
            reporter: &self.reporter,
            pulls: stages.options.pulls,
            pull_progress: Some(&self.output),
            inputs: &inputs,
        };
        loop {
            match classic_stage(stages.file, &stages.options, &stages.known, number) {
                Ok(stage) => return Ok(stage),
                Err(PlanError::Failed(lines, error)) => {
                    return Err(definition.locate_error(lines, error));
                }
                Err(PlanError::Missing(requests)) => {
                    let found = try_join_all(requests.iter().map(|request| finder.find(request)));
                    for (request, (base, image)) in requests.iter().zip(found.await?) {
                        stages.images.insert(base.id.clone(), image);
                        stages.known.insert(request.clone(), base);
                    }
                }
            }
        }
    }

    fn execution(&self, stages: &Stages<'_>, definition: &Definition, graph: Graph) -> Execution {
        Execution {
            engine: self.builder.engine().clone(),
            cache: self.builder.cache().clone(),
            client: self.client.clone(),
            reporter: self.reporter.clone(),
            options: stages.options.clone(),
            graph: Arc::new(graph),
            images: stages.images.clone(),
            ignored: Vec::new(),
            folder_key: String::new(),
            series: None,
            dockerfile: (definition.name.clone(), definition.text.clone()),
            is_cancelled: stages.is_cancelled.clone(),
            reported: Mutex::default(),
            snapshots: Mutex::default(),
        }
    }
}

/// The first twelve digits.
fn short(id: &str) -> &str {
    short_id(id.trim_start_matches("sha256:"))
}

fn target_of(file: &Dockerfile, name: &str) -> Result<usize, BuildError> {
    let count = file.stages.len();
    if name.is_empty() {
        return Ok(count.saturating_sub(1));
    }
    let found = file.find(name, count);
    found.ok_or_else(|| BuildError::Invalid(format!("target stage {name:?} could not be found")))
}
