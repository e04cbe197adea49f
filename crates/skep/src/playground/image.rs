//! The demo image: an empty file system with this program in it.

use std::path::Path;

use anyhow::{Context as _, Result, bail};
use flate2::Compression;
use flate2::write::GzEncoder;
use skep_lab::Host;

/// Name of the image on the first host.
pub(super) const NAME: &str = "skep-demo:latest";

/// Refuses a program that needs a loader and libraries: the image has none.
pub(super) fn check() -> Result<()> {
    let facts = std::fs::read("/proc/self/auxv").context("read /proc/self/auxv")?;
    if has_loader(&facts) {
        bail!(
            "this program is linked dynamically, so it cannot serve the page: no container has its \
             libraries. Build it with cargo in skep's repository, or by cargo install"
        );
    }
    Ok(())
}

/// Whether the kernel started a process by way of a loader: the entry `AT_BASE` (7) of what it told
/// the process, pairs of numbers, is the loader's address.
fn has_loader(facts: &[u8]) -> bool {
    const SIZE: usize = size_of::<usize>();
    let number = |bytes: &[u8]| usize::from_ne_bytes(bytes.try_into().unwrap_or_default());
    let (pairs, _) = facts.as_chunks::<{ 2 * SIZE }>();
    pairs
        .iter()
        .any(|pair| number(&pair[..SIZE]) == 7 && number(&pair[SIZE..]) != 0)
}

/// The image's file system, as `docker import` takes it. It is packed: otherwise the daemon does that before other
/// hosts can have the image, and one that was built for developers takes a minute.
pub(super) fn archive(program: &Path) -> Result<Vec<u8>> {
    let content = std::fs::read(program).with_context(|| format!("read {}", program.display()))?;
    let packed = GzEncoder::new(Vec::new(), Compression::fast());
    let mut tar = tar::Builder::new(packed);
    let mut header = tar::Header::new_gnu();
    header.set_mode(0o755);
    header.set_uid(0);
    header.set_gid(0);
    header.set_size(content.len() as u64);
    tar.append_data(&mut header, "skep", content.as_slice())?;
    Ok(tar.into_inner()?.finish()?)
}

/// Gives a host the image.
pub(super) fn import(host: &Host, archive: &[u8]) -> Result<()> {
    let path = "/images/create?fromSrc=-&repo=skep-demo&tag=latest&changes=CMD%20%5B%22%2Fskep%22%2C%22demo-web%22%5D";
    let answer = host.upload(path, archive)?;
    if answer.status != 200 || answer.text().contains("\"error\"") {
        bail!("import the demo image on {}: {}", host.name, answer.text());
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_program_with_libraries_is_distinguished_from_one_without() {
        // Programs of this repository are static; a shell is not.
        assert!(!has_loader(&std::fs::read("/proc/self/auxv").unwrap()));
        let shell = std::process::Command::new("cat")
            .arg("/proc/self/auxv")
            .output()
            .unwrap();
        assert!(has_loader(&shell.stdout));
    }
}
