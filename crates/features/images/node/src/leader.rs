//! Repeats a request during a change of leader: an image that was built in the swarm has no other source.

use std::sync::atomic::Ordering;
use std::time::Duration;

use skep_rpc::skep_v1::images_client::ImagesClient;
use tokio::time::timeout;

use super::ImageExchange;

/// How long the managers may take, with an election and the nodes' reports to its winner.
const LEADER_TIMEOUT: Duration = Duration::from_secs(6);

impl ImageExchange {
    /// Sends the request once in each session. None if no leader answers in time.
    pub(crate) async fn ask_leader<R: Clone, T, F>(
        &self,
        request: R,
        send: impl Fn(ImagesClient, R) -> F,
    ) -> Option<T>
    where
        F: Future<Output = tonic::Result<tonic::Response<T>>>,
    {
        let mut sessions = self.managers.subscribe();
        let is_electing = || self.session_ended.lock().elapsed() < LEADER_TIMEOUT;
        let attempts = async {
            while !self.is_dockerd.load(Ordering::Relaxed) {
                let managers = sessions.borrow_and_update().clone();
                if let Some(managers) = managers {
                    if let Ok(answer) = send(ImagesClient::new(managers), request.clone()).await {
                        return Some(answer.into_inner());
                    }
                } else if !is_electing() {
                    break;
                }
                sessions.changed().await.ok()?;
            }
            None
        };
        timeout(LEADER_TIMEOUT, attempts).await.ok()?
    }
}
