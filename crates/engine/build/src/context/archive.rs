//! A context that comes as an archive, compressed or not. Input that is not an archive is treated as a Dockerfile.

use std::io::{Read, Write as _};
use std::path::Path;

use skep_image::archive::{apply_context, is_archive};
use tokio::io::AsyncRead;
use tokio_util::io::SyncIoBridge;

use super::{ContextFolder, new_folder};
use crate::BuildError;
use crate::exec::blocking;

/// By its first bytes a stream is known as an archive, or not.
const HEAD_BYTES: usize = 64 << 10;

fn invalid(error: impl std::fmt::Display) -> BuildError {
    BuildError::Invalid(format!("build context: {error}"))
}

/// Unpacks into a new folder in `uploads`.
pub(crate) async fn unpack_archive(
    stream: impl AsyncRead + Send + Unpin + 'static,
    uploads: &Path,
) -> Result<ContextFolder, BuildError> {
    let uploads = uploads.to_owned();
    let stream = SyncIoBridge::new(stream);
    blocking(move || unpack(stream, &uploads)).await
}

/// The same, for threads that may wait.
pub(super) fn unpack(stream: impl Read, uploads: &Path) -> Result<ContextFolder, BuildError> {
    let folder = new_folder(uploads)?;
    let mut stream = skep_image::compression::decompressed(stream).map_err(invalid)?;
    let mut head = Vec::with_capacity(HEAD_BYTES);
    let limit = u64::try_from(HEAD_BYTES).unwrap_or(u64::MAX);
    let read = stream.by_ref().take(limit).read_to_end(&mut head);
    read.map_err(invalid)?;
    if is_archive(head.as_slice()) {
        apply_context(folder.path(), head.as_slice().chain(stream)).map_err(invalid)?;
    } else if !head.is_empty() {
        let mut write = || {
            let mut file = std::fs::File::create(folder.path().join("Dockerfile"))?;
            file.write_all(&head)?;
            std::io::copy(&mut stream, &mut file)
        };
        write().map_err(invalid)?;
    }
    Ok(folder.into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn an_archive_is_unpacked_and_a_text_is_a_dockerfile() {
        let uploads = tempfile::tempdir().unwrap();
        let text = b"FROM scratch\n".as_slice();
        let first = unpack_archive(text, uploads.path()).await.unwrap();
        let read = |context: &ContextFolder, name| std::fs::read(context.root.join(name)).unwrap();
        assert_eq!(read(&first, "Dockerfile"), text);
        let mut tar = tar::Builder::new(Vec::new());
        let file = first.root.join("Dockerfile");
        tar.append_path_with_name(file, "a/x").unwrap();
        let tar = std::io::Cursor::new(tar.into_inner().unwrap());
        let second = unpack_archive(tar, uploads.path()).await.unwrap();
        assert_eq!(read(&second, "a/x"), text);
        let removed = first.root.clone();
        drop(first);
        assert!(!removed.exists());
    }
}
