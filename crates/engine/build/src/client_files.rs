//! Single files of a client's folders that are read before the folders themselves: the Dockerfile and ignore files.

use std::path::Path;

use skep_dockerfile::{Patterns, decode, read_ignore_file};
use skep_image::layered_root::LayeredRoot;

use crate::BuildError;
use crate::cache::Cache;
use crate::client::{BuildClient, FolderRequest};

/// Brings files of a client's folder into a directory.
pub(crate) async fn fetch_files(
    client: &dyn BuildClient,
    folder: &str,
    paths: Vec<String>,
    into: &Path,
) -> Result<(), BuildError> {
    let request = FolderRequest {
        name: folder.to_owned(),
        include: paths.clone(),
        exclude: Vec::new(),
        follow: paths,
        ..FolderRequest::default()
    };
    let synced = client.sync_folder(&request, into).await;
    synced.map_err(BuildError::client(format!("failed to load {folder}")))
}

/// The text of a client's file. Links lead to other files of the client's only.
pub(crate) fn read_file(dir: &Path, name: &str) -> Result<Option<String>, BuildError> {
    let found = LayeredRoot::new([dir.to_owned()]).lookup(name);
    let Some(path) = found.filter(|path| path.is_file()) else {
        return Ok(None);
    };
    let bytes = std::fs::read(&path).map_err(BuildError::io("read", path))?;
    Ok(Some(decode(&bytes)))
}

/// What the `.dockerignore` of a folder of the client's says.
pub(crate) async fn ignore_patterns(
    cache: &Cache,
    client: &dyn BuildClient,
    folder: &str,
) -> Result<Vec<String>, BuildError> {
    let scratch = cache.scratch()?;
    let name = ".dockerignore";
    fetch_files(client, folder, vec![name.to_owned()], scratch.path()).await?;
    let text = read_file(scratch.path(), name)?;
    parse_ignore_file(&text.unwrap_or_default())
}

/// The patterns of a `.dockerignore`, if they are some.
pub(crate) fn parse_ignore_file(text: &str) -> Result<Vec<String>, BuildError> {
    let patterns = read_ignore_file(text);
    Patterns::parse(&patterns).map_err(|error| BuildError::Invalid(error.to_string()))?;
    Ok(patterns)
}
