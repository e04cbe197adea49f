//! Migrates volumes: the content is renamed, a new record is written, and the old path becomes a symbolic link.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io::ErrorKind;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use serde::Deserialize;
use serde_json::Value;
use skep_engine::adopted::AdoptedVolume;
use skep_files::FileError;
use skep_objects::api::container::StringMap;
use skep_objects::api::encode::unix_time;

use crate::bolt::{Bolt, Entry};
use crate::error::{AdoptError, Result};
use crate::host::Host;
use crate::journal::Step;

/// A volume as dockerd's list has it.
#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub(super) struct DockerVolume {
    pub name: String,
    pub driver: String,
    pub labels: Option<StringMap>,
    pub options: Option<StringMap>,
}

/// All volumes that dockerd knows, those of plugins too.
pub(super) fn all(host: &Host) -> Result<Vec<DockerVolume>> {
    let mut all = recorded(host)?;
    let known: BTreeSet<String> = all.iter().map(|it| it.name.clone()).collect();
    // dockerd takes every folder for a volume, such as one that was restored from a backup.
    let root = host.docker.join("volumes");
    let folders = match fs::read_dir(&root) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(all),
        folders => folders.map_err(FileError::on("read", &root))?,
    };
    for folder in folders {
        let folder = folder.map_err(FileError::on("read", &root))?;
        let name = folder.file_name().to_string_lossy().into_owned();
        if !known.contains(&name) && folder.path().join("_data").is_dir() {
            let options = mount_options(&folder.path().join("opts.json"))?;
            all.push(DockerVolume {
                name,
                options,
                ..DockerVolume::default()
            });
        }
    }
    Ok(all)
}

/// The options that dockerd's local driver keeps in a volume's folder.
fn mount_options(path: &Path) -> Result<Option<StringMap>> {
    let text = match fs::read(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
        text => text.map_err(FileError::on("read", path))?,
    };
    let stored: Value =
        serde_json::from_slice(&text).map_err(|error| AdoptError::content(path, error))?;
    let names = [
        ("type", "MountType"),
        ("o", "MountOpts"),
        ("device", "MountDevice"),
    ];
    let options = names.into_iter().filter_map(|(option, key)| {
        let value = stored[key].as_str().filter(|it| !it.is_empty())?;
        Some((option.to_owned(), value.to_owned()))
    });
    Ok(Some(options.collect()))
}

fn recorded(host: &Host) -> Result<Vec<DockerVolume>> {
    let path = host.docker.join("volumes/metadata.db");
    let list = match Bolt::open(&path) {
        Err(error) if error.is_missing() => return Ok(Vec::new()),
        list => list?,
    };
    let mut all = Vec::new();
    for entry in list.bucket(["volumes"])?.iter().flat_map(|it| it.iter()) {
        if let (_, Entry::Value(text)) = entry? {
            let volume = serde_json::from_slice(text);
            all.push(volume.map_err(|error| AdoptError::content(&path, error))?);
        }
    }
    Ok(all)
}

impl DockerVolume {
    pub fn is_local(&self) -> bool {
        matches!(self.driver.as_str(), "" | "local")
    }

    pub fn folder(&self, host: &Host) -> PathBuf {
        host.docker.join("volumes").join(&self.name)
    }

    /// Whether something is mounted there while a container uses it: a device, or another host's files.
    pub fn has_device(&self) -> bool {
        self.options.iter().flatten().next().is_some()
    }

    /// Whether it has local content to migrate.
    pub fn is_here(&self, host: &Host) -> bool {
        self.is_local() && self.folder(host).join("_data").exists()
    }

    /// The steps that migrate it; `content` puts its files in place. `created` is its creation time from dockerd's API.
    pub fn steps(
        &self,
        host: &Host,
        content: Step,
        created: Option<&String>,
        anonymous: &BTreeSet<String>,
    ) -> Result<Vec<Step>> {
        let folder = self.folder(host);
        let created = match created {
            Some(text) => text.clone(),
            None => {
                let made = fs::metadata(&folder).map_err(FileError::on("stat", &folder))?;
                unix_time(made.mtime(), 0)
            }
        };
        let volume = AdoptedVolume {
            name: self.name.clone(),
            created,
            labels: self.labels.clone(),
            options: self.options.clone(),
            anonymous: anonymous.contains(&self.name),
        };
        let record = volume.record()?;
        let new = host.skep.join("volumes").join(&self.name);
        Ok(vec![
            Step::Make {
                path: new.clone(),
                mode: 0o711,
            },
            Step::write(host.skep.join(record.path), record.text, 0o600)?,
            content,
            Step::write(new.join(AdoptedVolume::MARKER), "", 0o600)?,
            // Not `_data` itself: `tar` and `rsync` do not follow a link at the end of a path.
            Step::redirect(folder, new)?,
        ])
    }
}

/// Each volume's creation time, from dockerd's API.
pub(super) fn creation_times(host: &Host) -> Result<BTreeMap<String, String>> {
    let answer = host.dockerd.get("/volumes")?;
    let volumes = answer["Volumes"].as_array().into_iter().flatten();
    let text = |volume: &Value, key: &str| volume[key].as_str().map(str::to_owned);
    Ok(volumes
        .filter_map(|volume| Some((text(volume, "Name")?, text(volume, "CreatedAt")?)))
        .collect())
}
