//! The leader's signing loop. It answers the certificate requests in the store.

use std::time::Duration;

use skep_objects::swarmkit::{
    Certificate, IssuanceStatus, Node, issuance_status::State, node_spec::Membership,
};
use skep_rpc::NodeIdentity;
use skep_store::{CommitError, Event, Object, Store, Tx, TxError, View, Watch};
use time::OffsetDateTime;
use tokio_util::sync::CancellationToken;
use tracing::{debug, info, warn};

use super::external;
use super::signer::{SignError, current_signer, sign};
use crate::retry;

/// Pause before requests without a signer are tried again.
const RETRY_PAUSE: Duration = Duration::from_secs(10);

/// Whether the node waits for a certificate and may have one.
pub fn wants_certificate(node: &Node) -> bool {
    let state = node
        .certificate
        .as_ref()
        .and_then(|certificate| certificate.status.as_ref());
    let accepted = node
        .spec
        .as_ref()
        .is_some_and(|spec| spec.membership() == Membership::Accepted);
    match state.map(IssuanceStatus::state) {
        Some(State::Renew) => true,
        Some(State::Pending) => accepted,
        _ => false,
    }
}

/// The answer to one request.
#[derive(Debug)]
pub struct SigningOutcome {
    node: String,
    csr: Vec<u8>,
    state: State,
    chain: Vec<u8>,
    error: String,
}

/// Signs the requests. Leaves out those that a later try may still answer.
pub fn plan<'a>(
    view: &View,
    nodes: impl Iterator<Item = &'a Node>,
    now: OffsetDateTime,
) -> Vec<SigningOutcome> {
    let Some(cluster) = view.the_cluster() else {
        return Vec::new();
    };
    let mut waiting = nodes.filter(|node| wants_certificate(node)).peekable();
    if waiting.peek().is_none() {
        return Vec::new();
    }
    let signer = match current_signer(cluster) {
        Ok(signer) => signer,
        Err(error) => {
            warn!(%error, "signing certificates failed");
            return Vec::new();
        }
    };
    let outcomes = waiting.filter_map(|node| {
        let certificate = node.certificate.as_ref()?;
        outcome(
            node,
            certificate,
            sign(&signer, cluster, node, certificate, now),
        )
    });
    outcomes.collect()
}

/// Asks the external CA instead. The first request without an answer ends the round, and the next
/// round follows soon.
async fn ask_external(
    store: &Store,
    view: &View,
    urls: &[String],
    identity: &NodeIdentity,
    nodes: &[Node],
    now: OffsetDateTime,
) -> Vec<SigningOutcome> {
    let mut outcomes = Vec::new();
    let Some(cluster) = view.the_cluster() else {
        return outcomes;
    };
    for node in nodes.iter().filter(|node| wants_certificate(node)) {
        let Some(certificate) = &node.certificate else {
            continue;
        };
        // The external CA takes a while, so another round may have answered the request meanwhile.
        let stored = store.view();
        if !stored.node(&node.id).is_some_and(|n| wants_certificate(n)) {
            continue;
        }
        let signed = external::sign(cluster, urls, identity, node, now).await;
        if let Err(error) = &signed {
            warn!(node.id, %error, "external CA failed to sign a certificate");
        }
        match outcome(node, certificate, signed) {
            Some(outcome) => outcomes.push(outcome),
            None => break,
        }
    }
    outcomes
}

fn outcome(
    node: &Node,
    certificate: &Certificate,
    signed: Result<Vec<u8>, SignError>,
) -> Option<SigningOutcome> {
    let (state, chain, error) = match signed {
        Ok(chain) => (State::Issued, chain, String::new()),
        Err(error) if error.is_transient() => return None,
        Err(error) => {
            warn!(node.id, %error, "certificate request refused");
            (State::Failed, Vec::new(), error.to_string())
        }
    };
    Some(SigningOutcome {
        node: node.id.clone(),
        csr: certificate.csr.clone(),
        state,
        chain,
        error,
    })
}

impl SigningOutcome {
    /// Writes the answer, unless the node was removed or has sent a new request.
    pub fn write(&self, tx: &mut Tx) -> Result<(), TxError> {
        let Some(node) = tx.node(&self.node) else {
            return Ok(());
        };
        let same = node
            .certificate
            .as_ref()
            .is_some_and(|certificate| certificate.csr == self.csr);
        if !same || !wants_certificate(node) {
            return Ok(());
        }
        tx.edit_node(&self.node, |node| {
            let certificate = node.certificate.get_or_insert_default();
            certificate.status = Some(IssuanceStatus {
                state: self.state.into(),
                err: self.error.clone(),
            });
            if self.state == State::Issued {
                certificate.certificate.clone_from(&self.chain);
            }
        })?;
        debug!(node.id = self.node, state = ?self.state, "certificate request answered");
        Ok(())
    }
}

/// Runs until `stop` is cancelled or the store stops.
pub async fn run(store: Store, identity: NodeIdentity, stop: CancellationToken) {
    let (view, mut watch) = store.watch();
    let mut next = waiting(view);
    let mut backoff = retry::backoff();
    let mut rounds = tokio::time::interval(RETRY_PAUSE);
    rounds.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    loop {
        let answered = tokio::select! {
            () = stop.cancelled() => return,
            answered = answer(&store, &identity, &next.0, &next.1) => answered,
        };
        if let Err(error) = answered {
            info!(%error, "storing signed certificates failed, retrying");
            if !retry::wait_for_retry(&error, &mut backoff, &stop).await {
                return;
            }
            next = waiting(store.view());
            continue;
        }
        backoff.reset();
        next = tokio::select! {
            () = stop.cancelled() => return,
            next = next_requests(&mut watch) => match next {
                Some(next) => next,
                None => return,
            },
            _ = rounds.tick() => waiting(store.view()),
        };
    }
}

/// All nodes that wait for a certificate.
fn waiting(view: View) -> (View, Vec<Node>) {
    let nodes = view.nodes().filter(|node| wants_certificate(node));
    let nodes = nodes.map(|node| Node::clone(node)).collect();
    (view, nodes)
}

/// Waits for the next transaction with new requests, and returns their nodes.
async fn next_requests(watch: &mut Watch) -> Option<(View, Vec<Node>)> {
    loop {
        let commit = watch.recv_commit().await?;
        let waiting = commit.events.iter().filter_map(|event| match event {
            Event::Created(Object::Node(node))
            | Event::Updated {
                new: Object::Node(node),
                ..
            } => wants_certificate(node).then(|| Node::clone(node)),
            _ => None,
        });
        let waiting: Vec<Node> = waiting.collect();
        if !waiting.is_empty() {
            return Some((commit.view, waiting));
        }
    }
}

async fn answer(
    store: &Store,
    identity: &NodeIdentity,
    view: &View,
    nodes: &[Node],
) -> Result<(), CommitError> {
    let now = OffsetDateTime::now_utc();
    let urls = view.the_cluster().map(|cluster| external::urls(cluster));
    let outcomes = match urls.filter(|urls| !urls.is_empty()) {
        Some(urls) => ask_external(store, view, &urls, identity, nodes, now).await,
        None => plan(view, nodes.iter(), now),
    };
    // An answer that cannot be stored concerns only its own node.
    retry::write_each(store, &outcomes, |tx, outcome| outcome.write(tx)).await
}
