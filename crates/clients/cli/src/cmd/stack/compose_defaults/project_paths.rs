//! Which bind mounts belong to the project, and whether its data is where it was.

use std::path::Path;

use serde_json::Value;

use super::project_files::is_text_file;
use super::{current, is_enabled};
use crate::cmd::objects::text;
use crate::cmd::stack::data_labels::mounts;
use crate::compose::Stack;
use crate::error::CliError;

/// Adds the configuration that the file names by an absolute path within the project, as with `${PWD}/app.conf`.
pub(super) fn add_absolute(stack: &mut Stack) {
    let Some(dir) = stack
        .project_dir
        .as_deref()
        .filter(|it| it.parent().is_some())
    else {
        return;
    };
    for mount in stack
        .services
        .iter()
        .filter(|it| is_enabled(it))
        .flat_map(mounts)
    {
        let source = text(mount, "/Source");
        let path = Path::new(source);
        if path.starts_with(dir)
            && path != dir
            && (is_text_file(path) || mount["ReadOnly"] == true && path.is_dir())
        {
            stack.project_paths.insert(source.to_owned());
        }
    }
}

/// From another checkout, `./data` is another directory on the node, and an empty one.
pub(super) fn refuse_moved(stack: &Stack, running: &[Value]) -> Result<(), CliError> {
    for spec in &stack.services {
        let Some(old) = current(spec, running).filter(|it| is_enabled(it)) else {
            continue;
        };
        for mount in mounts(spec).filter(|it| it["ReadOnly"] != true) {
            let source = text(mount, "/Source");
            let before =
                mounts(old).find(|it| it["Type"] == "bind" && it["Target"] == mount["Target"]);
            if let Some(before) = before
                .map(|it| text(it, "/Source"))
                .filter(|it| *it != source)
                && stack.project_paths.contains(source)
                && !is_text_file(Path::new(source))
            {
                return Err(CliError::new(format!(
                    "service {0} has its data in {before}, and would now mount {source}. Deploy from the earlier \
                     directory, or mount {before} by that path. If you have moved the data, first run: skep service rm {0}",
                    text(spec, "/Name")
                )));
            }
        }
    }
    Ok(())
}
