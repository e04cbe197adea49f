//! Checks the Dockerfile in a context that a client sent, and removes files that `.dockerignore` names.

use std::path::Path;

use skep_dockerfile::{Patterns, read_ignore_file};
use skep_image::layered_root::LayeredRoot;

use crate::BuildError;

/// Refuses a missing or empty Dockerfile.
pub(super) fn check_dockerfile(context: &Path, name: &str) -> Result<(), BuildError> {
    let root = LayeredRoot::new([context.to_owned()]);
    let found = root
        .lookup(name)
        .or_else(|| root.lookup(&name.to_lowercase()));
    let found = found.and_then(|path| std::fs::metadata(path).ok());
    match found.filter(std::fs::Metadata::is_file) {
        Some(meta) if meta.len() > 0 => Ok(()),
        Some(_) => {
            let why = format!("the Dockerfile ({name}) cannot be empty");
            Err(BuildError::Invalid(why))
        }
        None => {
            let why = format!("Cannot locate specified Dockerfile: {name}");
            Err(BuildError::Invalid(why))
        }
    }
}

/// Clients send the Dockerfile and `.dockerignore` even if these are ignored: then the build must not see them. Blocks.
pub(super) fn remove_ignored(context: &Path, dockerfile: &str) -> Result<(), BuildError> {
    let ignore = ".dockerignore";
    let root = LayeredRoot::new([context.to_owned()]);
    let Some(path) = root.lookup(ignore).filter(|path| path.is_file()) else {
        return Ok(());
    };
    let text = std::fs::read_to_string(&path).map_err(BuildError::io("read", path))?;
    let rules = Patterns::parse(&read_ignore_file(&text));
    let rules = rules.map_err(|error| BuildError::Invalid(error.to_string()))?;
    for name in [ignore, dockerfile.trim_start_matches("./")] {
        if rules.matches_path(name)
            && let Some(path) = root.lookup_no_follow(&format!("/{name}"))
        {
            std::fs::remove_file(&path).map_err(BuildError::io("remove", path))?;
        }
    }
    Ok(())
}
