//! Fetches remote sources: files, archives, repositories.

use std::io::Read;
use std::path::Path;
use std::time::UNIX_EPOCH;

use sha2::{Digest, Sha256};
use skep_image::Progress;
use skep_image::archive::{apply_tree, is_archive};
use skep_image::compression::decompressed;
use tokio_util::sync::CancellationToken;

use super::{Execution, Tree, blocking, checkout};
use crate::BuildError;
use crate::client::BuildClient;
use crate::plan::{KEEP_GIT_DIR, Repository};
use crate::report::StepReport;

impl Execution {
    /// Fetches one file, which gets this name.
    pub(super) async fn download(
        &self,
        (address, name): (&str, &str),
        checksum: &str,
        report: &StepReport,
    ) -> Result<Tree, BuildError> {
        let scratch = self.cache.scratch()?;
        let file = scratch.path().join(name);
        let digest = fetch(self, address, &file).await?;
        if !checksum.is_empty() && digest != checksum {
            let why = format!("digest mismatch {digest}: {checksum}");
            return Err(BuildError::Invalid(why));
        }
        report.part(&format!("downloaded {name}"));
        Ok(Tree::of_folder(scratch.path().to_owned(), scratch))
    }

    /// Fetches the files of a repository.
    pub(super) async fn clone_repository(
        &self,
        repository: &Repository,
        report: &mut StepReport,
    ) -> Result<Tree, BuildError> {
        let scratch = self.cache.scratch()?;
        let root = checkout(scratch.path(), repository, Some(&self.client), report).await?;
        Ok(Tree::of_folder(root, scratch))
    }
}

/// The files at an address: of a repository or of an archive.
pub(super) async fn unpack_address(build: &Execution, address: &str) -> Result<Tree, BuildError> {
    let keeps_git_dir = build.options.arguments.get(KEEP_GIT_DIR);
    let repository = Repository::of_context(address, keeps_git_dir.map(String::as_str));
    if let Some(repository) = repository.map_err(BuildError::Invalid)? {
        let mut report = build.reporter.internal(
            "repository",
            &format!("[internal] load git source {address}"),
        );
        let cloned = build.clone_repository(&repository, &mut report).await;
        return report.finish(cloned);
    }
    if !address.starts_with("http://") && !address.starts_with("https://") {
        return Err(BuildError::NotSupported(format!("the context {address:?}")));
    }
    let scratch = build.cache.scratch()?;
    let file = scratch.path().join("archive");
    fetch(build, address, &file).await?;
    let root = scratch.path().join("files");
    let into = root.clone();
    let unpack = move || {
        std::fs::create_dir(&into).map_err(BuildError::io("create", &into))?;
        unpack(&file, &into)
    };
    blocking(unpack).await?;
    Ok(Tree::of_folder(root, scratch))
}

/// Unpacks an archive, compressed or not.
pub(super) fn unpack(file: &Path, into: &Path) -> Result<(), BuildError> {
    let open = || std::fs::File::open(file).map_err(BuildError::io("open", file));
    if !is_archive(open()?) {
        return Err(BuildError::invalid("the context is not an archive"));
    }
    let stream = decompressed(open()?).map_err(BuildError::io("read", file))?;
    let unpacked = apply_tree(into, stream);
    unpacked.map_err(|error| BuildError::Invalid(format!("failed to unpack: {error}")))
}

/// The secret that the client has for a web server, by the names that BuildKit gives it.
pub(crate) async fn authorization(client: &dyn BuildClient, address: &str) -> Option<String> {
    let url = url::Url::parse(address).ok()?;
    let host = url.host_str()?;
    let names = [("TOKEN", "Bearer "), ("HEADER", "")];
    for (kind, begin) in names {
        if let Ok(Some(secret)) = client.secret(&format!("HTTP_AUTH_{kind}_{host}")).await {
            let secret = String::from_utf8_lossy(&secret);
            return Some(format!("{begin}{}", secret.trim()));
        }
    }
    None
}

/// Downloads to a file; returns its digest.
async fn fetch(build: &Execution, address: &str, file: &Path) -> Result<String, BuildError> {
    let authorization = authorization(&*build.client, address).await;
    let images = build.engine.images();
    let download = images.open_url_as(address, authorization.as_deref());
    let download = download.await?;
    // Without a modification time, a fixed one is used.
    let modified = download.last_modified().unwrap_or(UNIX_EPOCH);
    let cancel = CancellationToken::new();
    let _cancel = cancel.clone().drop_guard();
    let mut stream = download.read(&Progress::none(), cancel);
    let file = file.to_owned();
    let write = move || {
        let mut out = std::fs::File::create(&file).map_err(BuildError::io("create", &file))?;
        let mut hash = Sha256::new();
        let mut buffer = vec![0; 64 << 10];
        loop {
            let count = stream
                .read(&mut buffer)
                .map_err(BuildError::io("download", &file))?;
            if count == 0 {
                break;
            }
            hash.update(&buffer[..count]);
            std::io::Write::write_all(&mut out, &buffer[..count])
                .map_err(BuildError::io("write", &file))?;
        }
        // As BuildKit leaves downloads.
        let mode = std::os::unix::fs::PermissionsExt::from_mode(0o600);
        std::fs::set_permissions(&file, mode).map_err(BuildError::io("chmod", &file))?;
        out.set_modified(modified)
            .map_err(BuildError::io("set the time of", &file))?;
        Ok(format!("sha256:{}", hex::encode(hash.finalize())))
    };
    blocking(write).await
}
