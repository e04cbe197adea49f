//! The files of the packages, and where they are installed.

use anyhow::Result;

use crate::program::Program;
use crate::{file, gzip, manual};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Family {
    /// Debian, Ubuntu and their relatives.
    Debian,
    /// Red Hat, Fedora, SUSE and their relatives.
    RedHat,
    /// Systems where users unpack the archive themselves.
    Other,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Content {
    /// A file that everyone may read.
    File(Vec<u8>),
    /// A file that everyone may execute.
    Program(Vec<u8>),
    /// A symbolic link.
    Link(String),
    /// An empty folder.
    Folder,
}

/// A file, link or folder of a package.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Item {
    pub path: String,
    pub content: Content,
}

impl Item {
    /// Whether an upgrade keeps the administrator's changes to it.
    #[must_use]
    pub fn is_configuration(&self) -> bool {
        self.path.starts_with("etc/") && matches!(self.content, Content::File(_))
    }
}

fn item(path: impl Into<String>, content: Content) -> Item {
    let path = path.into();
    Item { path, content }
}

fn text(path: impl Into<String>, bytes: Vec<u8>) -> Item {
    item(path, Content::File(bytes))
}

const UNITS: &str = "usr/lib/systemd/system";

/// The package `skep`, with the licences of its libraries.
pub fn skep(program: &Program, notices: &[u8], family: Family) -> Result<Vec<Item>> {
    let mut items = vec![
        item("usr/bin/skep", Content::Program(program.bytes.clone())),
        item("etc/skep", Content::Folder),
        text(
            "etc/needrestart/conf.d/skep.conf",
            file("needrestart.conf")?,
        ),
        text(format!("{UNITS}/skep.service"), file("skep.service")?),
        text(format!("{UNITS}/skep.socket"), file("skep.socket")?),
        text("usr/lib/sysctl.d/50-skep.conf", file("sysctl.conf")?),
        text("usr/share/doc/skep/notices.gz", notices.to_vec()),
    ];
    items.extend(manual::pages(program, "skep")?);
    items.extend(manual::daemon(program)?);
    items.extend(completions(program, "skep", family)?);
    items.extend(documentation("skep", family)?);
    Ok(sorted(items))
}

/// The package `skep-docker`.
pub fn docker(program: &Program, family: Family) -> Result<Vec<Item>> {
    let mut items = vec![
        item("usr/bin/docker", Content::Link("skep".to_owned())),
        text(format!("{UNITS}/docker.service"), file("docker.service")?),
        text(
            format!("{UNITS}/docker.service.d/skep-docker.conf"),
            file("skep-docker.conf")?,
        ),
        text(
            format!("{UNITS}/skep.socket.d/skep-docker.conf"),
            file("skep-docker.socket.conf")?,
        ),
        text(
            format!("{UNITS}/skep.service.d/skep-docker.conf"),
            file("skep-docker.service.conf")?,
        ),
    ];
    items.extend(manual::pages(program, "docker")?);
    items.extend(completions(program, "docker", family)?);
    items.extend(documentation("skep-docker", family)?);
    Ok(sorted(items))
}

fn sorted(mut items: Vec<Item>) -> Vec<Item> {
    items.sort_by(|a, b| a.path.cmp(&b.path));
    items
}

/// The completion files for shells.
fn completions(program: &Program, name: &str, family: Family) -> Result<Vec<Item>> {
    let script = |shell| anyhow::Ok(program.ask(name, &["completion", shell])?.into_bytes());
    let zsh = match family {
        Family::Debian => "vendor-completions",
        Family::RedHat | Family::Other => "site-functions",
    };
    let share = "usr/share";
    Ok(vec![
        text(
            format!("{share}/bash-completion/completions/{name}"),
            script("bash")?,
        ),
        text(format!("{share}/zsh/{zsh}/_{name}"), script("zsh")?),
        text(
            format!("{share}/fish/vendor_completions.d/{name}.fish"),
            script("fish")?,
        ),
    ])
}

/// The licence and the changelog, at the paths that each family expects.
fn documentation(package: &str, family: Family) -> Result<Vec<Item>> {
    let doc = format!("usr/share/doc/{package}");
    if family == Family::Debian {
        let overrides = file(&format!("{package}.lintian"))?;
        return Ok(vec![
            text(format!("usr/share/lintian/overrides/{package}"), overrides),
            text(format!("{doc}/copyright"), file("copyright")?),
            text(format!("{doc}/changelog.gz"), gzip(&file("changelog")?, 9)?),
        ]);
    }
    let licence = file("../../LICENSE")?;
    let folder = match family {
        Family::RedHat => format!("usr/share/licenses/{package}"),
        Family::Debian | Family::Other => doc,
    };
    Ok(vec![text(format!("{folder}/LICENSE"), licence)])
}
