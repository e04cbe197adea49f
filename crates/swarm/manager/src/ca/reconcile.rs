//! The leader's part in a root rotation. It tells nodes to renew their certificates, a few at a
//! time, and replaces the old root when all have done so.

use std::time::Duration;

use skep_objects::swarmkit::{
    Cluster, IssuanceStatus, Node, NodeTlsInfo, RootCa, RootRotation, issuance_status::State,
};
use skep_rpc::{IssuerInfo, RootBundle, RootDigest};
use skep_store::{CommitError, Event, Object, Store, Tx, TxError, UpdateError, View, Watch};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};

use super::tokens::new_tokens;
use crate::retry;

/// Pause between two rounds, when more nodes must renew than one round allows.
const ROUND_PAUSE: Duration = Duration::from_secs(3);
/// Nodes asked to renew in one round. Each renewal is work for the managers.
const NODES_PER_ROUND: usize = 30;

/// What a round of the rotation has to do.
#[derive(Debug, PartialEq)]
pub enum Round {
    /// No rotation runs.
    Idle,
    /// Tell these nodes to renew. The list is empty while all remaining nodes have been asked and not renewed
    /// yet.
    Renew(Vec<String>),
    /// Replace the old root: every node has a certificate of the new one.
    Finish(RootRotation),
}

/// Decides what the next round does.
pub fn plan(view: &View) -> Round {
    let rotation = view
        .the_cluster()
        .and_then(|cluster| cluster.root_ca.as_ref()?.root_rotation.clone());
    let Some(rotation) = rotation else {
        return Round::Idle;
    };
    let issuer = RootBundle::from_pem(&rotation.ca_cert)
        .ok()
        .and_then(|root| root.first_as_issuer());
    let Some(issuer) = issuer else {
        warn!("root CA rotation is blocked: the new root CA cannot be read");
        return Round::Renew(Vec::new());
    };
    let mut left = view
        .nodes()
        .filter(|node| !has_converged(node, &issuer))
        .peekable();
    if left.peek().is_none() {
        return Round::Finish(rotation);
    }
    let unasked = left
        .filter(|node| !is_asked_to_renew(node))
        .take(NODES_PER_ROUND);
    Round::Renew(unasked.map(|node| node.id.clone()).collect())
}

fn has_converged(node: &Node, issuer: &IssuerInfo) -> bool {
    let info: Option<&NodeTlsInfo> = node
        .description
        .as_ref()
        .and_then(|description| description.tls_info.as_ref());
    info.is_some_and(|info| {
        info.cert_issuer_subject == issuer.subject
            && info.cert_issuer_public_key == issuer.public_key
    })
}

fn is_asked_to_renew(node: &Node) -> bool {
    let status = node
        .certificate
        .as_ref()
        .and_then(|certificate| certificate.status.as_ref());
    matches!(
        status.map(IssuanceStatus::state),
        Some(State::Renew | State::Pending | State::Rotate)
    )
}

/// Tells a node to renew.
pub fn ask_to_renew(tx: &mut Tx, node: &str) -> Result<(), TxError> {
    if tx.node(node).is_none_or(|node| is_asked_to_renew(node)) {
        return Ok(());
    }
    tx.edit_node(node, |node| {
        let certificate = node.certificate.get_or_insert_default();
        let status = certificate.status.get_or_insert_default();
        status.state = State::Rotate.into();
    })?;
    Ok(())
}

/// Replaces the old root by the new one, unless the rotation was changed meanwhile.
pub fn finish(tx: &mut Tx, rotation: &RootRotation) -> Result<(), TxError> {
    let Some(cluster) = tx.the_cluster().cloned() else {
        return Ok(());
    };
    let running = cluster
        .root_ca
        .as_ref()
        .and_then(|root| root.root_rotation.as_ref());
    if running != Some(rotation) {
        return Ok(());
    }
    tx.edit_cluster(&cluster.id, |cluster: &mut Cluster| {
        let last_forced_rotation = cluster
            .root_ca
            .as_ref()
            .map_or(0, |root| root.last_forced_rotation);
        cluster.root_ca = Some(RootCa {
            ca_key: rotation.ca_key.clone(),
            ca_cert: rotation.ca_cert.clone(),
            ca_cert_hash: RootDigest::of(&rotation.ca_cert).to_hash_string(),
            join_tokens: Some(new_tokens(&rotation.ca_cert)),
            root_rotation: None,
            last_forced_rotation,
        });
    })?;
    Ok(())
}

/// Runs until `stop` is cancelled or the store stops. A failed write is repeated in the next round.
pub async fn run(store: Store, stop: CancellationToken) {
    let (mut view, mut watch) = store.watch();
    let mut last_asked = None;
    loop {
        let wait = match step(&store, &view, &mut last_asked).await {
            Ok(wait) => wait,
            Err(CommitError::Stopped) => return,
            Err(error) => {
                info!(%error, "root CA rotation interrupted, trying again");
                Some(ROUND_PAUSE)
            }
        };
        tokio::select! {
            () = stop.cancelled() => return,
            changed = certificates_changed(&mut watch) => if changed.is_none() { return },
            () = tokio::time::sleep(wait.unwrap_or_default()), if wait.is_some() => {}
        }
        view = store.view();
    }
}

/// Runs one round. Returns how long to wait for the next one if nothing happens before. `last_asked` is when
/// nodes were last asked to renew.
async fn step(
    store: &Store,
    view: &View,
    last_asked: &mut Option<Instant>,
) -> Result<Option<Duration>, CommitError> {
    match plan(view) {
        Round::Idle => Ok(None),
        // The loop wakes up when the store has their new certificates.
        Round::Renew(nodes) if nodes.is_empty() => Ok(None),
        Round::Renew(nodes) => {
            let next = last_asked.map_or_else(Instant::now, |at| at + ROUND_PAUSE);
            let wait = next.saturating_duration_since(Instant::now());
            if wait.is_zero() {
                retry::write_each(store, &nodes, |tx, id| ask_to_renew(tx, id)).await?;
                *last_asked = Some(Instant::now());
                return Ok(Some(ROUND_PAUSE));
            }
            Ok(Some(wait))
        }
        Round::Finish(rotation) => match store.update(|tx| finish(tx, &rotation)).await {
            Ok(()) => {
                info!("root CA rotation finished");
                Ok(None)
            }
            Err(UpdateError::Commit(error)) => Err(error),
            Err(UpdateError::Refused(error)) => {
                warn!(%error, "finishing a root CA rotation failed");
                Ok(Some(ROUND_PAUSE))
            }
        },
    }
}

/// Waits until a root or a node's certificate changes. Returns none when the store is stopped.
async fn certificates_changed(watch: &mut Watch) -> Option<()> {
    let of = |node: &Node| {
        let description = node.description.as_ref();
        let info = description.and_then(|description| description.tls_info.clone());
        (info, node.certificate.as_ref().map(|c| c.status.clone()))
    };
    loop {
        match watch.recv().await? {
            Event::Created(Object::Cluster(_) | Object::Node(_))
            | Event::Removed(Object::Node(_))
            | Event::Updated {
                new: Object::Cluster(_),
                ..
            } => return Some(()),
            Event::Updated {
                old: Object::Node(old),
                new: Object::Node(new),
            } if of(&old) != of(&new) => return Some(()),
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use skep_objects::swarmkit::{CaConfig, ClusterSpec, NodeDescription};
    use skep_objects::timestamp::timestamp;

    use super::*;
    use crate::ca::{expiry::date_time, rotation::plan_root, seed::new_root_ca};

    /// A swarm with one node that begins to rotate its root.
    async fn rotating() -> (Store, IssuerInfo) {
        let now = timestamp(std::time::SystemTime::now());
        let mut cluster = Cluster {
            id: "c".to_owned(),
            spec: Some(ClusterSpec {
                ca_config: Some(CaConfig {
                    force_rotate: 1,
                    ..Default::default()
                }),
                ..Default::default()
            }),
            root_ca: Some(new_root_ca(date_time(&now)).unwrap()),
            ..Default::default()
        };
        plan_root(&mut cluster, now).unwrap();
        let rotation = cluster.root_ca.as_ref().unwrap().root_rotation.as_ref();
        let root = RootBundle::from_pem(&rotation.unwrap().ca_cert).unwrap();
        let store = Store::in_memory();
        store.update(|tx| tx.create_cluster(cluster)).await.unwrap();
        let node = Node {
            id: "n".to_owned(),
            ..Default::default()
        };
        store.update(|tx| tx.create_node(node)).await.unwrap();
        (store, root.first_as_issuer().unwrap())
    }

    #[tokio::test(start_paused = true)]
    async fn nobody_waits_for_a_round_when_there_is_something_to_do() {
        let (store, issuer) = rotating().await;
        let (_, mut watch) = store.watch();
        let begun = Instant::now();
        let stop = CancellationToken::new();
        let running = skep_async::spawn(run(store.clone(), stop.clone()));
        let mut view = store.view();
        while !is_asked_to_renew(view.node("n").unwrap()) {
            view = watch.recv_commit().await.unwrap().view;
        }
        let renewed = store.update(|tx| {
            tx.edit_node("n", |node| {
                let tls_info = Some(NodeTlsInfo {
                    cert_issuer_subject: issuer.subject.clone(),
                    cert_issuer_public_key: issuer.public_key.clone(),
                    ..Default::default()
                });
                node.description = Some(NodeDescription {
                    tls_info,
                    ..Default::default()
                });
            })
        });
        renewed.await.unwrap();
        let rotates = |view: &View| {
            let root = view.the_cluster().unwrap().root_ca.as_ref();
            root.unwrap().root_rotation.is_some()
        };
        while rotates(&view) {
            view = watch.recv_commit().await.unwrap().view;
        }
        assert!(begun.elapsed() < Duration::from_secs(1));
        stop.cancel();
        running.await.unwrap();
    }
}
