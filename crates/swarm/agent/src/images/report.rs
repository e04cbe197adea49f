//! Tells the managers which parts of images are here: all at the beginning of a session, then what changes.

use std::collections::BTreeSet;
use std::sync::atomic::Ordering;
use std::time::Duration;

use skep_objects::skep_v1::ImageReport;
use skep_rpc::{Backoff, CALL_TIMEOUT, skep_v1::images_client::ImagesClient};
use tokio::time::{Instant, timeout};
use tonic::transport::Channel;
use tonic::{Code, Status};
use tracing::debug;

use super::{ImageExchange, part_of};
use crate::session::SessionError;

/// Parts that are told, those of the newest images first.
const MAX_PARTS: usize = 5000;
/// Changes within this time after a report are told together, unless somebody waits.
const GATHER: Duration = Duration::from_millis(200);

/// The managers are no longer to be asked.
struct Leave<'a>(&'a ImageExchange);

impl Drop for Leave<'_> {
    fn drop(&mut self) {
        self.0.managers.send_replace(None);
    }
}

impl ImageExchange {
    /// Reports for as long as the session lasts.
    pub(crate) async fn attend(&self, channel: Channel, session_id: String) -> SessionError {
        self.managers.send_replace(Some(channel.clone()));
        let _leave = Leave(self);
        let mut backoff = Backoff::doubling(Duration::from_millis(50), Duration::from_secs(5));
        loop {
            match self
                .report(channel.clone(), &session_id, &mut backoff)
                .await
            {
                status if status.code() == Code::Unimplemented => {
                    debug!("manager does not know who has which images");
                    self.is_dockerd.store(true, Ordering::Relaxed);
                    self.managers.send_replace(None);
                    return std::future::pending().await;
                }
                error => debug!(%error, "report of images is sent again"),
            }
            tokio::time::sleep(backoff.next_delay()).await;
        }
    }

    /// Tells everything, and then each change, until that fails.
    async fn report(&self, channel: Channel, session_id: &str, backoff: &mut Backoff) -> Status {
        let mut client = ImagesClient::new(channel);
        let mut changes = self.images.changes();
        let mut is_bound = self.port.is_bound();
        let mut known: Option<(BTreeSet<Vec<u8>>, String)> = None;
        loop {
            let change = *changes.borrow_and_update();
            is_bound.borrow_and_update();
            let addr = self.port.addr().map(|addr| addr.to_string());
            let now = (self.parts(), addr.unwrap_or_default());
            if known.as_ref() != Some(&now) {
                let (before, _) = known.clone().unwrap_or_default();
                let report = ImageReport {
                    session_id: session_id.to_owned(),
                    complete: known.is_none(),
                    added: now.0.difference(&before).cloned().collect(),
                    removed: before.difference(&now.0).cloned().collect(),
                    addr: now.1.clone(),
                };
                match timeout(CALL_TIMEOUT, client.report(report)).await {
                    Ok(Ok(_)) => {
                        self.is_dockerd.store(false, Ordering::Relaxed);
                        backoff.reset();
                    }
                    Ok(Err(status)) => return status,
                    Err(_) => return Status::deadline_exceeded("the managers do not answer"),
                }
                known = Some(now);
            }
            self.told.send_replace(change);
            let next = Instant::now() + GATHER;
            let changed = async {
                tokio::select! {
                    changed = changes.changed() => changed.is_ok(),
                    changed = is_bound.changed() => changed.is_ok(),
                }
            };
            if !changed.await {
                return Status::cancelled("there are no images any more");
            }
            tokio::select! {
                () = tokio::time::sleep_until(next) => {}
                () = self.hurry.notified() => {}
            }
        }
    }

    fn parts(&self) -> BTreeSet<Vec<u8>> {
        let parts = self.images.served_parts();
        let parts = parts.iter().filter_map(|digest| part_of(digest));
        parts.take(MAX_PARTS).collect()
    }
}
