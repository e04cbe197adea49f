//! Chooses the data root, so that a change of either daemon.json does not hide existing data.
//!
//! A data root that is derived from Docker's daemon.json is recorded in `/var/lib/skep/data-root`. From then on Docker's file
//! has no say in it.

use std::fs;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use serde_json::Value;
use skep_adopt::purged_with_docker;
use skep_engine::EngineConfig;
use skep_files::{Durability, FileError};
use skep_objects::encoding;

use super::config::Config;
use super::file::DEFAULT_FILES;
use super::flags::FlagValues;

/// In the default data root: the path of the one that is used instead.
const RECORD: &str = "data-root";

#[derive(Debug, thiserror::Error)]
pub enum DataRootError {
    #[error("find the data root: {0}; fix that, or set \"data-root\" in /etc/skep/daemon.json")]
    File(#[from] FileError),
    #[error("the data root {} is missing: mount its disk, or remove {} to start without its data", root.display(), record.display())]
    Missing { root: PathBuf, record: PathBuf },
    #[error("the data in {} were written with \"userns-remap\", which is not set any more: set it again, or set \"data-root\" to start without them", .0.display())]
    Remapped(PathBuf),
}

type Result<T> = std::result::Result<T, DataRootError>;

/// The chosen data root.
#[derive(Debug, Default)]
pub struct DataRoot {
    path: PathBuf,
    /// The file to record it in, if that is still to be done.
    record: Option<PathBuf>,
    /// Another data root that has data too.
    unused: Option<PathBuf>,
}

/// Where the host has what decides.
struct Locations {
    default: PathBuf,
    dockers_file: PathBuf,
    is_purged: fn(&Path) -> bool,
}

/// Sets the data root of `config`. Nothing is written yet.
pub fn apply(config: &mut Config, flags: &FlagValues) -> Result<DataRoot> {
    // Other users may check a file, and cannot look into a data root.
    let is_blind = flags.flag("validate") == Some(true) && !rustix::process::geteuid().is_root();
    if flags.value("data-root").is_some() || is_blind {
        return Ok(DataRoot::at(&config.engine.data_root));
    }
    let locations = Locations {
        default: EngineConfig::default().data_root,
        dockers_file: DEFAULT_FILES[1].into(),
        is_purged: |path| purged_with_docker(path).is_some(),
    };
    let chosen = match config.is_data_root_set {
        true => locations.named(&config.engine.data_root)?,
        false => locations.implied(&config.engine.data_root, config.userns_remap.is_some())?,
    };
    config.engine.data_root.clone_from(&chosen.path);
    Ok(chosen)
}

impl DataRoot {
    fn at(path: &Path) -> Self {
        Self {
            path: path.to_owned(),
            ..Self::default()
        }
    }

    /// Logs the choice and records it, once the directory exists. A full system disk does not keep the daemon from starting.
    pub fn announce_and_record(&self) {
        tracing::info!(path = %self.path.display(), "data root selected");
        if purged_with_docker(&self.path).is_some() {
            tracing::warn!(path = %self.path.display(), "purging Docker's packages would delete the data root; remove them without purging");
        }
        if let Some(path) = &self.unused {
            tracing::warn!(path = %path.display(), "another data root has data that are not used; set data-root to use them");
        }
        if let Err(error) = self.write_record() {
            tracing::error!(%error, "data root cannot be recorded and still depends on Docker's daemon.json");
        }
    }

    fn write_record(&self) -> std::result::Result<(), FileError> {
        let Some(record) = &self.record else {
            return Ok(());
        };
        let write = || {
            let text = format!("{}\n", std::path::absolute(&self.path)?.display());
            record.parent().map_or(Ok(()), fs::create_dir_all)?;
            skep_files::replace(record, text.as_bytes(), 0o644, Durability::Full)
        };
        write().map_err(FileError::on("write", record))
    }
}

impl Locations {
    /// For a `data-root` in skep's own file. If that file is a copy of Docker's, it names Docker's data root, and skep's data
    /// are elsewhere.
    fn named(&self, root: &Path) -> Result<DataRoot> {
        if data_in(root)?.is_none() {
            let below = Some(root.join("skep"));
            // This is the way around a file of Docker's that cannot be read.
            let derived = self.derived().unwrap_or_default();
            if derived == below || self.recorded()? == below {
                let implied = self.implied(&root.join("skep"), true)?;
                if data_in(&implied.path)?.is_some() {
                    return Ok(implied);
                }
            }
        }
        Ok(DataRoot::at(root))
    }

    /// Without such a setting. `configured` is the default, or `skep` below the data root in Docker's file.
    fn implied(&self, configured: &Path, is_remapped: bool) -> Result<DataRoot> {
        let record = self.default.join(RECORD);
        let chosen = match self.recorded()? {
            Some(root) if !exists(&root)? => return Err(DataRootError::Missing { root, record }),
            Some(root) => DataRoot::at(&root),
            None => {
                let chosen = self.search(configured)?;
                let record = (chosen.path != self.default).then_some(record);
                DataRoot { record, ..chosen }
            }
        };
        // That setting, which may have been in Docker's file, selects a subdirectory.
        match data_in(&chosen.path)? {
            Some(data) if !is_remapped && !was_opened(&chosen.path)? => {
                Err(DataRootError::Remapped(data))
            }
            _ => Ok(chosen),
        }
    }

    /// Nothing is recorded: the host is new, or ran a release that went by the daemon.json in effect.
    fn search(&self, configured: &Path) -> Result<DataRoot> {
        let has_data = data_in(configured)?.is_some();
        let other = match configured == self.default {
            // Docker's file is not in effect, and must not stop a daemon that has its data.
            true if has_data => self.derived().unwrap_or_default(),
            true => self.derived()?,
            false => Some(self.default.clone()),
        };
        let other = match other {
            Some(other) if other != configured && data_in(&other)?.is_some() => Some(other),
            _ => None,
        };
        Ok(match other {
            unused if has_data => DataRoot {
                unused,
                ..DataRoot::at(configured)
            },
            Some(other) => DataRoot::at(&other),
            None if (self.is_purged)(configured) && !was_opened(configured)? => {
                DataRoot::at(&self.default)
            }
            None => DataRoot::at(configured),
        })
    }

    fn recorded(&self) -> Result<Option<PathBuf>> {
        let record = self.default.join(RECORD);
        let Some(text) = read(&record)? else {
            return Ok(None);
        };
        match Path::new(text.trim_end_matches('\n')) {
            root if root.is_absolute() => Ok(Some(root.to_owned())),
            _ => Err(invalid(&record, "it holds no absolute path")),
        }
    }

    /// `skep` below the data root in Docker's file, whether that file is in effect or not.
    fn derived(&self) -> Result<Option<PathBuf>> {
        let text = read(&self.dockers_file)?;
        let Some(text) = text.filter(|text| !text.trim().is_empty()) else {
            return Ok(None);
        };
        let settings: Value =
            serde_json::from_str(&text).map_err(|why| invalid(&self.dockers_file, why))?;
        let root = settings["data-root"].as_str().filter(|it| !it.is_empty());
        Ok(root.map(|root| Path::new(root).join("skep")))
    }
}

/// The directory with images, containers, volumes, a swarm or a move from Docker: `root`, or one of `userns-remap` in it.
fn data_in(root: &Path) -> Result<Option<PathBuf>> {
    let mut folders = entries(root)?;
    folders.retain(|folder| {
        let name = folder.file_name().unwrap_or_default().to_string_lossy();
        let is_id = |id: &str| id.parse::<u32>().is_ok();
        name.split_once('.')
            .is_some_and(|(uid, gid)| is_id(uid) && is_id(gid))
    });
    folders.insert(0, root.to_owned());
    for folder in folders {
        // Docker's data root has directories with the same names.
        if !was_opened(&folder)? {
            continue;
        }
        for name in [
            "containers",
            "volumes",
            "image/layers",
            "swarm/certificates",
            "adopt",
        ] {
            if !entries(&folder.join(name))?.is_empty() {
                return Ok(Some(folder));
            }
        }
    }
    Ok(None)
}

/// Whether a daemon has ever used this data root.
fn was_opened(root: &Path) -> Result<bool> {
    exists(&root.join("engine.lock"))
}

fn exists(path: &Path) -> Result<bool> {
    Ok(path.try_exists().map_err(FileError::on("look at", path))?)
}

fn entries(folder: &Path) -> Result<Vec<PathBuf>> {
    let paths = fs::read_dir(folder).and_then(|all| all.map(|it| Ok(it?.path())).collect());
    match paths {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(Vec::new()),
        paths => Ok(paths.map_err(FileError::on("read", folder))?),
    }
}

fn read(path: &Path) -> Result<Option<String>> {
    let bytes = match fs::read(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
        bytes => bytes.map_err(FileError::on("read", path))?,
    };
    let text = encoding::decode(&bytes).map_err(|why| invalid(path, why))?;
    Ok(Some(text.into_owned()))
}

fn invalid(path: &Path, why: impl ToString) -> DataRootError {
    FileError::on("read", path)(io::Error::other(why.to_string())).into()
}

#[cfg(test)]
mod tests;
