//! Lists a folder of a container, without a program of the container: it may have none, and need not run.

use skep_objects::api::container::PathStat;

use super::archive::{absolute, described, missing};
use crate::container::files::Files;
use crate::error::{EngineError, Result};

impl Files {
    /// What is in the folder at `path`, by name.
    ///
    /// # Errors
    /// There is none.
    pub(crate) async fn list(&self, reference: &str, path: &str) -> Result<Vec<PathStat>> {
        let container = self.containers.find(reference)?;
        let (path, name) = (path.to_owned(), reference.to_owned());
        self.in_root(&container, move || entries(&path, &name))
            .await
            .map_err(|error| container.explain_error(reference, error))
    }
}

fn entries(path: &str, reference: &str) -> Result<Vec<PathStat>> {
    let folder = absolute(path);
    let mut found = Vec::new();
    for entry in std::fs::read_dir(&folder).map_err(|error| missing(error, path, reference))? {
        let entry = entry.map_err(EngineError::io("list", &folder))?;
        // Gone since it was listed.
        let Ok(meta) = entry.metadata() else { continue };
        let name = entry.file_name().to_string_lossy().into_owned();
        found.push(described(&entry.path(), &meta, &name)?);
    }
    found.sort_by(|a, b| a.name.cmp(&b.name));
    Ok(found)
}
