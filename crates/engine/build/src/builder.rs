//! [`Builder`]: one build from its request to its results.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use futures::future::{try_join, try_join_all};
use parking_lot::Mutex;
use skep_engine::Engine;
use skep_objects::reference::Reference;

use crate::BuildError;
use crate::attestations::Provenance;
use crate::base_images::ImageFinder;
use crate::cache::{Cache, CacheEntry, PruneOptions, Pruned};
use crate::client::BuildClient;
use crate::exec::{CancelOnDrop, Execution, blocking};
use crate::export::{Exporter, Target};
use crate::output::{BuildOutput, Inputs};
use crate::parsed_request::ParsedRequest;
use crate::plan::{BuildOptions, NodeId, PlannedImage};
use crate::prepare::Prepared;
use crate::progress::{ProgressEvent, ProgressSender};
use crate::remote_cache::CacheReader;
use crate::report::Reporter;
use crate::request::BuildRequest;
use crate::solve::Solver;
use crate::step_containers;
use crate::subrequests::{self, Answer};

/// Builds images on one host. Cheap to clone.
#[derive(Debug, Clone)]
pub struct Builder {
    engine: Engine,
    cache: Arc<Cache>,
}

/// The results of a build.
#[derive(Debug, Clone, Default)]
pub struct BuildResult {
    /// `containerimage.digest`, `containerimage.config.digest`, `containerimage.descriptor`, `image.name`: by
    /// BuildKit's names.
    pub attributes: BTreeMap<String, String>,
    /// An output for each platform.
    pub(crate) outputs: Vec<BuildOutput>,
    /// The answer, if something other than a build was asked.
    pub(crate) answer: Answer,
}

impl Builder {
    /// Opens the cache below `dir`, which is on the engine's file system, and removes what a killed build left.
    ///
    /// # Errors
    /// The directory cannot be used.
    pub async fn open(engine: Engine, dir: PathBuf) -> Result<Self, BuildError> {
        step_containers::remove_leftover(&engine, &dir.join("scratch")).await;
        let images = engine.images().clone();
        let cache = blocking(move || Cache::open(&dir, images)).await?;
        let cache = Arc::new(cache);
        Ok(Self { engine, cache })
    }

    /// Builds. Dropping the future ends every step and leaves nothing behind.
    ///
    /// # Errors
    /// With the lines of the Dockerfile that led to it, if there are any: [`BuildError::location`].
    pub async fn build(
        &self,
        request: BuildRequest,
        client: Arc<dyn BuildClient>,
        progress: ProgressSender,
    ) -> Result<BuildResult, BuildError> {
        let built = self.build_with_inputs(Inputs::new(), request, client, progress);
        let mut built = built.await?;
        // They would keep their files on the disk.
        built.outputs.clear();
        Ok(built)
    }

    /// The same with results of other builds, which contexts name as `input:NAME`.
    pub(crate) async fn build_with_inputs(
        &self,
        inputs: Inputs,
        request: BuildRequest,
        client: Arc<dyn BuildClient>,
        progress: ProgressSender,
    ) -> Result<BuildResult, BuildError> {
        let is_cancelled = Arc::new(AtomicBool::new(false));
        let _end = CancelOnDrop(is_cancelled.clone());
        let parsed = ParsedRequest::read(&request)?;
        let mut provenance = Provenance::new(&request.attributes);
        let reporter = Reporter::new(progress);
        reporter.notes(&parsed.notes);
        let finder = ImageFinder {
            engine: &self.engine,
            client: &*client,
            reporter: &reporter,
            pulls: parsed.options.pulls,
            pull_progress: None,
            inputs: &inputs,
        };
        let prepared = Prepared::load(&self.cache, &parsed, &finder).await;
        if let Some(request) = parsed.subrequest {
            let answer = subrequests::answer(request, prepared, &reporter)?;
            return Ok(BuildResult {
                answer,
                ..BuildResult::default()
            });
        }
        let prepared = prepared?;
        let reader = CacheReader {
            engine: &self.engine,
            cache: &self.cache,
            client: &client,
            reporter: &reporter,
        };
        for (location, remote) in &parsed.cache_imports {
            reader.read(location, remote).await;
        }
        let (images, scans) = (prepared.plan.images.clone(), prepared.scans.clone());
        provenance.bases.clone_from(&prepared.bases);
        provenance.outline.clone_from(&prepared.plan.outline);
        let names = request.exports.first();
        let names = names.and_then(|export| export.attributes.get("name"));
        let names = names.map_or("", String::as_str);
        let options = parsed.options.clone();
        let build = self.execution(prepared, options, (client, names), reporter, is_cancelled)?;
        let exporter = Exporter {
            build: &build,
            targets: self.solve(&build, images, &scans).await?,
            provenance,
            attestations: &parsed.attestations,
            has_inline_cache: parsed.has_inline_cache,
        };
        let result = export_all(&exporter, &parsed).await;
        drop(exporter);
        drop(build);
        let cache = self.cache.clone();
        let collects_garbage = self.engine.config().image_gc;
        // The result does not wait for it.
        skep_async::spawn_blocking(move || {
            if collects_garbage {
                cache.remove_superseded();
            }
            cache.tidy();
        });
        result
    }

    /// Reports the plan, and returns what executes it.
    fn execution(
        &self,
        prepared: Prepared,
        options: BuildOptions,
        (client, names): (Arc<dyn BuildClient>, &str),
        reporter: Reporter,
        is_cancelled: Arc<AtomicBool>,
    ) -> Result<Execution, BuildError> {
        let Prepared {
            definition, plan, ..
        } = prepared;
        let instructions = plan.instructions.into_iter();
        let instructions =
            instructions.map(|(text, node)| (text, node.map(|node| reporter.step_id(node))));
        reporter.send(ProgressEvent::Instructions(instructions.collect()));
        definition.report(&prepared.warnings, &reporter);
        definition
            .violation(&prepared.warnings)
            .map_or(Ok(()), Err)?;
        let ignore = reporter.internal(".dockerignore", "[internal] load .dockerignore");
        let ignored = ignore.finish(definition.ignored)?;
        let name = names.split(',').find_map(|it| Reference::parse(it).ok());
        // Without the tag, which may be another one for each build.
        let repository = name.map(|name| name.canonical_name());
        let folder_key = format!(
            "{}\0{}",
            client.shared_key(),
            repository.as_deref().unwrap_or_default()
        );
        let series = repository.map(|name| format!("{name} {} {:?}", options.file, options.target));
        Ok(Execution {
            engine: self.engine.clone(),
            cache: self.cache.clone(),
            folder_key,
            series,
            client,
            reporter,
            options: Arc::new(options),
            graph: Arc::new(plan.graph),
            images: prepared.images,
            ignored,
            dockerfile: (definition.name, definition.text),
            is_cancelled,
            reported: Mutex::default(),
            snapshots: Mutex::default(),
        })
    }

    async fn solve(
        &self,
        build: &Execution,
        images: Vec<PlannedImage>,
        scans: &[NodeId],
    ) -> Result<Vec<Target>, BuildError> {
        let solver = Solver::new(&build.graph, build)?;
        let trees = images.iter().map(|image| solver.tree(image.node));
        let scanned = scans.iter().map(|scan| solver.tree(*scan));
        let (trees, scanned) = try_join(try_join_all(trees), try_join_all(scanned)).await?;
        let mut scanned = scans.iter().copied().zip(scanned);
        let targets = images.into_iter().zip(trees);
        let targets = targets.map(|(image, tree)| Target {
            image,
            tree,
            scan: scanned.next(),
        });
        Ok(targets.collect())
    }

    pub(crate) fn engine(&self) -> &Engine {
        &self.engine
    }

    pub(crate) fn cache(&self) -> &Arc<Cache> {
        &self.cache
    }

    pub async fn cache_entries(&self) -> Vec<CacheEntry> {
        let cache = self.cache.clone();
        let entries = blocking(move || Ok(cache.entries())).await;
        entries.unwrap_or_default()
    }

    /// # Errors
    /// An unknown filter, or files that cannot be removed.
    pub async fn prune(&self, options: PruneOptions) -> Result<Pruned, BuildError> {
        let cache = self.cache.clone();
        blocking(move || cache.prune(&options)).await
    }
}

async fn export_all(
    exporter: &Exporter<'_>,
    parsed: &ParsedRequest,
) -> Result<BuildResult, BuildError> {
    let epoch = parsed.options.epoch;
    let built = exporter.targets.iter();
    let built = built.map(|target| BuildOutput::of(target, epoch));
    let mut result = BuildResult {
        outputs: built.collect::<Result<_, _>>()?,
        ..BuildResult::default()
    };
    for (number, output) in parsed.outputs.iter().enumerate() {
        let attributes = exporter.export(number, output).await?;
        result.attributes.extend(attributes);
    }
    for (location, remote) in &parsed.cache_exports {
        let attributes = exporter.export_cache(location, remote).await?;
        result.attributes.extend(attributes);
    }
    Ok(result)
}
