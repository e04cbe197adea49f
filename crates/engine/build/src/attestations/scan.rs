//! Generates an SBOM: a scanner, itself an image, inspects the files and reports what they contain. The protocol
//! is that of BuildKit's page "SBOM scanning protocol".

use std::fs::File;
use std::io::Read as _;
use std::path::Path;
use std::sync::Arc;

use serde_json::Value;
use skep_dockerfile::LineRange;
use skep_objects::platform::Platform;

use crate::BuildError;
use crate::exec::Tree;
use crate::plan::{BaseImage, Graph, MountStep, Node, NodeId, Operation, RunStep};

/// Where a scanner finds the files of the result.
const SOURCE_DIR: &str = "/run/src/core/sbom";
/// Where it finds those of stages and of the context, if they are wanted.
const EXTRAS_DIR: &str = "/run/src/extras";
const RESULTS_DIR: &str = "/run/out";
/// Results are read into memory.
const MAX_RESULT_BYTES: u64 = 256 << 20;
/// The type of its results, by in-toto's name.
const SPDX_TYPE: &str = "https://spdx.dev/Document";

pub(crate) struct Scanner {
    /// As the user wrote it.
    pub name: String,
    pub image: Arc<BaseImage>,
}

impl Scanner {
    /// Adds the steps that scan the files of a step to a graph; gives the last of them.
    ///
    /// # Errors
    /// The image has no program.
    pub fn add(
        &self,
        graph: &mut Graph,
        target: NodeId,
        extras: &[(String, NodeId)],
        platform: &Platform,
    ) -> Result<NodeId, BuildError> {
        let config = self.image.config.config.clone().unwrap_or_default();
        let texts = |key: &str| -> Vec<String> {
            let list = config.get(key).and_then(Value::as_array);
            let texts = list.into_iter().flatten().filter_map(Value::as_str);
            texts.map(str::to_owned).collect()
        };
        let text = |key: &str| config.get(key).and_then(Value::as_str).unwrap_or_default();
        let args = [texts("Entrypoint"), texts("Cmd")].concat();
        if args.is_empty() {
            return Err(BuildError::Invalid(format!(
                "scanner {} does not have cmd",
                self.name
            )));
        }
        let mut env = texts("Env");
        env.push(format!("BUILDKIT_SCAN_DESTINATION={RESULTS_DIR}"));
        env.push(format!("BUILDKIT_SCAN_SOURCE={SOURCE_DIR}"));
        if !extras.is_empty() {
            env.push(format!("BUILDKIT_SCAN_SOURCE_EXTRAS={EXTRAS_DIR}"));
        }
        let mut step = |name: String, operation: Operation, inputs: Vec<NodeId>| {
            graph.add(Node {
                name,
                operation,
                inputs,
                lines: LineRange::default(),
                is_uncached: false,
            })
        };
        let image = Operation::Image(self.image.id.clone());
        let image = step(
            format!("[sbom] FROM {}", self.image.reference),
            image,
            Vec::new(),
        );
        let results = Operation::Directory {
            path: RESULTS_DIR.to_owned(),
            user: String::new(),
        };
        let results = step(
            "[sbom] create the output directory".to_owned(),
            results,
            vec![image],
        );
        let mount = |path: String, input: usize| {
            let bind = MountStep::Bind {
                input,
                source: "/".to_owned(),
                is_writable: false,
            };
            (path, bind)
        };
        let mut inputs = vec![results, target];
        let mut mounts = vec![mount(SOURCE_DIR.to_owned(), 1)];
        for (name, node) in extras {
            inputs.push(*node);
            mounts.push(mount(format!("{EXTRAS_DIR}/sbom-{name}"), inputs.len() - 1));
        }
        mounts.push(("/tmp".to_owned(), MountStep::Tmpfs { max_bytes: 0 }));
        let run = RunStep {
            args,
            env,
            working_dir: match text("WorkingDir") {
                "" => "/".to_owned(),
                dir => dir.to_owned(),
            },
            user: text("User").to_owned(),
            network: "default",
            is_insecure: false,
            mounts,
        };
        let name = format!(
            "[{platform}] generating sbom using {}",
            self.image.reference
        );
        Ok(step(name, Operation::Run(Box::new(run)), inputs))
    }
}

/// The results of a scanner, each with its type and the name of its file. Blocks.
pub(crate) fn scan_results(tree: &Tree) -> Result<Vec<(String, String, Value)>, BuildError> {
    let Some(written) = tree.top_snapshot() else {
        return Ok(Vec::new());
    };
    let dir = written.diff().join(RESULTS_DIR.trim_start_matches('/'));
    let mut names = Vec::new();
    for entry in std::fs::read_dir(&dir).into_iter().flatten().flatten() {
        // Links may lead anywhere on this host.
        if entry.file_type().is_ok_and(|kind| kind.is_file()) {
            names.push(entry.file_name());
        }
    }
    // Readers take the first for that of the result.
    names.sort_by_key(|name| (name != "sbom.spdx.json", name.clone()));
    let read = |name| read(&dir.join(name));
    names.iter().map(read).collect()
}

fn read(path: &Path) -> Result<(String, String, Value), BuildError> {
    let name = path
        .file_name()
        .unwrap_or_default()
        .to_string_lossy()
        .into_owned();
    let mut text = Vec::new();
    let file = File::open(path).map_err(BuildError::io("open", path))?;
    let read = file.take(MAX_RESULT_BYTES + 1).read_to_end(&mut text);
    read.map_err(BuildError::io("read", path))?;
    if text.len() as u64 > MAX_RESULT_BYTES {
        let why = format!("result {name} of the scanner has more than {MAX_RESULT_BYTES} bytes");
        return Err(BuildError::Invalid(why));
    }
    let found: Value = serde_json::from_slice(&text)
        .map_err(|error| BuildError::Invalid(format!("result {name} of the scanner: {error}")))?;
    // Scanners write either complete statements or only predicates.
    let (kind, predicate) = match (found["predicateType"].as_str(), &found["predicate"]) {
        (Some(kind), predicate) if !predicate.is_null() => (kind.to_owned(), predicate.clone()),
        _ => (SPDX_TYPE.to_owned(), found),
    };
    if kind != SPDX_TYPE {
        let why = format!("bundle entry {kind} does not match required predicate type {SPDX_TYPE}");
        return Err(BuildError::Invalid(why));
    }
    Ok((kind, name, predicate))
}
