use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};

use skep_objects::swarmkit::{Annotations, Cluster, ClusterSpec, Secret, SecretSpec};

use super::*;

#[derive(Debug, Default)]
struct Counts {
    backups: AtomicUsize,
    removals: AtomicUsize,
}

#[async_trait]
impl Daemon for Counts {
    async fn back_up(&self, to: &Repository) -> Result<Stored, String> {
        self.backups.fetch_add(1, SeqCst);
        (to.destination != "/full")
            .then(Stored::default)
            .ok_or_else(|| "no space".to_owned())
    }

    async fn forget(&self, _: &Repository, _: Stored, _: &str) -> Result<(), String> {
        self.removals.fetch_add(1, SeqCst);
        Ok(())
    }
}

async fn store_with(destination: &str) -> Store {
    let labels = [
        (SWARM_BACKUP_LABEL, "@every 8760h"),
        (SWARM_BACKUP_TO_LABEL, destination),
        (SWARM_BACKUP_SECRET_LABEL, "keys"),
        (SWARM_BACKUP_KEEP_LABEL, "2"),
    ];
    let named = |name: &str| Annotations {
        name: name.to_owned(),
        labels: labels
            .map(|(name, value)| (name.to_owned(), value.to_owned()))
            .into(),
        ..Annotations::default()
    };
    let store = Store::in_memory();
    let created = store.update(|tx| {
        tx.create_cluster(Cluster {
            id: "swarm".to_owned(),
            spec: Some(ClusterSpec {
                annotations: Some(named("default")),
                ..ClusterSpec::default()
            }),
            ..Cluster::default()
        })?;
        tx.create_secret(Secret {
            id: "secret".to_owned(),
            spec: Some(SecretSpec {
                annotations: Some(named("keys")),
                ..SecretSpec::default()
            }),
            ..Secret::default()
        })
    });
    created.await.unwrap();
    store
}

#[tokio::test]
async fn a_new_leader_repeats_no_attempt_and_a_failure_removes_nothing() {
    let incomplete = "--backup needs --backup-to and --backup-secret";
    for (destination, calls, error) in [
        ("/good", (1, 1), None),
        ("/full", (1, 0), Some("no space")),
        ("", (0, 0), Some(incomplete)),
    ] {
        let (store, counts) = (store_with(destination).await, Arc::new(Counts::default()));
        for _ in 0..2 {
            SwarmBackups(counts.clone())
                .run_if_due(&store)
                .await
                .unwrap();
        }
        assert_eq!(
            (counts.backups.load(SeqCst), counts.removals.load(SeqCst)),
            calls
        );
        assert_eq!(
            failure(&store.view(), OffsetDateTime::now_utc()).as_deref(),
            error
        );
    }
}

#[tokio::test]
async fn a_schedule_that_no_leader_follows_is_a_problem() {
    let view = store_with("/good").await.view();
    let later = OffsetDateTime::now_utc() + MAX_DELAY * 2;
    assert!(failure(&view, later).unwrap().contains("overdue"));
}
