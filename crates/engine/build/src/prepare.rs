//! What a build knows before its first step: the Dockerfile, the images that it begins with, and the plan.

use std::collections::BTreeMap;
use std::sync::Arc;

use futures::future::try_join_all;
use skep_dockerfile::lint::LintWarning;
use skep_objects::platform::Platform;

use crate::BuildError;
use crate::attestations::Scanner;
use crate::base_images::ImageFinder;
use crate::cache::Cache;
use crate::definition::Definition;
use crate::exec::HeldImage;
use crate::parsed_request::ParsedRequest;
use crate::plan::{
    BaseImage, BuildOptions, ImageRequest, KnownImages, NodeId, Plan, PlanError, compile,
    enabled_warnings,
};
use crate::request::Subrequest;

pub(crate) struct Prepared {
    pub definition: Definition,
    pub plan: Plan,
    /// Base images by id.
    pub images: BTreeMap<String, Arc<HeldImage>>,
    /// Warnings by the rules that are switched on.
    pub warnings: Vec<LintWarning>,
    /// What is known of base images, each with the platform that it was asked for.
    pub bases: Vec<(Platform, Arc<BaseImage>)>,
    /// Steps that scan the content of the images, in order; empty if no scan was requested.
    pub scans: Vec<NodeId>,
}

impl Prepared {
    pub async fn load(
        cache: &Cache,
        parsed: &ParsedRequest,
        finder: &ImageFinder<'_>,
    ) -> Result<Self, BuildError> {
        let options = &parsed.options;
        let definition = Definition::load(cache, finder.client, options, finder.reporter).await?;
        let needs_plan = parsed.subrequest.is_none_or(Subrequest::needs_plan);
        let (mut plan, known, mut images) = match needs_plan {
            true => plan(&definition, options, finder).await?,
            false => Default::default(),
        };
        let bases = known.into_iter().filter_map(|(request, base)| {
            let platform = Platform::parse(&request.platform).ok()?;
            Some((platform, base))
        });
        let mut bases: Vec<_> = bases.collect();
        let mut scans = Vec::new();
        if let (Some(scanner), None) = (&parsed.attestations.scanner, parsed.subrequest) {
            let request = ImageRequest {
                name: scanner.clone(),
                platform: Platform::host().to_string(),
            };
            let (image, held) = finder.find(&request).await?;
            images.insert(image.id.clone(), held);
            bases.push((Platform::host(), image.clone()));
            let scan = Scanner {
                name: scanner.clone(),
                image,
            };
            for built in &plan.images {
                let graph = &mut plan.graph;
                scans.push(scan.add(graph, built.node, &built.scans, &built.platform)?);
            }
        }
        let ignored = definition.ignored.as_deref().unwrap_or_default();
        Ok(Self {
            warnings: enabled_warnings(&definition.file, &plan, ignored),
            bases,
            scans,
            definition,
            plan,
            images,
        })
    }
}

/// Plans again until every image that the plan needs is known.
async fn plan(
    definition: &Definition,
    options: &BuildOptions,
    finder: &ImageFinder<'_>,
) -> Result<(Plan, KnownImages, BTreeMap<String, Arc<HeldImage>>), BuildError> {
    let (mut known, mut held) = (KnownImages::new(), BTreeMap::new());
    loop {
        match compile(&definition.file, options, &known) {
            Ok(plan) => return Ok((plan, known, held)),
            Err(PlanError::Failed(lines, error)) => {
                return Err(definition.locate_error(lines, error));
            }
            Err(PlanError::Missing(requests)) => {
                let found = try_join_all(requests.iter().map(|request| finder.find(request)));
                for (request, (base, image)) in requests.iter().zip(found.await?) {
                    held.insert(base.id.clone(), image);
                    known.insert(request.clone(), base);
                }
            }
        }
    }
}
