//! What a name in `FROM`, `--from` and `from=` stands for.

use skep_dockerfile::LineRange;
use skep_objects::platform::Platform;

use super::compile::{Compiler, PlanError};
use super::graph::{CopyStep, Node, NodeId, Operation, SourceFiles};

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Source {
    /// Nowhere.
    Scratch,
    /// A stage before this one.
    Stage(usize),
    /// An image, by its name.
    Image(String),
    /// A folder: the context, or a named one.
    Folder(String),
}

/// Begins the names of images that are results of other builds: no reference can begin so.
pub(crate) const INPUT: &str = "input://";
/// The name of the build context's folder at the client.
pub(super) const CONTEXT: &str = "context";

impl Compiler<'_> {
    /// What a name means in the stage with this number. A named context goes before all others.
    pub fn source(&self, name: &str, number: usize) -> Source {
        self.source_for(name, number, &self.target)
    }

    /// The same for a platform of its own.
    pub fn source_for(&self, name: &str, number: usize, platform: &Platform) -> Source {
        if name.is_empty() {
            return Source::Folder(CONTEXT.to_owned());
        }
        if let Some((known, value)) = self.options.context(name, platform) {
            if let Some(image) = value.strip_prefix("docker-image://") {
                return Source::Image(image.to_owned());
            }
            return match value.strip_prefix("input:") {
                Some(input) => Source::Image(format!("{INPUT}{input}")),
                None => Source::Folder(known.to_owned()),
            };
        }
        match self.file.find(name, number) {
            Some(stage) => Source::Stage(stage),
            None if name == "scratch" => Source::Scratch,
            None => Source::Image(name.to_owned()),
        }
    }

    /// The step that has the files of a source.
    pub fn node_of(&mut self, source: &Source) -> Result<NodeId, PlanError> {
        let (name, operation) = match source {
            Source::Scratch => return Ok(self.scratch()),
            Source::Stage(number) => return Ok(self.stage(*number)?.node),
            Source::Image(name) => {
                let platform = self.target.clone();
                let image = self.image_named(name, &platform)?;
                let name = format!("FROM {}", image.reference);
                (name, Operation::Image(image.id.clone()))
            }
            Source::Folder(folder) => {
                let name = match folder.as_str() {
                    CONTEXT => "[internal] load build context".to_owned(),
                    other => format!("[context {other}] load from client"),
                };
                (name, Operation::Folder(folder.clone()))
            }
        };
        Ok(self.graph.add(Node {
            name,
            operation,
            inputs: Vec::new(),
            lines: LineRange::default(),
            is_uncached: false,
        }))
    }

    /// The first layer of a stage that begins with a folder.
    pub fn files_as_layer(&mut self, source: &Source, scratch: NodeId, lines: LineRange) -> NodeId {
        // A folder always has its step.
        let folder = self.node_of(source).unwrap_or(scratch);
        let files = SourceFiles {
            input: 1,
            path: "/".to_owned(),
            ..SourceFiles::default()
        };
        let copy = CopyStep {
            sources: vec![files],
            target: "/".to_owned(),
            ..CopyStep::default()
        };
        self.graph.add(Node {
            name: "[internal] copy context".to_owned(),
            operation: Operation::Copy(Box::new(copy)),
            inputs: vec![scratch, folder],
            lines,
            is_uncached: false,
        })
    }
}
