//! Byte-exact archives of layers that another engine unpacked, reassembled from the files and from the metadata that
//! the engine recorded while unpacking.
//!
//! The notes are those that dockerd keeps, packed by gzip, with a JSON value for each part of the archive:
//!
//! ```text
//! {"type":2,"payload":"..."}              headers and padding as they are, in base64
//! {"type":1,"name":"etc/passwd","size":9} here goes the content of a file; "name_raw" is in base64
//! ```

use std::ffi::OsString;
use std::fs::File;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::os::unix::ffi::OsStringExt;
use std::path::{Path, PathBuf};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use flate2::read::MultiGzDecoder;
use rustix::fs::{Mode, OFlags, ResolveFlags};
use serde::Deserialize;

use crate::sha256::Sha256;

/// Headers of one file, with all its extended attributes in base64, are not longer.
const MAX_LINE_BYTES: u64 = 64 << 20;

const CONTENT: u8 = 1;
const BYTES: u8 = 2;

#[derive(Deserialize)]
struct Part<'a> {
    #[serde(rename = "type")]
    kind: u8,
    #[serde(default)]
    name: Option<String>,
    #[serde(default)]
    name_raw: Option<String>,
    #[serde(default)]
    size: Option<u64>,
    /// Base64 needs no escapes, so that it is not copied.
    #[serde(default)]
    payload: Option<&'a str>,
}

impl Part<'_> {
    fn path(&self) -> io::Result<PathBuf> {
        let name = match (&self.name, &self.name_raw) {
            (Some(name), _) => name.as_bytes().to_vec(),
            (None, Some(raw)) => STANDARD.decode(raw.as_bytes()).map_err(io::Error::other)?,
            (None, None) => return Err(damaged("a file without a name")),
        };
        Ok(PathBuf::from(OsString::from_vec(name)))
    }
}

/// What another engine noted of a layer's archive.
#[derive(Debug, Clone)]
pub(super) struct Recipe(PathBuf);

impl Recipe {
    pub fn new(path: PathBuf) -> Self {
        Self(path)
    }

    pub fn archive_bytes(&self) -> io::Result<u64> {
        let mut bytes = 0_u64;
        self.each_part(|part| {
            let own = match part.kind {
                BYTES => decoded_bytes(part.payload.unwrap_or_default()),
                _ => part.size.unwrap_or(0),
            };
            let sum = bytes.checked_add(own);
            bytes = sum.ok_or_else(|| damaged("unterminated archive"))?;
            Ok(())
        })?;
        Ok(bytes)
    }

    /// Writes the archive of the files in `dir`. If it has another digest in the end, that is an error.
    pub fn write(&self, dir: &Path, diff_id: &str, mut to: impl Write) -> io::Result<()> {
        let dir = File::open(dir)?;
        let mut hash = Sha256::default();
        let mut buffer = vec![0; 128 << 10];
        let mut bytes = Vec::new();
        self.each_part(|part| {
            if part.kind == BYTES {
                let payload = part.payload.unwrap_or_default();
                bytes.clear();
                let decoded = STANDARD.decode_vec(payload, &mut bytes);
                decoded.map_err(io::Error::other)?;
                hash.update(&bytes);
                return to.write_all(&bytes);
            }
            let size = part.size.unwrap_or(0);
            if size == 0 {
                return Ok(());
            }
            let mut content = open_beneath(&dir, &part.path()?)?.take(size);
            let mut left = size;
            while left > 0 {
                let count = content.read(&mut buffer)?;
                if count == 0 {
                    return Err(damaged("a file became shorter"));
                }
                hash.update(&buffer[..count]);
                to.write_all(&buffer[..count])?;
                left -= count as u64;
            }
            Ok(())
        })?;
        to.flush()?;
        match diff_id == format!("sha256:{}", hex::encode(hash.finalize())) {
            true => Ok(()),
            false => Err(damaged("a file of the layer was changed")),
        }
    }

    fn each_part(&self, mut each: impl FnMut(Part<'_>) -> io::Result<()>) -> io::Result<()> {
        let packed = BufReader::new(File::open(&self.0)?);
        let mut lines = BufReader::with_capacity(64 << 10, MultiGzDecoder::new(packed));
        let mut line = Vec::new();
        loop {
            line.clear();
            let mut limited = lines.by_ref().take(MAX_LINE_BYTES);
            if limited.read_until(b'\n', &mut line)? == 0 {
                return Ok(());
            }
            let part: Part<'_> = serde_json::from_slice(&line)?;
            match part.kind {
                CONTENT | BYTES => each(part)?,
                _ => return Err(damaged("a part of an unknown kind")),
            }
        }
    }
}

/// How long text in base64 is once it is decoded.
fn decoded_bytes(text: &str) -> u64 {
    let padding = text.bytes().rev().take_while(|byte| *byte == b'=').count();
    (text.len() / 4 * 3).saturating_sub(padding) as u64
}

/// Links of the layer lead to files of the layer, whatever they say.
fn open_beneath(dir: &File, path: &Path) -> io::Result<File> {
    let flags = OFlags::RDONLY | OFlags::CLOEXEC | OFlags::NONBLOCK;
    let file = rustix::fs::openat2(dir, path, flags, Mode::empty(), ResolveFlags::IN_ROOT);
    let file = file.map_err(io::Error::from).map_err(|error| {
        io::Error::new(error.kind(), format!("open {}: {error}", path.display()))
    })?;
    Ok(file.into())
}

fn damaged(why: &'static str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, why)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// What dockerd would note of an archive, and the files.
    fn noted(dir: &Path, parts: &[(&str, &[u8])]) -> (Recipe, Vec<u8>) {
        let mut notes = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
        let mut archive = Vec::new();
        for (name, bytes) in parts {
            archive.extend_from_slice(bytes);
            let part = match name.is_empty() {
                true => serde_json::json!({"type": 2, "payload": STANDARD.encode(bytes)}),
                false => {
                    std::fs::write(dir.join(name), bytes).unwrap();
                    serde_json::json!({"type": 1, "name_raw": STANDARD.encode(name), "size": bytes.len(), "payload": "c3Vt"})
                }
            };
            writeln!(notes, "{part}").unwrap();
        }
        let path = dir.join("notes");
        std::fs::write(&path, notes.finish().unwrap()).unwrap();
        (Recipe(path), archive)
    }

    #[test]
    fn an_archive_comes_back_to_the_byte() {
        let dir = tempfile::tempdir().unwrap();
        let parts: [(&str, &[u8]); 5] = [
            ("", b"header"),
            ("a", b"content"),
            ("", b""),
            ("empty", b""),
            ("", &[0; 1024]),
        ];
        let (recipe, archive) = noted(dir.path(), &parts);
        let digest = crate::blobs::digest_of(&archive);
        let mut written = Vec::new();
        recipe.write(dir.path(), &digest, &mut written).unwrap();
        assert_eq!(written, archive);
        assert_eq!(recipe.archive_bytes().unwrap(), archive.len() as u64);

        std::fs::write(dir.path().join("a"), "Content").unwrap();
        let changed = recipe.write(dir.path(), &digest, io::sink());
        assert!(changed.unwrap_err().to_string().contains("changed"));
        std::fs::write(dir.path().join("a"), "short").unwrap();
        let shorter = recipe.write(dir.path(), &digest, io::sink());
        assert!(shorter.unwrap_err().to_string().contains("shorter"));
    }

    #[test]
    fn links_do_not_lead_out_of_the_layer() {
        let dir = tempfile::tempdir().unwrap();
        let (recipe, archive) = noted(dir.path(), &[("hosts", b"127.0.0.1")]);
        let file = dir.path().join("hosts");
        std::fs::remove_file(&file).unwrap();
        std::os::unix::fs::symlink("/etc/hosts", file).unwrap();
        let digest = crate::blobs::digest_of(&archive);
        assert!(recipe.write(dir.path(), &digest, io::sink()).is_err());
    }
}
