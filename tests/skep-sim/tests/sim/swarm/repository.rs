//! The volumes, backups and set-aside copies that releases work with. All managers of a simulation share them.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::time::Duration;

use skep_objects::swarmkit::ServiceSpec;
use skep_releases::{FoundBackup, JobError, SetAside, VolumeJobs};

const RESTORE_TIME: Duration = Duration::from_secs(3);

thread_local! {
    static REPOSITORY: RefCell<Repository> = RefCell::default();
}

#[derive(Debug, Default)]
pub struct Repository {
    /// The content of each volume.
    pub volumes: BTreeMap<String, String>,
    /// The key and the content of each copy, by its name.
    pub copies: BTreeMap<String, (String, String)>,
    /// The volume whose restores are refused.
    pub refused: Option<&'static str>,
    /// So many restores take place, and their answers are lost.
    pub lost_answers: usize,
    /// A volume and its backup take one byte each.
    pub free_bytes: Option<u64>,
    pub restores_begun: usize,
    /// The id of a backup is its index.
    backups: Vec<String>,
}

#[derive(Debug)]
pub(super) struct Jobs;

pub fn repository<T>(work: impl FnOnce(&mut Repository) -> T) -> T {
    REPOSITORY.with_borrow_mut(work)
}

#[skep_async_trait::async_trait]
impl VolumeJobs for Jobs {
    async fn back_up(&self, volume: &str, _node: &str) -> Result<Option<String>, JobError> {
        repository(|all| {
            let content = all.volumes.get(volume).cloned();
            let failed = || JobError::Failed("no backup destination".to_owned());
            all.backups.push(content.ok_or_else(failed)?);
            Ok(Some((all.backups.len() - 1).to_string()))
        })
    }

    async fn find(&self, _volume: &str, _node: &str, _id: &str) -> Result<FoundBackup, JobError> {
        Ok(FoundBackup {
            time: "then".to_owned(),
            staged_bytes: 1,
        })
    }

    async fn check_space(
        &self,
        _volume: &str,
        _node: &str,
        key: Option<&str>,
        other_bytes: u64,
    ) -> Result<u64, JobError> {
        let bytes = u64::from(key.is_some());
        match repository(|all| all.free_bytes) {
            Some(free) if free < bytes + other_bytes => {
                Err(JobError::Failed("no space".to_owned()))
            }
            _ => Ok(bytes),
        }
    }

    async fn set_aside(&self, volume: &str, _node: &str, key: &str) -> Result<SetAside, JobError> {
        repository(|all| {
            let known = all.copies.iter().find(|(_, (own, _))| own == key);
            let new = format!("{volume}-{}", all.copies.len() + 1);
            let name = known.map_or(new, |(name, _)| name.clone());
            let copy = (key.to_owned(), all.volumes[volume].clone());
            all.copies.entry(name.clone()).or_insert(copy);
            Ok(SetAside::Volume(name))
        })
    }

    async fn restore(
        &self,
        volume: &str,
        _node: &str,
        id: &str,
        _spec: Option<&ServiceSpec>,
        _is_set_aside: bool,
    ) -> Result<Vec<String>, JobError> {
        repository(|all| all.restores_begun += 1);
        tokio::time::sleep(RESTORE_TIME).await;
        repository(|all| {
            if all.refused == Some(volume) {
                return Err(JobError::Failed("the disk is full".to_owned()));
            }
            let content = all.backups[id.parse::<usize>().unwrap()].clone();
            all.volumes.insert(volume.to_owned(), content);
            if all.lost_answers > 0 {
                all.lost_answers -= 1;
                return Err(JobError::Unanswered("the node was lost".to_owned()));
            }
            Ok(Vec::new())
        })
    }
}
