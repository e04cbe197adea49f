//! Where the context and the Dockerfile are: folders here, standard input, or an address that the daemon
//! fetches from.

use std::collections::BTreeMap;
use std::io::{IsTerminal as _, Read as _, Write as _};
use std::path::{Path, PathBuf};

use sha2::{Digest as _, Sha256};
use skep_buildkit::names;
use tempfile::TempDir;

use crate::error::{CliError, io_text};
use crate::grammar::Matches;

/// How much of standard input is read to recognise an archive.
const HEAD_BYTES: usize = 512;
/// The name of the only upload.
const UPLOAD: &str = "stdin";
const SCHEMES: [&str; 6] = [
    "http://",
    "https://",
    "git://",
    "ssh://",
    "git@",
    "github.com/",
];
/// Names of the folders that every build has.
const CONTEXT: &str = "context";
const DOCKERFILE: &str = "dockerfile";

#[derive(Debug, Default)]
pub(super) struct BuildSource {
    /// Folders that the daemon can read, by name.
    pub folders: BTreeMap<String, PathBuf>,
    /// Attributes of the build that name them.
    pub attributes: BTreeMap<String, String>,
    /// The beginning of an archive on standard input, if that is the context.
    pub upload: Option<Vec<u8>>,
    /// The same for each build of a folder, so that the daemon transfers only changed files.
    pub shared_key: String,
    /// Holds a Dockerfile that came from standard input.
    _temporary: Option<TempDir>,
}

impl BuildSource {
    pub fn from_flags(matches: &Matches) -> Result<Self, CliError> {
        let (context, file) = (matches.arg(0), matches.text("file"));
        let mut source = Self::default();
        let mut dockerfile = None;
        if context == "-" {
            if file == "-" {
                let why = "invalid argument: can't use stdin for both build context and dockerfile";
                return Err(CliError::new(why));
            }
            let head = read_head()?;
            if is_archive(&head) {
                source.upload = Some(head);
                source.set_attribute(CONTEXT, &format!("{}{UPLOAD}", names::UPLOAD_URL));
            } else if file.is_empty() {
                dockerfile = Some(read_all(head)?);
            } else {
                let why =
                    "ambiguous Dockerfile source: both stdin and flag correspond to Dockerfiles";
                return Err(CliError::new(why));
            }
        } else if SCHEMES.iter().any(|scheme| context.starts_with(scheme)) {
            source.set_attribute(CONTEXT, context);
        } else {
            source.set_context_folder(context)?;
        }
        if file == "-" {
            dockerfile = Some(read_all(Vec::new())?);
        }
        match dockerfile {
            Some(text) => source.write_dockerfile(&text)?,
            None => source.set_dockerfile(context, file)?,
        }
        Ok(source)
    }

    fn set_attribute(&mut self, name: &str, value: &str) {
        self.attributes.insert(name.to_owned(), value.to_owned());
    }

    fn set_context_folder(&mut self, context: &str) -> Result<(), CliError> {
        let path = std::fs::canonicalize(context)
            .ok()
            .filter(|path| path.is_dir());
        let path = path.ok_or_else(|| {
            CliError::new(format!(
                "unable to prepare context: path {context:?} not found"
            ))
        })?;
        let digest = Sha256::digest(path.as_os_str().as_encoded_bytes());
        let digits = digest.iter().take(16).map(|byte| format!("{byte:02x}"));
        self.shared_key = digits.collect();
        self.folders.insert(CONTEXT.to_owned(), path);
        Ok(())
    }

    fn write_dockerfile(&mut self, text: &[u8]) -> Result<(), CliError> {
        let folder = tempfile::tempdir()?;
        std::fs::File::create(folder.path().join("Dockerfile"))?.write_all(text)?;
        let has_context = self.attributes.contains_key(CONTEXT);
        if !has_context && !self.folders.contains_key(CONTEXT) {
            let empty = folder.path().join("context");
            std::fs::create_dir(&empty)?;
            self.folders.insert(CONTEXT.to_owned(), empty);
        }
        self.folders
            .insert(DOCKERFILE.to_owned(), folder.path().to_owned());
        self.set_attribute("filename", "Dockerfile");
        self.set_attribute("dockerfilekey", DOCKERFILE);
        self._temporary = Some(folder);
        Ok(())
    }

    fn set_dockerfile(&mut self, context: &str, file: &str) -> Result<(), CliError> {
        let name = if file.is_empty() { "Dockerfile" } else { file };
        if !self.folders.contains_key(CONTEXT) {
            // The daemon finds the Dockerfile in the context that it fetches.
            self.set_attribute("filename", name);
            return Ok(());
        }
        let path = match file.is_empty() {
            true => Path::new(context).join(name),
            false => PathBuf::from(file),
        };
        let path = match path.exists() || !file.is_empty() {
            true => path,
            // Docker's clients accept this name too.
            false => Path::new(context).join("dockerfile"),
        };
        let folder = path
            .parent()
            .filter(|folder| !folder.as_os_str().is_empty());
        let folder = std::fs::canonicalize(folder.unwrap_or(Path::new(".")));
        let folder = folder.map_err(|error| {
            let (path, why) = (path.display(), io_text(&error));
            CliError::new(format!("unable to prepare context: {path}: {why}"))
        })?;
        let name = path
            .file_name()
            .unwrap_or_default()
            .to_string_lossy()
            .into_owned();
        let is_missing = !folder.join(&name).exists();
        self.set_attribute(
            "filename",
            if is_missing && file.is_empty() {
                "Dockerfile"
            } else {
                &name
            },
        );
        self.folders.insert(DOCKERFILE.to_owned(), folder);
        Ok(())
    }

    /// `--build-context name=value`.
    pub fn add_contexts(&mut self, given: &[String]) -> Result<(), CliError> {
        for text in given {
            let (name, value) = text.split_once('=').ok_or_else(|| {
                CliError::new(format!("invalid context value: {text}, expected key=value"))
            })?;
            let key = format!("context:{}", name.to_lowercase());
            let is_address = SCHEMES.iter().any(|scheme| value.starts_with(scheme));
            if value.starts_with("oci-layout://") {
                let why = format!("the context {value} is not supported: load the image first");
                return Err(CliError::new(why));
            }
            if is_address || value.starts_with("docker-image://") {
                self.set_attribute(&key, value);
                continue;
            }
            let path = std::fs::canonicalize(value)
                .ok()
                .filter(|path| path.is_dir());
            let path = path.ok_or_else(|| {
                CliError::new(format!(
                    "failed to get build context path {value}: no such directory"
                ))
            })?;
            self.set_attribute(&key, &format!("local:{name}"));
            self.folders.insert(name.to_owned(), path);
        }
        Ok(())
    }
}

fn read_head() -> Result<Vec<u8>, CliError> {
    let input = std::io::stdin();
    if input.is_terminal() {
        eprintln!("Reading the Dockerfile from the terminal. Press Ctrl-D to finish.");
    }
    let mut head = Vec::with_capacity(HEAD_BYTES);
    let limit = u64::try_from(HEAD_BYTES).unwrap_or(u64::MAX);
    input.lock().take(limit).read_to_end(&mut head)?;
    Ok(head)
}

fn read_all(mut text: Vec<u8>) -> Result<Vec<u8>, CliError> {
    std::io::stdin().lock().read_to_end(&mut text)?;
    Ok(text)
}

fn is_archive(head: &[u8]) -> bool {
    const COMPRESSED: [&[u8]; 4] = [b"\x1f\x8b", b"BZh", b"\xfd7zXZ", b"\x28\xb5\x2f\xfd"];
    COMPRESSED.iter().any(|mark| head.starts_with(mark))
        || head
            .get(257..)
            .is_some_and(|rest| rest.starts_with(b"ustar"))
        || head.len() == HEAD_BYTES && head.contains(&0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn archives_are_distinguished_from_dockerfiles() {
        let mut tar = vec![0; HEAD_BYTES];
        tar[..4].copy_from_slice(b"file");
        assert!(is_archive(&tar));
        assert!(is_archive(b"\x1f\x8b\x08"));
        assert!(!is_archive(b"FROM scratch\n"));
        assert!(!is_archive(b""));
    }
}
