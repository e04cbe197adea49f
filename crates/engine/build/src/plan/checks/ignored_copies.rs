//! The check of files that are copied although `.dockerignore` excludes them.

use skep_dockerfile::Patterns;
use skep_dockerfile::lint::LintWarning;

use crate::plan::clean;
use crate::plan::graph::{Graph, Operation};
use crate::plan::sources::CONTEXT;

/// With exceptions among the patterns, part of a folder may come along: then there is no warning, as with BuildKit.
pub(super) fn ignored_copies(graph: &Graph, ignored: &[String]) -> Vec<LintWarning> {
    let mut found = Vec::new();
    let has_exceptions = ignored.iter().any(|pattern| pattern.starts_with('!'));
    let Some(ignore) = Patterns::parse(ignored).ok().filter(|_| !has_exceptions) else {
        return Vec::new();
    };
    let context = Operation::Folder(CONTEXT.to_owned());
    for node in &graph.nodes {
        let Operation::Copy(copy) = &node.operation else {
            continue;
        };
        let from = |input: usize| &graph.nodes[node.inputs[input]].operation;
        for source in copy
            .sources
            .iter()
            .filter(|source| *from(source.input) == context)
        {
            let path = clean(&source.path);
            let path = path.trim_start_matches('/');
            let all = ["*", "**", "**/*"];
            let is_ignored = match path {
                "" => ignored
                    .iter()
                    .any(|pattern| all.contains(&pattern.as_str())),
                path => ignore.matches_path(path),
            };
            if is_ignored && node.lines.is_some() {
                let word = match node.name.contains("] ADD ") {
                    true => "Add",
                    false => "Copy",
                };
                let path = if path.is_empty() { "." } else { path };
                let text =
                    format!("{word} source {path:?} is left out of the context by .dockerignore");
                found.push(LintWarning {
                    rule: "CopyIgnoredFile",
                    text,
                    lines: node.lines,
                });
            }
        }
    }
    found
}
