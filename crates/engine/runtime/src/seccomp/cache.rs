//! Compiled filters in files: compiling costs more than starting a container, so it is done once for each set of
//! capabilities.
//!
//! ```text
//! +----------+------------------------------------+
//! | SKEPBPF1 | struct sock_filter, 8 bytes each … |
//! +----------+------------------------------------+
//! ```

use std::fs;
use std::hash::{Hash, Hasher};
use std::io::Write;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;

use skep_files::{Durability, FileError, NewFile};

use super::profile::Profile;
use super::{SeccompError, compile};
use crate::sys::privilege::Instruction;

const MAGIC: &[u8; 8] = b"SKEPBPF1";

/// The kernel's own limit.
const MAX_INSTRUCTIONS: usize = 4096;

/// Tells filters of this program from what another version of it has compiled.
pub(super) fn revision() -> u64 {
    static REVISION: OnceLock<u64> = OnceLock::new();
    *REVISION.get_or_init(|| {
        let mut hasher = std::hash::DefaultHasher::new();
        [
            include_str!("compile/mod.rs"),
            include_str!("docker_profile.rs"),
            include_str!("profile.rs"),
            include_str!("default_allow.txt"),
            include_str!("syscalls.txt"),
        ]
        .hash(&mut hasher);
        hasher.finish()
    })
}

pub(super) fn cached(
    dir: &Path,
    key: &impl Hash,
    profile: impl FnOnce() -> Result<Profile, SeccompError>,
) -> Result<PathBuf, SeccompError> {
    let mut hasher = std::hash::DefaultHasher::new();
    key.hash(&mut hasher);
    let path = dir.join(format!("seccomp-{:016x}.bpf", hasher.finish()));
    if path.exists() {
        return Ok(path);
    }
    let program = compile::compile(&profile()?);
    if program.len() > MAX_INSTRUCTIONS {
        return Err(SeccompError::Profile(format!(
            "too many instructions: {}",
            program.len()
        )));
    }
    fs::create_dir_all(dir).map_err(FileError::on("create", dir))?;
    // Two may compile the same at once.
    let written = NewFile::create_shared(&path, 0o666).and_then(|mut file| {
        file.write_all(&encode(&program))?;
        file.commit(Durability::Cached)
    });
    written.map_err(FileError::on("write", &path))?;
    Ok(path)
}

fn encode(program: &[Instruction]) -> Vec<u8> {
    let mut bytes = MAGIC.to_vec();
    for i in program {
        bytes.extend_from_slice(&i.code.to_ne_bytes());
        bytes.extend_from_slice(&[i.jt, i.jf]);
        bytes.extend_from_slice(&i.k.to_ne_bytes());
    }
    bytes
}

pub(super) fn decode(bytes: &[u8]) -> Option<Vec<Instruction>> {
    let (chunks, rest) = bytes.strip_prefix(MAGIC)?.as_chunks::<8>();
    if !rest.is_empty() || chunks.is_empty() || chunks.len() > MAX_INSTRUCTIONS {
        return None;
    }
    let instruction = |c: &[u8; 8]| Instruction {
        code: u16::from_ne_bytes([c[0], c[1]]),
        jt: c[2],
        jf: c[3],
        k: u32::from_ne_bytes([c[4], c[5], c[6], c[7]]),
    };
    Some(chunks.iter().map(instruction).collect())
}
