//! Extracts Debian packages without installing them.

use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result, bail};

use crate::command::run;

/// Unpacks packages of a Debian release into a folder, without their dependencies.
pub fn unpack(release: &str, packages: &[&str], folder: &Path) -> Result<()> {
    let work = folder.with_extension("work");
    let _ = std::fs::remove_dir_all(&work);
    let _ = std::fs::remove_dir_all(folder);
    for part in ["lists/partial", "cache/archives/partial", "unpacked"] {
        std::fs::create_dir_all(work.join(part))?;
    }
    let work = work.canonicalize()?;
    configure_apt(release, &work)?;
    let apt_get = |arguments: &[&str]| {
        let mut command = Command::new("apt-get");
        command.args(arguments).current_dir(&work);
        command.env("APT_CONFIG", work.join("settings"));
        command
    };
    run(&mut apt_get(&["update", "-qq"]))?;
    let download = ["download", "-qq", "-o", "APT::Sandbox::User=root"];
    run(apt_get(&download).args(packages))?;
    for entry in std::fs::read_dir(&work)? {
        let path = entry?.path();
        if path.extension().is_some_and(|extension| extension == "deb") {
            run(Command::new("dpkg")
                .arg("-x")
                .arg(&path)
                .arg(work.join("unpacked")))?;
        }
    }
    std::fs::rename(work.join("unpacked"), folder)?;
    Ok(std::fs::remove_dir_all(&work)?)
}

/// Configures apt to use only this release, and to ignore installed packages.
fn configure_apt(release: &str, work: &Path) -> Result<()> {
    let key = "signed-by=/usr/share/keyrings/debian-archive-keyring.gpg";
    let mirrors = mirrors();
    let Some(mirror) = mirrors.iter().find(|address| !is_security(address)) else {
        bail!("no Debian mirror in /etc/apt: this needs Debian");
    };
    let mut lines = format!("deb [{key}] {mirror} {release} main\n");
    // sid has no security suite.
    let updates = mirrors.iter().find(|address| is_security(address));
    if let Some(mirror) = updates.filter(|_| release != "sid") {
        lines += &format!("deb [{key}] {mirror} {release}-security main\n");
    }
    std::fs::write(work.join("sources"), lines)?;
    let at = work.display();
    let settings = format!(
        "Dir::Etc::sourcelist \"{at}/sources\";\nDir::Etc::sourceparts \"/dev/null\";\n\
         Dir::State::lists \"{at}/lists\";\nDir::Cache \"{at}/cache\";\nDir::State::status \"/dev/null\";\n"
    );
    Ok(std::fs::write(work.join("settings"), settings)?)
}

/// This system's release codename, if it is Debian.
fn release() -> Result<String> {
    let text = std::fs::read_to_string("/etc/os-release").context("read /etc/os-release")?;
    let value = |key: &str| text.lines().find_map(|line| line.strip_prefix(key));
    match (value("ID="), value("VERSION_CODENAME=")) {
        (Some("debian"), Some(name)) => Ok(name.to_owned()),
        _ => bail!("this needs Debian"),
    }
}

/// This system's package mirror, if it is Debian.
pub fn mirror() -> Option<String> {
    release().ok()?;
    // A `mirror+file:` address names a file that another root file system lacks.
    let is_usable = |address: &String| address.starts_with("http") && !is_security(address);
    mirrors().into_iter().find(is_usable)
}

/// The mirrors in this system's apt sources.
fn mirrors() -> Vec<String> {
    let text =
        std::fs::read_to_string("/etc/apt/sources.list.d/debian.sources").unwrap_or_default();
    let old = std::fs::read_to_string("/etc/apt/sources.list").unwrap_or_default();
    let named = text.lines().filter(|line| line.starts_with("URIs:"));
    let listed = old.lines().filter(|line| line.starts_with("deb "));
    let words = named.chain(listed).flat_map(str::split_whitespace);
    let addresses = words.filter(|word| word.contains("://"));
    addresses.map(str::to_owned).collect()
}

fn is_security(address: &str) -> bool {
    address.contains("debian-security")
}
