//! What one manager knows about the clients of `service run`, by the ids of their jobs.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};

/// Clients send one every 3 s.
pub const HEARTBEAT_TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Debug, Default)]
pub struct JobClients {
    /// One entry for each response that is open, or in its grace period.
    responses: Vec<String>,
    heartbeats: BTreeMap<String, Instant>,
}

/// The answer of `GET /swarm/attached-jobs`.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct Report {
    pub attached: BTreeSet<String>,
    pub alive: BTreeSet<String>,
}

impl JobClients {
    pub fn attach(&mut self, job: &str) {
        self.responses.push(job.to_owned());
    }

    pub fn detach(&mut self, job: &str) {
        if let Some(index) = self.responses.iter().position(|it| it == job) {
            self.responses.swap_remove(index);
        }
    }

    pub fn heartbeat(&mut self, job: &str, now: Instant) {
        if self.heartbeats.insert(job.to_owned(), now).is_none() {
            self.expire(now);
        }
    }

    pub fn report(&mut self, now: Instant) -> Report {
        self.expire(now);
        Report {
            attached: self.responses.iter().cloned().collect(),
            alive: self.heartbeats.keys().cloned().collect(),
        }
    }

    fn expire(&mut self, now: Instant) {
        self.heartbeats
            .retain(|_, last| now - *last < HEARTBEAT_TIMEOUT);
    }
}

/// Takes the reports of all managers. The client may be at one that has given none.
pub fn is_abandoned(job: &str, reports: &[Option<Report>]) -> bool {
    reports
        .iter()
        .all(|it| it.as_ref().is_some_and(|it| !it.attached.contains(job)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_job_is_abandoned_only_if_every_manager_says_so() {
        let with = |job| {
            let mut clients = JobClients::default();
            clients.attach(job);
            Some(clients.report(Instant::now()))
        };
        assert!(is_abandoned("a", &[with("b"), with("c")]));
        assert!(!is_abandoned("a", &[with("b"), with("a")]));
        assert!(!is_abandoned("a", &[with("b"), None]));
    }

    #[test]
    fn a_silent_client_stays_attached_until_its_last_response_ends() {
        let (mut clients, now) = (JobClients::default(), Instant::now());
        clients.attach("a");
        clients.attach("a");
        clients.heartbeat("a", now);
        assert!(clients.report(now).alive.contains("a"));
        clients.detach("a");
        let later = clients.report(now + HEARTBEAT_TIMEOUT);
        assert!(later.attached.contains("a") && later.alive.is_empty());
        clients.detach("a");
        assert!(clients.report(now).attached.is_empty());
    }
}
