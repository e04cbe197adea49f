//! Questions that any node, also a worker, asks the leader on behalf of a request.

use std::collections::BTreeSet;
use std::time::Duration;

use futures::stream::{FuturesUnordered, StreamExt as _};
use skep_rpc::skep_v1::local_data_client::LocalDataClient;
use tonic::transport::Channel;
use tonic::{Code, Response, Status};

use crate::SwarmNode;

/// How long the managers may take to answer: longer than an election.
const LEADER_TIMEOUT: Duration = Duration::from_secs(20);
/// The time between the starts of two attempts.
const RETRY_DELAY: Duration = Duration::from_secs(1);
const ATTEMPTS: u8 = 20;
/// Refusals that another attempt would not change.
const FINAL: [Code; 4] = [
    Code::InvalidArgument,
    Code::NotFound,
    Code::PermissionDenied,
    Code::Unimplemented,
];

impl SwarmNode {
    /// The volumes of this node that services claim, or why that is unknown.
    pub async fn claimed_volumes(&self) -> Result<BTreeSet<String>, String> {
        let ask = |channel: Channel| async move { LocalDataClient::new(channel).claimed(()).await };
        match self.ask_leader(ask).await {
            Some(Ok(text)) => serde_json::from_slice(&text).map_err(|error| error.to_string()),
            // dockerd and earlier releases protect no volume.
            Some(Err(status)) if status.code() == Code::Unimplemented => Ok(BTreeSet::new()),
            Some(Err(status)) => Err(status.message().to_owned()),
            None => Ok(BTreeSet::new()),
        }
    }

    /// Asks one manager after the other, without waiting for one that is down. `None` if this node is in no swarm.
    pub async fn ask_leader<F>(&self, ask: impl Fn(Channel) -> F) -> Option<Result<Vec<u8>, Status>>
    where
        F: Future<Output = Result<Response<Vec<u8>>, Status>>,
    {
        // A node that is locked or still starting has no channel, but is a member.
        if self.refuse_member().is_ok() {
            return None;
        }
        let (ask, mut attempts) = (&ask, FuturesUnordered::new());
        for number in 0..ATTEMPTS {
            attempts.push(async move {
                tokio::time::sleep(RETRY_DELAY * u32::from(number)).await;
                Some(ask(self.channel(number.into()).await.ok()?).await)
            });
        }
        let first = async {
            loop {
                match attempts.next().await? {
                    Some(Err(status)) if !FINAL.contains(&status.code()) => {}
                    Some(answer) => return Some(answer.map(Response::into_inner)),
                    None => {}
                }
            }
        };
        let answer = tokio::time::timeout(LEADER_TIMEOUT, first)
            .await
            .ok()
            .flatten();
        Some(answer.unwrap_or_else(|| Err(Status::unavailable("the managers do not answer"))))
    }
}
