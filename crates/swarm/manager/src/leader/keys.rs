//! Keys for the gossip and for encrypted networks. There are three of each. Nodes encrypt with the
//! second oldest and decrypt with all three. Every twelve hours a new key replaces the oldest, so
//! that two nodes always share a key.

use std::time::Duration;

use rand::Rng;
use skep_objects::swarmkit::{Cluster, EncryptionKey, encryption_key::Algorithm};
use skep_store::{Store, Tx, TxError, UpdateError};
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};

use crate::retry;

/// The purposes of the keys. Each has three of its own.
pub const SUBSYSTEMS: [&str; 2] = ["networking:gossip", "networking:ipsec"];
const KEYS_PER_SUBSYSTEM: usize = 3;
const KEY_BYTES: usize = 16;
/// Time between two rotations.
pub const ROTATION: Duration = Duration::from_secs(12 * 3600);

/// Creates the keys of a new swarm, and the logical clock that orders them.
pub fn initial_keys() -> (Vec<EncryptionKey>, u64) {
    let mut clock = u64::from(rand::random::<u16>());
    let mut keys = Vec::with_capacity(SUBSYSTEMS.len() * KEYS_PER_SUBSYSTEM);
    for subsystem in SUBSYSTEMS {
        keys.extend((0..KEYS_PER_SUBSYSTEM).map(|_| new_key(subsystem, &mut clock)));
    }
    (keys, clock)
}

/// Replaces the oldest key of each purpose.
pub fn rotate(cluster: &mut Cluster) {
    let clock = &mut cluster.encryption_key_lamport_clock;
    for subsystem in SUBSYSTEMS {
        let keys = &mut cluster.network_bootstrap_keys;
        let fresh = new_key(subsystem, clock);
        let own = |key: &EncryptionKey| key.subsystem == subsystem;
        while keys.iter().filter(|key| own(key)).count() >= KEYS_PER_SUBSYSTEM {
            let oldest = keys.iter().enumerate().filter(|(_, key)| own(key));
            let Some((index, _)) = oldest.min_by_key(|(_, key)| key.lamport_time) else {
                break;
            };
            keys.remove(index);
        }
        keys.push(fresh);
    }
}

fn new_key(subsystem: &str, clock: &mut u64) -> EncryptionKey {
    *clock += 1;
    let mut key = vec![0; KEY_BYTES];
    rand::rng().fill_bytes(&mut key);
    EncryptionKey {
        subsystem: subsystem.to_owned(),
        algorithm: Algorithm::Aes128Gcm.into(),
        key,
        lamport_time: *clock,
    }
}

fn rotate_in_store(tx: &mut Tx) -> Result<(), TxError> {
    let Some(id) = tx.the_cluster().map(|cluster| cluster.id.clone()) else {
        return Ok(());
    };
    tx.edit_cluster(&id, rotate)?;
    Ok(())
}

/// Runs until `stop` is cancelled or the store stops.
pub async fn run(store: Store, stop: CancellationToken) {
    let mut backoff = retry::backoff();
    let mut is_due = false;
    loop {
        if !is_due {
            tokio::select! {
                () = stop.cancelled() => break,
                () = tokio::time::sleep(ROTATION) => is_due = true,
            }
        }
        match store.update(rotate_in_store).await {
            Ok(()) => {
                info!("network keys rotated");
                backoff.reset();
                is_due = false;
            }
            Err(UpdateError::Refused(error)) => {
                warn!(%error, "rotating network keys failed");
                is_due = false;
            }
            Err(UpdateError::Commit(error)) => {
                info!(%error, "rotating network keys failed, retrying");
                if !retry::wait_for_retry(&error, &mut backoff, &stop).await {
                    break;
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn times(cluster: &Cluster, subsystem: &str) -> Vec<u64> {
        let own = cluster
            .network_bootstrap_keys
            .iter()
            .filter(|key| key.subsystem == subsystem);
        own.map(|key| key.lamport_time).collect()
    }

    #[tokio::test(start_paused = true)]
    async fn a_rotation_that_could_not_be_written_is_tried_again() {
        let store = Store::in_memory();
        let cluster = Cluster {
            id: "c".to_owned(),
            ..Cluster::default()
        };
        store.update(|tx| tx.create_cluster(cluster)).await.unwrap();
        store.refuse(skep_store::CommitError::Transferring);
        let stop = CancellationToken::new();
        let keys = skep_async::spawn(run(store.clone(), stop.clone()));
        tokio::time::sleep(ROTATION + Duration::from_secs(60)).await;
        let (_, mut watch) = store.watch();
        store.accept_up_to(usize::MAX);
        let soon = tokio::time::timeout(Duration::from_secs(10), watch.recv());
        assert!(soon.await.unwrap().is_some());
        stop.cancel();
        keys.await.unwrap();
    }

    #[test]
    fn a_rotation_takes_the_oldest_key_and_leaves_three() {
        let (keys, clock) = initial_keys();
        let mut cluster = Cluster {
            network_bootstrap_keys: keys,
            encryption_key_lamport_clock: clock,
            ..Cluster::default()
        };
        for subsystem in SUBSYSTEMS {
            let before = times(&cluster, subsystem);
            assert_eq!(before.len(), 3);
        }
        let before = SUBSYSTEMS.map(|subsystem| times(&cluster, subsystem));
        rotate(&mut cluster);
        for (subsystem, before) in SUBSYSTEMS.into_iter().zip(before) {
            let after = times(&cluster, subsystem);
            assert_eq!(after[..2], before[1..]);
            assert!(after[2] > clock);
        }
        assert_eq!(cluster.encryption_key_lamport_clock, clock + 2);
    }
}
