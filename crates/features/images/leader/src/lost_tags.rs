//! Reports tags of the swarm's registry whose manifest no node serves, as after a restore of the swarm. The tags are
//! kept: a node with their content may come back.

use std::collections::BTreeSet;
use std::time::Duration;

use skep_store::records::Record as _;
use skep_store::{Event, Object};
use skep_supervisor::StatusHandle;

use crate::tags::{self, Tag};
use crate::{ImageParts, part_of};

/// Tags are checked at most this often. One counts as lost after two checks, because nodes need a moment to reconnect.
const CHECK_DELAY: Duration = Duration::from_secs(4);
/// More tags are counted, and not named.
const MAX_NAMED: usize = 20;

/// Keeps `status` degraded while there are such tags. Runs until the store is closed.
pub(crate) async fn watch(parts: &ImageParts, status: &StatusHandle) {
    let (_, mut events) = parts.store.watch();
    let (mut suspects, mut lost) = (BTreeSet::new(), BTreeSet::new());
    let mut _degradation = None;
    loop {
        let reported = parts.reported.notified();
        let unserved = unserved(parts);
        let confirmed: BTreeSet<String> = unserved.intersection(&suspects).cloned().collect();
        if confirmed != lost {
            lost = confirmed;
            _degradation = cause(&lost).map(|error| {
                tracing::warn!(%error, "images of the swarm's registry are unavailable");
                status.degrade(error)
            });
        }
        suspects = unserved;
        let mut is_due = suspects != lost;
        let mut reported = std::pin::pin!(reported);
        let mut delay = std::pin::pin!(tokio::time::sleep(CHECK_DELAY));
        loop {
            tokio::select! {
                () = &mut reported, if !is_due => is_due = true,
                () = &mut delay, if is_due => break,
                event = events.recv() => match event {
                    Some(event) => is_due |= concerns_tags(&event),
                    None => return,
                },
            }
        }
    }
}

fn concerns_tags(event: &Event) -> bool {
    matches!(event.object(), Some(Object::Node(_))) || Tag::name_in(event).is_some()
}

/// The tags whose manifest is on no node that is up, as `repository:tag`.
fn unserved(parts: &ImageParts) -> BTreeSet<String> {
    let repositories = tags::stored(&parts.store.view(), "").unwrap_or_default();
    let holders = parts.holders();
    if repositories.is_empty() || holders.is_truncated() {
        return BTreeSet::new();
    }
    let mut unserved = BTreeSet::new();
    for (repository, tags) in repositories {
        for (tag, digest) in tags {
            if part_of(&digest).is_some_and(|part| !holders.is_served(&part)) {
                unserved.insert(format!("{repository}:{tag}"));
            }
        }
    }
    unserved
}

fn cause(lost: &BTreeSet<String>) -> Option<String> {
    let names: Vec<&str> = lost.iter().take(MAX_NAMED).map(String::as_str).collect();
    let more = match lost.len() - names.len() {
        0 => String::new(),
        more => format!(" and {more} more"),
    };
    (!lost.is_empty()).then(|| {
        format!(
            "no node that is up has the registry's content for {}{more}: start that node, push the image again, or delete the tag",
            names.join(", ")
        )
    })
}
