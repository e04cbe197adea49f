//! What a scanner looks at besides the result: stages, and the context. A Dockerfile selects them by two arguments, which
//! its steps do not get.

use skep_objects::go_bool;

use super::compile::{Compiler, PlanError};
use super::graph::NodeId;
use super::names::stage_name;
use super::sources::{CONTEXT, Source};

const SCAN_STAGE: &str = "BUILDKIT_SBOM_SCAN_STAGE";
const SCAN_CONTEXT: &str = "BUILDKIT_SBOM_SCAN_CONTEXT";

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct ScanArguments {
    stage: String,
    context: String,
}

impl ScanArguments {
    /// Takes an argument if it is one of these.
    pub fn set(&mut self, name: &str, value: Option<&str>) -> bool {
        let own = match name {
            SCAN_STAGE => &mut self.stage,
            SCAN_CONTEXT => &mut self.context,
            _ => return false,
        };
        value.unwrap_or_default().clone_into(own);
        true
    }
}

/// `true`, or names of stages.
fn selects(value: &str, stage: &str) -> bool {
    go_bool::parse(value) == Some(true)
        || (!stage.is_empty() && value.split(',').any(|name| name.trim() == stage))
}

impl Compiler<'_> {
    /// The arguments before the first stage are the defaults of all stages.
    pub fn scan_arguments(&self) -> ScanArguments {
        let mut scan_arguments = ScanArguments::default();
        for name in [SCAN_STAGE, SCAN_CONTEXT] {
            scan_arguments.set(name, self.globals.get(name));
        }
        scan_arguments
    }

    /// What is scanned besides the target, each with its name.
    pub fn scans(&mut self, target: usize) -> Result<Vec<(String, NodeId)>, PlanError> {
        let mut scans = Vec::new();
        for (number, state) in self.states.iter().enumerate() {
            let name = stage_name(&self.file.stages, number);
            let Some(state) = state.as_ref().filter(|_| number != target) else {
                continue;
            };
            if selects(&state.scan_arguments.stage, &name) {
                scans.push((name, state.node));
            }
        }
        let own = self.states.get(target).and_then(Option::as_ref);
        let name = stage_name(&self.file.stages, target);
        if own.is_some_and(|state| selects(&state.scan_arguments.context, &name)) {
            let context = self.node_of(&Source::Folder(CONTEXT.to_owned()))?;
            scans.push((CONTEXT.to_owned(), context));
        }
        Ok(scans)
    }
}
