//! Contexts that have their Dockerfile in them, and so are fetched before a build can begin: repositories and HTTP
//! downloads.

use std::path::Path;
use std::sync::Arc;

use skep_image::{Images, Progress};
use tokio_util::sync::CancellationToken;

use super::archive::unpack;
use super::{ContextFolder, new_folder};
use crate::client::BuildClient;
use crate::exec::{authorization, blocking, checkout};
use crate::plan::Repository;
use crate::report::Reporter;
use crate::request::BuildRequest;
use crate::{BuildError, ProgressSender};

/// The attribute by which `.git` of a repository stays.
pub(crate) const KEEP_GIT_DIR: &str = "build-arg:BUILDKIT_CONTEXT_KEEP_GIT_DIR";

/// Fetches the context that a request names by its address, into a folder in `uploads`, with the secrets and keys that
/// the client has for servers. The request then has a folder of the client's.
///
/// With a Dockerfile of the client's own this is left to the step that needs the context.
pub(crate) async fn fetch_context(
    client: Option<&Arc<dyn BuildClient>>,
    images: &Images,
    request: &mut BuildRequest,
    uploads: &Path,
    progress: &ProgressSender,
) -> Result<Option<ContextFolder>, BuildError> {
    if request.attributes.contains_key("dockerfilekey") {
        return Ok(None);
    }
    let Some(address) = request.attributes.remove("context") else {
        return Ok(None);
    };
    // By this name clients say where an input came from.
    let source = ("input:context".to_owned(), address.clone());
    request.attributes.extend([source]);
    let reporter = Reporter::new(progress.clone());
    let mut report = reporter.internal(
        "context",
        &format!("[internal] load remote build context {address}"),
    );
    let keeps_git_dir = request.attributes.get(KEEP_GIT_DIR);
    let repository = Repository::of_context(&address, keeps_git_dir.map(String::as_str));
    let fetched = match repository.map_err(BuildError::Invalid)? {
        Some(repository) => {
            let folder = new_folder(uploads)?;
            let root = checkout(folder.path(), &repository, client, &mut report).await;
            root.map(|root| ContextFolder {
                root,
                _folder: folder,
            })
        }
        None => download(client, images, &address, uploads).await,
    };
    report.finish(fetched).map(Some)
}

/// An archive, or a Dockerfile alone.
async fn download(
    client: Option<&Arc<dyn BuildClient>>,
    images: &Images,
    address: &str,
    uploads: &Path,
) -> Result<ContextFolder, BuildError> {
    if !address.starts_with("http://") && !address.starts_with("https://") {
        return Err(BuildError::NotSupported(format!("the context {address:?}")));
    }
    let authorization = match client {
        Some(client) => authorization(&**client, address).await,
        None => None,
    };
    let download = images.open_url_as(address, authorization.as_deref());
    let download = download.await?;
    let cancel = CancellationToken::new();
    let _cancel = cancel.clone().drop_guard();
    let stream = download.read(&Progress::none(), cancel);
    let uploads = uploads.to_owned();
    blocking(move || unpack(stream, &uploads)).await
}
