//! The state that a follower shares with the other followers, and with the requests of users.

use std::path::PathBuf;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use skep_api::Program;
use skep_image::Proxies;
use skep_manager::support::Clock;
use skep_objects::automation::{Activity, GitSource, GitUrl};
use skep_store::Store;
use tokio::sync::{Notify, Semaphore, watch};

use super::access::Access;
use super::repository::Repository;

const HTTP_CHECK_TIMEOUT: Duration = Duration::from_secs(5);
const CONCURRENT_BUILDS: usize = 4;
const MAX_LOG_LINES: usize = 200;

/// What all followers of a leader use.
#[derive(Debug)]
pub struct Shared {
    pub store: Store,
    pub program: Arc<dyn Program>,
    proxies: Proxies,
    pub checkouts: PathBuf,
    pub builds: Semaphore,
    /// Made at its first use, because it loads the CA certificates.
    web: OnceLock<Option<reqwest::Client>>,
}

/// What connects a follower with the rest of the leader.
#[derive(Debug, Default)]
pub struct Signals {
    /// The stack's source, attempt or pause has changed in the store.
    pub changed: Notify,
    pub webhook: Notify,
    pub removed: Notify,
    pub activity: watch::Sender<Activity>,
}

impl Shared {
    pub fn new(
        store: Store,
        program: Arc<dyn Program>,
        proxies: Proxies,
        checkouts: PathBuf,
    ) -> Self {
        Self {
            store,
            program,
            proxies,
            checkouts,
            builds: Semaphore::new(CONCURRENT_BUILDS),
            web: OnceLock::new(),
        }
    }

    /// Those of a daemon that was killed.
    pub async fn remove_old_checkouts(&self) {
        let _ = tokio::fs::remove_dir_all(&self.checkouts).await;
    }

    pub fn repository(&self, source: &GitSource) -> Result<Repository, String> {
        let url = GitUrl::parse(&source.address)?;
        let access = Access::of(&self.store.view(), source, &url)?;
        Ok(Repository {
            url,
            access,
            proxies: self.proxies.clone(),
        })
    }

    /// In seconds since 1970.
    pub fn now(&self) -> i64 {
        Clock::of(&self.store).now().timestamp().seconds
    }

    pub fn web(&self) -> Option<&reqwest::Client> {
        let new = || skep_web::client(Some(self.proxies.rule().ok()?), HTTP_CHECK_TIMEOUT).ok();
        self.web.get_or_init(new).as_ref()
    }
}

impl Signals {
    /// Also wakes the clients that wait for a change.
    pub fn update(&self, change: impl FnOnce(&mut Activity)) {
        self.activity.send_modify(|activity| {
            change(activity);
            activity.revision += 1;
        });
    }

    pub fn log(&self, line: String) {
        self.update(|activity| {
            activity.log.push(line);
            if activity.log.len() > MAX_LOG_LINES {
                activity.log.remove(0);
                activity.dropped_lines += 1;
            }
        });
    }
}
