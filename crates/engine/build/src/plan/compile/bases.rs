//! What stages begin with, and the images that must be known for that.

use std::collections::BTreeSet;
use std::sync::Arc;

use serde_json::Value;
use skep_dockerfile::{Instruction, LineRange, Stage};
use skep_objects::platform::Platform;

use super::{BaseImage, Compiler, ImageRequest, PlanError};
use crate::BuildError;
use crate::plan::references::references_of;
use crate::plan::sources::Source;

impl Compiler<'_> {
    /// Images that these stages name and of which nothing is known.
    pub(super) fn missing_images(
        &self,
        stages: &BTreeSet<usize>,
    ) -> Result<Vec<ImageRequest>, PlanError> {
        let mut missing = BTreeSet::new();
        for number in stages {
            let stage = &self.file.stages[*number];
            let (base, platform) = self.base_of(stage, *number)?;
            let others = references_of(stage).into_iter();
            let others = others.map(|name| (self.source(&name, *number), self.target.clone()));
            for (source, platform) in others.chain([(base, platform)]) {
                if let Source::Image(name) = source {
                    missing.insert(ImageRequest {
                        name,
                        platform: platform.to_string(),
                    });
                }
            }
        }
        missing.retain(|request| !self.known.contains_key(request));
        Ok(missing.into_iter().collect())
    }

    /// What `FROM` names, and for what platform.
    pub(super) fn base_of(
        &self,
        stage: &Stage,
        number: usize,
    ) -> Result<(Source, Platform), PlanError> {
        let lines = stage.lines;
        let failed = |why: String| PlanError::Failed(lines, BuildError::Invalid(why));
        let expand = |text: &str| self.globals.expand(text, self.file.escape).map_err(failed);
        let platform = match expand(&stage.platform)?.text.as_str() {
            "" => self.target.clone(),
            text => Platform::parse(text).map_err(|why| failed(why.to_string()))?,
        };
        let base = expand(&stage.base)?.text;
        if base.is_empty() {
            let why = format!("base name ({}) should not be blank", stage.base);
            return Err(failed(why));
        }
        Ok((self.source_for(&base, number, &platform), platform))
    }

    /// The instructions that the base image adds to builds that are based on it (`ONBUILD`).
    pub(super) fn triggers(
        &self,
        source: &Source,
        platform: &Platform,
        lines: LineRange,
    ) -> Result<Vec<Instruction>, PlanError> {
        let config = match source {
            Source::Image(name) => self.image_named(name, platform)?.config.config.clone(),
            Source::Stage(other) => self.states[*other]
                .as_ref()
                .map(|state| state.config.clone()),
            _ => None,
        };
        let triggers = config
            .as_ref()
            .and_then(|config| config.get("OnBuild")?.as_array());
        let texts = triggers.into_iter().flatten().filter_map(Value::as_str);
        let parse = |text: &str| match Instruction::parse(text) {
            Ok(instruction) => Ok(Instruction {
                lines,
                ..instruction
            }),
            Err(error) => Err(PlanError::Failed(lines, BuildError::Invalid(error.cause))),
        };
        texts.map(parse).collect()
    }

    pub fn image_named(
        &self,
        name: &str,
        platform: &Platform,
    ) -> Result<Arc<BaseImage>, PlanError> {
        let request = ImageRequest {
            name: name.to_owned(),
            platform: platform.to_string(),
        };
        let known = self.known.get(&request).cloned();
        known.ok_or_else(|| PlanError::Missing(vec![request]))
    }
}
