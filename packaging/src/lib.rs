//! Packages of the program: a `.deb`, an `.rpm` and a `.tar.gz`, written without the distributions' tools.
//!
//! - [`program`]: the program that is packed; it tells its own man pages and completions.
//! - [`content`]: which files lie where, the same for all kinds of packages.
//! - [`about`]: names, versions, and what each package stands in for.
//! - [`debian`], [`redhat`], [`archive`]: one kind of package each.
//! - [`release`]: the install script, the licences and the signature of a release.
//!
//! `files/` has what is packed as it is, and the scripts that run on the server.

pub mod about;
pub mod archive;
pub mod content;
pub mod debian;
mod manual;
mod notices;
pub mod program;
pub mod redhat;
pub mod release;
mod scripts;

use std::path::{Path, PathBuf};

use anyhow::{Context, Result};

use about::About;
use content::Family;
use program::Program;

#[derive(Debug, Clone)]
pub struct Order {
    /// The program in the packages.
    pub program: PathBuf,
    pub folder: PathBuf,
    pub version: Option<String>,
    /// The compression level, from 1 to 9.
    pub level: u32,
}

/// Writes all packages. Returns their paths.
pub fn write(order: &Order) -> Result<Vec<PathBuf>> {
    let program = Program::open(&order.program)?;
    let version = order.version.as_deref().unwrap_or(about::VERSION);
    let [skep, docker] = [About::skep(version), About::docker(version)];
    let folder = &order.folder;
    std::fs::create_dir_all(folder).with_context(|| folder.display().to_string())?;
    let target = format!("{}-unknown-linux-gnu", program.machine.name());
    let notices = gzip(notices::collect(&[&target])?.as_bytes(), 9)?;
    let items = |family| content::skep(&program, &notices, family);
    let names = |family| content::docker(&program, family);
    let (machine, level) = (program.machine, order.level);
    // Each package compresses the program, so they are written in parallel.
    std::thread::scope(|scope| {
        let debian = scope.spawn(|| {
            let skep = debian::write(&skep, machine, &items(Family::Debian)?, level, folder)?;
            let docker = debian::write(&docker, machine, &names(Family::Debian)?, level, folder)?;
            anyhow::Ok(vec![skep, docker])
        });
        let redhat = scope.spawn(|| {
            let skep = redhat::write(&skep, machine, items(Family::RedHat)?, level, folder)?;
            let docker = redhat::write(&docker, machine, names(Family::RedHat)?, level, folder)?;
            anyhow::Ok(vec![skep, docker])
        });
        let (items, names) = (items(Family::Other)?, names(Family::Other)?);
        let archive = archive::write(version, machine, &items, &names, level, folder)?;
        let mut written = vec![archive];
        for thread in [debian, redhat] {
            written.extend(thread.join().expect("it does not panic")?);
        }
        written.sort();
        Ok(written)
    })
}

/// The folder of this crate. If the sources were moved after the build, it is found from their
/// root.
fn source() -> &'static Path {
    let built = Path::new(env!("CARGO_MANIFEST_DIR"));
    if built.exists() {
        built
    } else {
        Path::new("packaging")
    }
}

/// The folder with the scripts and the files that are packed unchanged.
fn files() -> PathBuf {
    source().join("files")
}

/// Reads a file of `files/`.
fn file(name: &str) -> Result<Vec<u8>> {
    let path = files().join(name);
    std::fs::read(&path).with_context(|| path.display().to_string())
}

/// Compresses a text without name and time, as packages require it.
fn gzip(bytes: &[u8], level: u32) -> Result<Vec<u8>> {
    use std::io::Write;
    let mut writer = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::new(level));
    writer.write_all(bytes)?;
    Ok(writer.finish()?)
}
