//! How far a rollback has got with replacing the content of its volumes. It is stored with the release.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// A rollback that continues an unfinished one takes this over.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Replacements {
    /// The release that it returns to.
    pub target: u64,
    /// Stands for one stop of the services. A copy from an earlier stop lacks what they have written since.
    pub stop_id: String,
    /// It has taken the stopped services over from an unfinished rollback, which may have changed their volumes.
    pub has_inherited_stop: bool,
    /// A sentence for each copy that an abandoned rollback has made before it replaced a volume.
    pub earlier_copies: Vec<String>,
    /// By the id of the backup that the volume gets.
    pub volumes: BTreeMap<String, Replacement>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Replacement {
    pub volume: String,
    /// `None` until the node has answered. The volume is not replaced before.
    pub copy: Option<SetAside>,
    pub content: Content,
}

/// Where the content from before the restore is.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum SetAside {
    /// In the volume of this name.
    Volume(String),
    /// The volume did not exist.
    Nothing,
    /// A node of 0.3.0 makes the copy in each attempt of the restore.
    ByRestore,
}

/// What a volume holds, as far as the leader has proof.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Content {
    #[default]
    Newer,
    /// Stored before the node is asked for the restore, since its answer may be lost.
    Unknown,
    Restored,
}

impl Replacements {
    pub fn is_unused(&self) -> bool {
        *self == Self::default()
    }

    /// Whether the data may no longer fit the specs from before the rollback.
    pub fn may_have_changed(&self) -> bool {
        let mut all = self.volumes.values();
        all.any(|replacement| replacement.content != Content::Newer)
    }

    /// By this a node finds the copy that it has made already. `None` if the volume may no longer have the newer data.
    pub fn copy_key(&self, backup: &str) -> Option<String> {
        let content = self.volumes.get(backup)?.content;
        (content == Content::Newer).then(|| format!("{backup}-{}", self.stop_id))
    }

    /// A sentence for each volume.
    pub fn describe(&self) -> Vec<String> {
        let own = self.volumes.values().map(Replacement::describe);
        own.chain(self.earlier_copies.iter().cloned()).collect()
    }

    /// What a rollback that abandons this one has to keep saying. Its own copies would not have that data.
    pub fn copies_for_successor(&self) -> Vec<String> {
        let mut sentences = self.earlier_copies.clone();
        for Replacement {
            volume,
            copy,
            content,
        } in self.volumes.values()
        {
            if let Some(SetAside::Volume(copy)) = copy
                && *content != Content::Newer
            {
                sentences.push(format!(
                    "Only {copy} has what {volume} held before its first restore."
                ));
            }
        }
        sentences
    }
}

impl Replacement {
    fn describe(&self) -> String {
        let volume = &self.volume;
        let state = match self.content {
            Content::Newer => "has not changed",
            Content::Unknown => "may have been restored",
            Content::Restored => "was restored",
        };
        match (&self.copy, self.content) {
            (Some(SetAside::Volume(copy)), Content::Newer) => {
                format!("Volume {volume} {state}, and {copy} is a copy of it.")
            }
            (Some(SetAside::Volume(copy)), Content::Unknown | Content::Restored) => {
                format!("Volume {volume} {state}, and its newer data is in {copy}.")
            }
            (Some(SetAside::Nothing | SetAside::ByRestore) | None, _) => {
                format!("Volume {volume} {state}.")
            }
        }
    }
}
