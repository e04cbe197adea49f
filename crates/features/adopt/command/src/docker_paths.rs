//! [`DockerPaths`]: makes `volumes` and `containers` of Docker's data root lead to skep's.
//!
//! On the host each volume and container has a symbolic link there. The directories themselves are not links, because a new
//! dockerd would then work on skep's data. A container that mounts one of the two directories gets skep's instead.

use std::ffi::{OsStr, OsString};
use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use skep_files::FileError;

use crate::backup_mount;
use crate::error::Result;
use crate::host::adoption;
use crate::layout::{self, Origin};
use crate::step::{self, Step};

/// In skep's data root: the path of the data root that was migrated.
const RECORD: &str = "docker-root";
const FOLDERS: [&str; 2] = ["volumes", "containers"];

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DockerPaths {
    docker: PathBuf,
    skep: PathBuf,
}

impl DockerPaths {
    pub fn new(docker: &Path, skep: &Path) -> Self {
        Self {
            docker: docker.to_owned(),
            skep: skep.to_owned(),
        }
    }

    /// Those of a migrated host, unless a reinstalled dockerd uses them.
    pub fn adopted(skep: &Path) -> Result<Option<Self>> {
        let path = skep.join(RECORD);
        let docker = match fs::read_to_string(&path) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
            text => PathBuf::from(text.map_err(FileError::on("read", &path))?.trim_end()),
        };
        let is_used = !adoption(skep).exists() && docker.join("network/files/local-kv.db").exists();
        Ok((docker.is_absolute() && !is_used).then(|| Self::new(&docker, skep)))
    }

    /// The step after which the daemon maintains the links.
    pub(crate) fn record(&self) -> Result<Step> {
        Step::write(
            self.skep.join(RECORD),
            format!("{}\n", self.docker.display()),
            0o644,
        )
    }

    /// Docker's directories and skep's, for bind mounts. One that also has the user's own files is left out.
    pub fn aliases(&self) -> Result<Vec<(PathBuf, PathBuf)>> {
        let mut aliases = Vec::new();
        for folder in FOLDERS {
            let (old, new) = (self.docker.join(folder), self.skep.join(folder));
            let is_an_engines = |name: &OsString| {
                layout::origin(&Path::new(folder).join(name)) == Origin::Dockerd
                    || name == step::ASIDE
                    || name == backup_mount::FOLDER
                    || step::leads_to(&old.join(name), &new.join(name))
                    || folder == "volumes" && old.join(name).join("_data").exists()
            };
            if names(&old)?.iter().all(is_an_engines) {
                aliases.push((old, new));
            }
        }
        Ok(aliases)
    }

    /// Creates the missing links, and removes those of removed objects.
    pub fn update_all(&self) -> Result<()> {
        for folder in FOLDERS {
            let old = self.docker.join(folder);
            fs::create_dir_all(&old).map_err(FileError::on("create", &old))?;
            for name in names(&old)?
                .into_iter()
                .chain(names(&self.skep.join(folder))?)
            {
                self.update(folder, &name)?;
            }
        }
        Ok(())
    }

    /// Makes a backup of Docker's `volumes` contain the data, though it does not follow the links.
    pub fn mount_for_backups(&self) -> Result<()> {
        let volumes = self.skep.join("volumes");
        match step::is_present(&volumes)? {
            true => backup_mount::ensure(&self.docker.join("volumes"), &volumes),
            false => Ok(()),
        }
    }

    pub fn unmount(&self) -> Result<()> {
        backup_mount::remove(&self.docker.join("volumes"))
    }

    /// Creates or removes the link of one entry of `volumes` or `containers`. Nothing that exists is replaced.
    pub fn update(&self, folder: &str, name: &OsStr) -> Result<()> {
        if Path::new(name).file_name() != Some(name) || name.as_encoded_bytes().starts_with(b".") {
            return Ok(());
        }
        let (old, new) = self.link(folder, name);
        match (step::is_present(&old)?, step::is_present(&new)?) {
            (false, true) => match step::symlink(&old, &new) {
                // The daemon and `skep adopt --finish` may both create it.
                Err(_) if step::leads_to(&old, &new) => Ok(()),
                created => created,
            },
            (true, false) => unlink(&old, &new),
            _ => Ok(()),
        }
    }

    /// Removes all links and the mount, before dockerd gets its data back.
    pub(crate) fn unlink_all(&self) -> Result<()> {
        self.unmount()?;
        for folder in FOLDERS {
            for name in names(&self.docker.join(folder))? {
                let (old, new) = self.link(folder, &name);
                unlink(&old, &new)?;
            }
        }
        Ok(())
    }

    /// An entry's link and its target. While dockerd's directory of a container exists, only the log is linked.
    fn link(&self, folder: &str, name: &OsStr) -> (PathBuf, PathBuf) {
        let mut below = Path::new(folder).join(name);
        if folder == "containers"
            && self
                .docker
                .join(&below)
                .symlink_metadata()
                .is_ok_and(|it| it.is_dir())
        {
            below.push(format!("{}-json.log", name.to_string_lossy()));
        }
        (self.docker.join(&below), self.skep.join(below))
    }
}

fn unlink(old: &Path, new: &Path) -> Result<()> {
    if step::leads_to(old, new) {
        fs::remove_file(old).map_err(FileError::on("remove", old))?;
    }
    Ok(())
}

fn names(folder: &Path) -> Result<Vec<OsString>> {
    match fs::read_dir(folder).and_then(|all| all.map(|it| Ok(it?.file_name())).collect()) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(Vec::new()),
        names => Ok(names.map_err(FileError::on("read", folder))?),
    }
}
