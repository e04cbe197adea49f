//! Sends a path that is too large for a secret as an image, which nodes fetch from each other like any other.

use std::fs::{self, File, Metadata};
use std::io::{self, Read, Seek as _, Write as _};
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use futures::TryStreamExt as _;
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};
use skep_client::{json_lines, streamed, url};
use skep_objects::COPIED_FILES_LABEL;
use skep_objects::copied_files::{
    FILES, FilesImage, LISTING, ListedFile, Listing, MAX_BYTES, MAX_FILES,
};
use time::format_description::well_known::Rfc3339;
use tokio_util::io::ReaderStream;

use super::specs::short_hash;
use crate::compose::Stack;
use crate::context::Context;
use crate::error::{CliError, io_text};
use crate::opts::pinned_build;

/// Nothing can listen on this port, so no request for the files leaves the swarm, or waits for DNS.
const REPOSITORIES: &str = "localhost:0/project-files";
/// Has the name of the stack.
const IMAGE_LABEL: &str = "com.docker.stack.project-files";
/// Layers have such names for deleted files.
const WHITEOUT_PREFIX: &str = ".wh.";

pub(in crate::cmd::stack) struct LargeFiles {
    /// Until the upload, its name has no digest.
    pub(super) image: FilesImage,
    stack: String,
    source: PathBuf,
    listing: Listing,
}

impl LargeFiles {
    pub(super) fn scan(
        stack: &str,
        source: &Path,
        is_ignored: &dyn Fn(&Path) -> bool,
    ) -> io::Result<Self> {
        // The limits are checked before any content is read.
        let (mut open, mut found, mut bytes) =
            (vec![(source.to_owned(), source.metadata()?)], Vec::new(), 0);
        while let Some((path, meta)) = open.pop() {
            check_name_and_type(&path, &meta)?;
            if meta.is_dir() {
                for entry in fs::read_dir(&path)? {
                    let entry = entry?;
                    open.push((entry.path(), entry.metadata()?));
                }
            } else {
                bytes += meta.len();
            }
            if bytes > MAX_BYTES || found.len() + open.len() > MAX_FILES {
                return Err(io::Error::other(format!(
                    "it exceeds 1 GiB or {MAX_FILES} files and directories"
                )));
            }
            found.push((path, meta));
        }
        let mut listing = Listing::new();
        for (path, meta) in found {
            let file = ListedFile {
                // Without the setuid and setgid bits.
                mode: meta.mode() & !0o6000,
                uid: meta.uid(),
                gid: meta.gid(),
                digest: digest_of(&path, &meta).map_err(|error| about(&path, &error))?,
                is_ignored: is_ignored(&path),
            };
            listing.insert(
                path.strip_prefix(source)
                    .map_err(io::Error::other)?
                    .to_owned(),
                file,
            );
        }
        let content = hex::encode(Sha256::digest(serde_json::to_vec(&listing)?));
        Ok(Self {
            image: FilesImage {
                name: format!("{REPOSITORIES}/{}:{content}", short_hash(stack)),
                content,
            },
            stack: stack.to_owned(),
            source: source.to_owned(),
            listing,
        })
    }

    /// Loads it into the manager, and gives the stack's specs its digest.
    pub(in crate::cmd::stack) async fn upload(
        &self,
        context: &Context,
        stack: &mut Stack,
    ) -> Result<(), CliError> {
        let (name, source) = (&self.image.name, self.source.display());
        context.report(&format!("Sending the files of {source}"));
        let failed = |why: String| CliError::new(format!("send {source}: {why}"));
        let archive = self.archive().map_err(|error| failed(io_text(&error)))?;
        let body = streamed(ReaderStream::with_capacity(
            tokio::fs::File::from_std(archive),
            1 << 18,
        ));
        let headers = [("content-type", "application/x-tar")];
        let loading = context.client.stream(
            http::Method::POST,
            "/images/load?quiet=1",
            &headers,
            Some(body),
        );
        let answers: Vec<Value> = json_lines(loading.await?).try_collect().await?;
        if let Some(error) = answers.iter().find_map(|answer| answer["error"].as_str()) {
            return Err(failed(error.to_owned()));
        }
        let pinned = pinned_build(context, name, "").await;
        let (pinned, _) = pinned
            .ok_or_else(|| failed("the manager cannot pass images on to other nodes".to_owned()))?;
        for spec in &mut stack.services {
            let labels = &mut spec["TaskTemplate"]["ContainerSpec"]["Labels"];
            if let Some(Value::String(label)) = labels.get_mut(COPIED_FILES_LABEL) {
                *label = label.replace(&json!(name).to_string(), &json!(pinned).to_string());
            }
        }
        Ok(())
    }

    /// As `docker save` writes it, in a file without a name.
    fn archive(&self) -> io::Result<File> {
        let mut layer = tempfile::tempfile()?;
        self.write_layer(&mut layer)?;
        let bytes = layer.stream_position()?;
        layer.rewind()?;
        let diff_id = format!("sha256:{}", hash(&mut layer)?);
        layer.rewind()?;
        let config = json!({
            "os": "linux",
            // Nothing runs in it, so any node can use it.
            "architecture": "amd64",
            "created": time::OffsetDateTime::now_utc().format(&Rfc3339).map_err(io::Error::other)?,
            "config": {"Labels": {IMAGE_LABEL: self.stack}},
            "rootfs": {"type": "layers", "diff_ids": [diff_id]},
        });
        let manifest = json!([{"Config": "config.json", "RepoTags": [self.image.name], "Layers": ["layer.tar"]}]);
        let mut archive = tar::Builder::new(tempfile::tempfile()?);
        for (name, json) in [("manifest.json", manifest), ("config.json", config)] {
            let text = json.to_string();
            archive.append_data(&mut header(0o600, text.len() as u64), name, text.as_bytes())?;
        }
        archive.append_data(&mut header(0o600, bytes), "layer.tar", layer)?;
        let mut file = archive.into_inner()?;
        file.rewind()?;
        Ok(file)
    }

    fn write_layer(&self, to: &mut File) -> io::Result<()> {
        let mut layer = tar::Builder::new(io::BufWriter::new(to));
        let listing = serde_json::to_vec(&self.listing)?;
        layer.append_data(&mut header(0o600, listing.len() as u64), LISTING, &*listing)?;
        for (below, file) in &self.listing {
            let [path, name] = [&self.source, Path::new(FILES)]
                .map(|base| PathBuf::from_iter(base.iter().chain(below)));
            let meta = if file.is_symlink() {
                path.symlink_metadata()?
            } else {
                path.metadata()?
            };
            let mut entry = header(file.mode & 0o1777, 0);
            entry.set_uid(file.uid.into());
            entry.set_gid(file.gid.into());
            // Web servers tell browsers by it that a file has changed.
            entry.set_mtime(meta.mtime().try_into().unwrap_or(0));
            if file.is_dir() {
                entry.set_entry_type(tar::EntryType::Directory);
                layer.append_data(&mut entry, name, io::empty())?;
            } else if file.is_symlink() {
                entry.set_entry_type(tar::EntryType::Symlink);
                layer.append_link(&mut entry, name, fs::read_link(&path)?)?;
            } else {
                entry.set_size(meta.len());
                let mut content = Hashing(File::open(&path)?.take(meta.len()), Sha256::new());
                layer.append_data(&mut entry, name, &mut content)?;
                if hex::encode(content.1.finalize()) != file.digest {
                    return Err(io::Error::other(format!(
                        "{} has changed while it was read",
                        path.display()
                    )));
                }
            }
        }
        layer.into_inner()?.flush()
    }
}

/// Whether a node still has the image. After a restore of the swarm, none may.
pub(super) async fn is_available(context: &Context, image: &str) -> bool {
    let path = format!("/distribution/{image}/json");
    context.client.get(&path).await.is_ok()
}

/// Prunes the stack's images of files on the manager, which leaves those that a release needs. A newer one than `min_age`
/// may belong to a deployment that is being prepared.
pub(in crate::cmd::stack) async fn remove_unused_images(
    context: &Context,
    stack: &str,
    min_age: &str,
) {
    let label = format!("{IMAGE_LABEL}={stack}");
    let filter = json!({"dangling": ["false"], "label": [label], "until": [min_age]}).to_string();
    // What is left goes with the next deployment, or with `image prune`.
    let _ = context
        .client
        .post_empty(&url("/images/prune", &[("filters", &filter)]))
        .await;
}

fn check_name_and_type(path: &Path, meta: &Metadata) -> io::Result<()> {
    let name = path.file_name().unwrap_or_default().to_str();
    let has_valid_name = name.is_some_and(|name| !name.starts_with(WHITEOUT_PREFIX));
    if has_valid_name && (meta.is_file() || meta.is_dir() || meta.is_symlink()) {
        return Ok(());
    }
    Err(io::Error::other(format!(
        "{} has an unsupported type or name",
        path.display()
    )))
}

fn about(path: &Path, error: &io::Error) -> io::Error {
    io::Error::other(format!("{}: {}", path.display(), io_text(error)))
}

pub(in crate::cmd::stack) fn digest_of(path: &Path, meta: &Metadata) -> io::Result<String> {
    if meta.is_dir() {
        Ok(String::new())
    } else if meta.is_symlink() {
        hash(fs::read_link(path)?.as_os_str().as_bytes())
    } else {
        hash(File::open(path)?)
    }
}

fn hash(content: impl Read) -> io::Result<String> {
    let mut hashing = Hashing(content, Sha256::new());
    io::copy(&mut hashing, &mut io::sink())?;
    Ok(hex::encode(hashing.1.finalize()))
}

/// Hashes what is read through it.
struct Hashing<R>(R, Sha256);

impl<R: Read> Read for Hashing<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.0.read(buffer)?;
        self.1.update(&buffer[..count]);
        Ok(count)
    }
}

fn header(mode: u32, bytes: u64) -> tar::Header {
    let mut header = tar::Header::new_gnu();
    header.set_entry_type(tar::EntryType::Regular);
    header.set_mode(mode);
    header.set_size(bytes);
    header.set_uid(0);
    header.set_gid(0);
    header.set_mtime(0);
    header
}
