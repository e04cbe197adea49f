//! The files of a release beside its packages: the install script, the licences, and the signed checksums.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use anyhow::{Context as _, Result, ensure};
use sha2::{Digest as _, Sha256};

use crate::about::VERSION;
use crate::scripts::script;
use crate::{file, notices};

const CHECKSUMS: &str = "SHA256SUMS";
/// Keeps a signature that the key has made for another purpose from counting. `download.sh` has it too.
const NAMESPACE: &str = "skep-release";
const TARGETS: [&str; 3] = [
    "x86_64-unknown-linux-gnu",
    "aarch64-unknown-linux-gnu",
    "aarch64-apple-darwin",
];

#[derive(Debug)]
pub struct Release {
    pub folder: PathBuf,
    /// Where the folder's files will be served.
    pub url: String,
    /// The publisher's SSH key. With the public one, a `.pub` file, the checksums are not signed.
    pub key: PathBuf,
}

impl Release {
    /// Writes the files that need no program.
    pub fn begin(&self) -> Result<()> {
        self.write_installer()?;
        self.write("LICENSE", &file("../../LICENSE")?)?;
        self.write(
            "THIRD-PARTY-LICENSES",
            notices::collect(&TARGETS)?.as_bytes(),
        )
    }

    /// Writes the checksums of all files in the folder, and their signature.
    pub fn sign(&self) -> Result<()> {
        let mut lines = Vec::new();
        for entry in fs::read_dir(&self.folder)? {
            let path = entry?.path();
            let name = path.file_name().unwrap_or_default().display().to_string();
            if !name.starts_with(CHECKSUMS) {
                let content = fs::read(&path).with_context(|| format!("read {name}"))?;
                lines.push(format!(
                    "{}  {name}\n",
                    hex::encode(Sha256::digest(content))
                ));
            }
        }
        lines.sort_by(|a, b| a[64..].cmp(&b[64..]));
        self.write(CHECKSUMS, lines.concat().as_bytes())?;
        if self.has_public_key() {
            eprintln!(
                "NOT SIGNED: run `ssh-keygen -Y sign -n {NAMESPACE} -f PRIVATE_KEY {CHECKSUMS}`"
            );
            return Ok(());
        }
        let input = fs::File::open(self.folder.join(CHECKSUMS))?;
        let signature = ssh_keygen(&["-Y", "sign", "-n", NAMESPACE], &self.key, input.into())?;
        self.write(&format!("{CHECKSUMS}.sig"), signature.as_bytes())
    }

    fn write_installer(&self) -> Result<()> {
        let url = &self.url;
        let is_plain = |it: char| it.is_ascii_alphanumeric() || "-._~:/@%+=[]".contains(it);
        ensure!(
            (url.starts_with("https://") || url.starts_with("http://"))
                && url.chars().all(is_plain),
            "invalid address {url:?}: must be the HTTP or HTTPS address of a folder"
        );
        let public_key = match self.has_public_key() {
            true => ssh_keygen(&["-l"], &self.key, Stdio::null())
                .and_then(|_| Ok(fs::read_to_string(&self.key)?))?,
            false => ssh_keygen(&["-y"], &self.key, Stdio::inherit())?,
        };
        // Without its comment, which is any text.
        let public_key = Vec::from_iter(public_key.split_whitespace().take(2)).join(" ");
        let installer = script("get.sh")?
            .replace("@VERSION@", VERSION)
            .replace("@KEY@", &public_key)
            .replace("@URL@", url);
        fs::create_dir_all(&self.folder)?;
        self.write("release-key.pub", format!("{public_key}\n").as_bytes())?;
        self.write("install.sh", installer.as_bytes())
    }

    fn has_public_key(&self) -> bool {
        self.key.extension().is_some_and(|it| it == "pub")
    }

    fn write(&self, name: &str, content: &[u8]) -> Result<()> {
        let path = self.folder.join(name);
        fs::write(&path, content).with_context(|| format!("write {}", path.display()))
    }
}

fn ssh_keygen(args: &[&str], key: &Path, input: Stdio) -> Result<String> {
    let mut command = Command::new("ssh-keygen");
    let output = command.args(args).arg("-f").arg(key).stdin(input).output();
    let output = output.context("start ssh-keygen")?;
    let errors = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "ssh-keygen: {}", errors.trim());
    Ok(String::from_utf8(output.stdout)?)
}

#[cfg(test)]
mod tests;
