//! The index of the image store: records of images, and the names that refer to them.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize, de::DeserializeOwned};
use skep_files::Durability;
use skep_objects::reference::Reference;
use tokio::sync::watch;

use super::ImageError;
use super::attestations::AttestationRecord;
use super::gc_mark::GcMark;
use super::repositories::Repository;

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Record {
    /// The image's id: digest of its configuration, but for images that clients know by another.
    pub id: String,
    /// Digest of the configuration where that is not the id.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub config: Option<String>,
    pub manifest: String,
    pub manifest_type: String,
    /// The layers, lowest first.
    pub layers: Vec<LayerRecord>,
    /// The image that this one was made from, by a commit or a step of a build, if that was done here.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub parent: Option<String>,
    /// The manifest that the image had before a push packed its layers: clients know the image by it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub first_manifest: Option<FirstManifest>,
    /// RFC 3339; when a tag was last put on it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_tagged: Option<String>,
    /// Its attestations, which are transferred with it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub attestations: Vec<AttestationRecord>,
    /// Indexes that lead to it, and what these name beside it: kept for requests by digest. The last one is the
    /// newest index.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub documents: Vec<String>,
    /// Whether its registry required credentials. Other nodes then get it only for their tasks.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub restricted: bool,
}

impl Record {
    /// Whether this refers to it, or is a part of its transfer form.
    pub(super) fn has(&self, digest: &str) -> bool {
        let documents = self.documents.iter().chain([&self.manifest]);
        let layers = self.layers.iter().map(|layer| &layer.blob);
        let mut parts = documents.chain(layers);
        self.config() == digest || parts.any(|part| part == digest)
    }

    /// Digest of the blob with the configuration.
    pub fn config(&self) -> &str {
        self.config.as_deref().unwrap_or(&self.id)
    }

    /// Bytes of file content in all layers.
    pub fn size_bytes(&self) -> u64 {
        self.layers.iter().map(|layer| layer.size_bytes).sum()
    }
}

/// A manifest that is not kept any more.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FirstManifest {
    pub digest: String,
    pub bytes: u64,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct LayerRecord {
    /// Digest of the uncompressed layer.
    pub diff_id: String,
    /// Digest of the layer in its transfer form.
    pub blob: String,
    pub media_type: String,
    pub blob_bytes: u64,
    /// Bytes of file content in the layer.
    pub size_bytes: u64,
}

/// Tags and digests that lead to images, in full form (`docker.io/library/nginx:latest`).
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct Names {
    #[serde(default)]
    pub tags: BTreeMap<String, String>,
    #[serde(default)]
    pub digests: BTreeMap<String, String>,
    /// Those of tags from earlier releases and from dockerd are missing.
    #[serde(default)]
    pub tag_infos: BTreeMap<String, TagInfo>,
    /// By image id. An earlier release drops them when it changes a name, so what the user tags there stays.
    #[serde(default)]
    pub gc_marks: BTreeMap<String, GcMark>,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TagInfo {
    /// When the tag was set; 0 if that is unknown.
    pub unix_nanos: i64,
    /// Its image was built or loaded, and not pushed or pulled under this tag.
    pub is_built: bool,
    /// It has had this image since `skep adopt`. Setting it to the same image again keeps its time.
    #[serde(default)]
    pub is_adopted: bool,
}

impl Names {
    pub fn set_tag(&mut self, tag: String, id: &str, is_built: bool) {
        let is_same = self.tags.get(&tag).is_some_and(|old| old == id);
        let known = self.tag_infos.get(&tag).filter(|_| is_same);
        let now = time::OffsetDateTime::now_utc().unix_timestamp_nanos();
        let adopted = known.filter(|known| known.is_adopted);
        let info = TagInfo {
            unix_nanos: adopted
                .map_or(now.try_into().unwrap_or_default(), |known| known.unix_nanos),
            is_adopted: adopted.is_some(),
            is_built: is_built && known.is_none_or(|it| it.is_built),
        };
        self.tag_infos.insert(tag.clone(), info);
        self.tags.insert(tag, id.to_owned());
    }

    /// Where a tag leads, `latest` without one; or a digest, whatever tag precedes it.
    pub fn get(&self, reference: &Reference) -> Option<&str> {
        let id = match reference.digest() {
            Some(_) => self.digests.get(&Self::key(reference)),
            None => self.tags.get(&Self::key(reference)),
        };
        id.map(String::as_str)
    }

    /// How a reference is written here.
    pub fn key(reference: &Reference) -> String {
        match reference.digest() {
            Some(digest) => format!("{}@{digest}", reference.canonical_name()),
            None => reference.clone().or_latest().to_string(),
        }
    }

    /// Whether a name, as it is written here, leads to an image.
    pub fn has(&self, key: &str) -> bool {
        self.tags.contains_key(key) || self.digests.contains_key(key)
    }

    pub fn is_nameless(&self, id: &str) -> bool {
        let mut names = self.tags.values().chain(self.digests.values());
        !names.any(|target| target == id)
    }

    /// Whether an image has one tag at most, and its digests are of the same repository.
    pub fn is_single(&self, id: &str) -> bool {
        let (tags, digests) = self.of(id);
        let names = tags.iter().chain(&digests);
        let repositories: BTreeSet<&str> = names.map(|name| repository(name)).collect();
        tags.len() <= 1 && repositories.len() == 1
    }

    /// Removes an image's digests of a repository of which it has no tag; gives them.
    pub fn take_digests_without_tag(&mut self, id: &str, of: &str) -> Vec<String> {
        let is_ours = |(name, target): (&String, &String)| target == id && repository(name) == of;
        if self.tags.iter().any(is_ours) {
            return Vec::new();
        }
        let ours = self.digests.iter().filter(|entry| is_ours(*entry));
        let ours: Vec<String> = ours.map(|(name, _)| name.clone()).collect();
        self.digests.retain(|name, _| !ours.contains(name));
        ours
    }

    /// Every name of an image: tags first.
    pub fn of(&self, id: &str) -> (Vec<String>, Vec<String>) {
        let names = |map: &BTreeMap<String, String>| {
            map.iter()
                .filter(|(_, target)| *target == id)
                .map(|(name, _)| name.clone())
                .collect()
        };
        (names(&self.tags), names(&self.digests))
    }
}

/// The repository of a name as it is written here.
pub(super) fn repository(name: &str) -> &str {
    match name.split_once('@') {
        Some((repository, _)) => repository,
        None => name
            .rsplit_once(':')
            .map_or(name, |(repository, _)| repository),
    }
}

/// Records and names, in memory and on disk. Changes are on disk when a call returns.
#[derive(Debug)]
pub(super) struct Index {
    pub root: PathBuf,
    pub records: BTreeMap<String, Record>,
    pub names: Names,
    /// What was pushed to this node's own registry.
    pub repositories: BTreeMap<String, Repository>,
    /// A number that rises with each change.
    pub changes: watch::Sender<u64>,
    /// Whether every record could be read. If not, content that seems unused may be in use.
    pub is_whole: bool,
}

impl Index {
    /// Opens the index. An unreadable record is kept and logged. Its image is missing until it is
    /// pulled or loaded again.
    pub fn open(root: &Path) -> Result<Self, ImageError> {
        let dir = root.join("records");
        fs::create_dir_all(&dir).map_err(ImageError::io("create", &dir))?;
        skep_files::remove_unfinished(root);
        skep_files::remove_unfinished(&dir);
        let mut records = BTreeMap::new();
        let mut is_whole = true;
        for entry in fs::read_dir(&dir)
            .map_err(ImageError::io("list", &dir))?
            .flatten()
        {
            let path = entry.path();
            if path.extension().is_none_or(|extension| extension != "json") {
                continue;
            }
            match read::<Record>(&path) {
                Ok(record) => drop(record.map(|record| records.insert(record.id.clone(), record))),
                Err(error) => {
                    is_whole = false;
                    tracing::error!(%error, "reading the record of an image failed; pull or load it again");
                }
            }
        }
        let names = root.join("names.json");
        let mut names: Names = match read(&names) {
            Ok(names) => names.unwrap_or_default(),
            Err(error) => {
                tracing::error!(%error, "reading the image names failed; all images are now untagged");
                let _ = fs::rename(&names, root.join("names.json.damaged"));
                Names::default()
            }
        };
        names.tags.retain(|_, id| records.contains_key(id));
        names.digests.retain(|_, id| records.contains_key(id));
        let (repositories, are_whole) = Self::open_repositories(root)?;
        Ok(Self {
            root: root.to_owned(),
            records,
            names,
            repositories,
            changes: watch::Sender::new(0),
            is_whole: is_whole && are_whole,
        })
    }

    /// Writes a record. An image keeps its parent even if it arrives again from elsewhere.
    pub fn put(&mut self, mut record: Record) -> Result<(), ImageError> {
        if let Some(old) = self.records.get(&record.id) {
            record.parent = record.parent.or_else(|| old.parent.clone());
        }
        let is_made_of_restricted = self.is_made_of_restricted(&record);
        record.restricted |= is_made_of_restricted;
        write(&self.record_path(&record.id), &record)?;
        self.records.insert(record.id.clone(), record);
        self.note_change();
        Ok(())
    }

    /// Whether an image has a layer that this host could only get with credentials.
    fn is_made_of_restricted(&self, record: &Record) -> bool {
        let others = self.records.values().filter(|it| it.id != record.id);
        let others: Vec<&Record> = others.collect();
        let is_restricted = |diff_id: &str| {
            let has_it = |other: &&&Record| other.layers.iter().any(|own| own.diff_id == diff_id);
            let mut with_it = others.iter().filter(has_it).peekable();
            with_it.peek().is_some() && with_it.all(|other| other.restricted)
        };
        let mut layers = record.layers.iter();
        others.iter().any(|other| other.restricted)
            && layers.any(|layer| is_restricted(&layer.diff_id))
    }

    pub(super) fn note_change(&self) {
        self.changes.send_modify(|number| *number += 1);
    }

    pub fn remove(&mut self, id: &str) -> Result<(), ImageError> {
        let path = self.record_path(id);
        fs::remove_file(&path).map_err(ImageError::io("remove", path))?;
        self.records.remove(id);
        self.note_change();
        Ok(())
    }

    /// Changes the names and saves them. If that fails, the names in memory stay unchanged.
    pub fn rename(&mut self, change: impl FnOnce(&mut Names)) -> Result<(), ImageError> {
        let mut names = self.names.clone();
        change(&mut names);
        names
            .tag_infos
            .retain(|tag, _| names.tags.contains_key(tag));
        write(&self.root.join("names.json"), &names)?;
        self.names = names;
        self.note_change();
        Ok(())
    }

    /// Images that were made from this one.
    pub fn children<'a>(&'a self, id: &'a str) -> impl Iterator<Item = &'a Record> {
        let records = self.records.values();
        records.filter(move |record| record.parent.as_deref() == Some(id))
    }

    /// Diff ids and blobs that some record names.
    pub fn in_use(&self) -> (BTreeSet<String>, BTreeSet<String>) {
        let mut diffs = BTreeSet::new();
        let mut blobs = BTreeSet::new();
        for record in self.records.values() {
            blobs.insert(record.config().to_owned());
            blobs.insert(record.manifest.clone());
            for layer in &record.layers {
                diffs.insert(layer.diff_id.clone());
                blobs.insert(layer.blob.clone());
            }
            let attestations = record.attestations.iter();
            blobs.extend(attestations.map(|attestation| attestation.statement.clone()));
            blobs.extend(record.documents.iter().cloned());
        }
        for repository in self.repositories.values() {
            blobs.extend(repository.digests().cloned());
        }
        (diffs, blobs)
    }

    fn record_path(&self, id: &str) -> PathBuf {
        self.root
            .join("records")
            .join(format!("{}.json", id.trim_start_matches("sha256:")))
    }
}

pub(super) fn read<T: DeserializeOwned>(path: &Path) -> Result<Option<T>, ImageError> {
    match fs::read(path) {
        Ok(text) => serde_json::from_slice(&text).map(Some).map_err(|error| {
            ImageError::invalid("image record", format!("{}: {error}", path.display()))
        }),
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(ImageError::io("read", path)(error)),
    }
}

/// Replaces a file so that a crash leaves the old one or the new one.
pub(super) fn write(path: &Path, content: &impl Serialize) -> Result<(), ImageError> {
    let text =
        serde_json::to_vec(content).map_err(|error| ImageError::invalid("image record", error))?;
    skep_files::replace(path, &text, 0o600, Durability::Full).map_err(ImageError::io("write", path))
}
