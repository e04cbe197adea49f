//! Tells the managers which parts of images are here: all at the beginning of a session, then what changes.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::Ordering;
use std::time::Duration;

use skep_agent::ManagerSession;
use skep_image::TagInfo;
use skep_objects::skep_v1::{ImageReport, ImageTag};
use skep_rpc::{CALL_TIMEOUT, skep_v1::images_client::ImagesClient};
use tokio::time::{Instant, timeout};
use tonic::transport::Channel;
use tonic::{Code, Status};

use super::{ImageExchange, part_of};

/// Parts that are reported, those of the newest images first.
const MAX_PARTS: usize = 5000;
/// Changes within this time after a report are reported together, unless a caller waits or a tag has changed.
const BATCH_DELAY: Duration = Duration::from_millis(200);

/// The managers are no longer to be asked.
struct Leave<'a>(&'a ImageExchange);

impl Drop for Leave<'_> {
    fn drop(&mut self) {
        *self.0.session_ended.lock() = Instant::now();
        self.0.managers.send_replace(None);
    }
}

impl ImageExchange {
    /// Reports until a call fails.
    pub(crate) async fn attend(&self, session: &ManagerSession) -> Status {
        self.managers.send_replace(Some(session.channel.clone()));
        let _leave = Leave(self);
        let error = self.report(session.channel.clone(), &session.id).await;
        if error.code() == Code::Unimplemented {
            self.is_dockerd.store(true, Ordering::Relaxed);
        }
        error
    }

    /// Reports everything, and then each change, until a call fails.
    async fn report(&self, channel: Channel, session_id: &str) -> Status {
        let mut client = ImagesClient::new(channel);
        let mut changes = self.images.changes();
        let mut is_bound = self.port.is_bound();
        let mut known: Option<(BTreeSet<Vec<u8>>, String)> = None;
        let mut tags = BTreeMap::new();
        loop {
            let change = *changes.borrow_and_update();
            let addr = is_bound
                .borrow_and_update()
                .then(|| self.port.addr().to_string());
            // Read before the parts: the leader ignores a tag that is not among them.
            let known_tags = std::mem::replace(&mut tags, self.images.tag_infos());
            let now = (self.parts(), addr.unwrap_or_default());
            if known.as_ref() != Some(&now) || known_tags != tags {
                let (before, _) = known.clone().unwrap_or_default();
                let report = ImageReport {
                    session_id: session_id.to_owned(),
                    complete: known.is_none(),
                    added: now.0.difference(&before).cloned().collect(),
                    removed: before.difference(&now.0).cloned().collect(),
                    addr: now.1.clone(),
                    tags: changed_tags(&known_tags, &tags),
                };
                match timeout(CALL_TIMEOUT, client.report(report)).await {
                    Ok(Ok(_)) => {
                        self.is_dockerd.store(false, Ordering::Relaxed);
                        self.status.succeeded();
                    }
                    Ok(Err(status)) => return status,
                    Err(_) => return Status::deadline_exceeded("the managers do not answer"),
                }
                known = Some(now);
            }
            self.told.send_replace(change);
            let next = Instant::now() + BATCH_DELAY;
            let changed = async {
                tokio::select! {
                    changed = changes.changed() => changed.is_ok(),
                    changed = is_bound.changed() => changed.is_ok(),
                }
            };
            if !changed.await {
                return Status::cancelled("the image store is closed");
            }
            // A deployment at another node may follow a build at once.
            while self.images.tag_infos() == tags {
                tokio::select! {
                    () = tokio::time::sleep_until(next) => break,
                    () = self.hurry.notified() => break,
                    Ok(()) = changes.changed() => {}
                }
            }
        }
    }

    fn parts(&self) -> BTreeSet<Vec<u8>> {
        let parts = self.images.served_parts();
        let parts = parts.iter().filter_map(|digest| part_of(digest));
        parts.take(MAX_PARTS).collect()
    }
}

fn changed_tags(
    known: &BTreeMap<String, TagInfo>,
    now: &BTreeMap<String, TagInfo>,
) -> Vec<ImageTag> {
    let changed = now
        .iter()
        .filter(|(tag, info)| known.get(*tag) != Some(info));
    let tags = changed.filter_map(|(tag, info)| {
        Some(ImageTag {
            part: part_of(tag)?,
            unix_nanos: info.unix_nanos,
            is_built: info.is_built,
        })
    });
    tags.take(MAX_PARTS).collect()
}
