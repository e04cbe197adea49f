//! Finds the program to install on a server: a named file, this program, or a download from its release.

use std::io::Read as _;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use tempfile::TempDir;

use super::server::Server;
use crate::caller::env;
use crate::error::{CliError, io_text};
use crate::program;

const DOWNLOAD: &str = include_str!("../../../../../../packaging/files/download.sh");
const DOWNLOAD_TIMEOUT: Duration = Duration::from_secs(30 * 60);

pub(super) struct ServerProgram {
    pub path: PathBuf,
    /// As `uname -m` prints it.
    machine: &'static str,
    _download: Option<TempDir>,
}

impl ServerProgram {
    pub fn open(path: &Path) -> Result<Self, CliError> {
        Ok(Self {
            path: path.to_owned(),
            machine: machine_of(path)?,
            _download: None,
        })
    }

    /// `named` is the file of `--program`, and `machine` is the server's architecture.
    pub async fn for_server(
        server: &Server,
        machine: &str,
        named: Option<Self>,
    ) -> Result<Self, CliError> {
        let found = match named {
            Some(named) => named,
            None if program::has_daemon() && machine == std::env::consts::ARCH => {
                Self::open(&std::env::current_exe()?)?
            }
            None => Self::download(server, machine).await?,
        };
        match found.machine == machine {
            true => Ok(found),
            false => Err(server.error(&format!(
                "it is {machine}, and {} is for {}",
                found.path.display(),
                found.machine
            ))),
        }
    }

    async fn download(server: &Server, machine: &str) -> Result<Self, CliError> {
        // The server's answer becomes a part of a file name.
        if !["x86_64", "aarch64"].contains(&machine) {
            return Err(server.error(&format!("skep does not run on {machine:?}")));
        }
        // `cargo xtask release` sets them for the build. A mirror can replace only the address.
        let url = env("SKEP_RELEASE_URL").or(option_env!("SKEP_RELEASE_URL").map(str::to_owned));
        let key = option_env!("SKEP_RELEASE_KEY").map(str::to_owned);
        let key = key.or_else(|| env("SKEP_RELEASE_KEY"));
        let Some((url, key)) = url.zip(key) else {
            return Err(server.error(&format!(
                "this program does not run there, and is not from a release. Name a skep for Linux on {machine} with --program, \
                 or install its package there first"
            )));
        };
        let name = format!("skep-{}-linux-{machine}", env!("CARGO_PKG_VERSION"));
        server.report(&format!("downloading {name} from {url}"));
        let folder = tempfile::tempdir()?;
        let mut shell = tokio::process::Command::new("sh");
        shell
            .args(["-euc", &format!("{DOWNLOAD}download \"$@\""), "sh"])
            .args([&url, &key, &name])
            .current_dir(&folder)
            .stdin(Stdio::null())
            .kill_on_drop(true);
        let output = tokio::time::timeout(DOWNLOAD_TIMEOUT, shell.output())
            .await
            .map_err(|_| server.error("the download timed out"))??;
        if !output.status.success() {
            return Err(server.error(String::from_utf8_lossy(&output.stderr).trim()));
        }
        let path = folder.path().join(name);
        Ok(Self {
            machine: machine_of(&path)?,
            path,
            _download: Some(folder),
        })
    }
}

/// The architecture of an ELF file, as `uname -m` prints it.
fn machine_of(program: &Path) -> Result<&'static str, CliError> {
    let mut header = Vec::new();
    let read = std::fs::File::open(program).and_then(|it| it.take(20).read_to_end(&mut header));
    read.map_err(|error| {
        CliError::new(format!("open {}: {}", program.display(), io_text(&error)))
    })?;
    match header[..] {
        [0x7f, b'E', b'L', b'F', .., 62, 0] => Ok("x86_64"),
        [0x7f, b'E', b'L', b'F', .., 183, 0] => Ok("aarch64"),
        _ => Err(CliError::new(format!(
            "{} is not a program for x86_64 or aarch64",
            program.display()
        ))),
    }
}
