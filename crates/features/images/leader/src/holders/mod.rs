//! Which nodes have which parts of images, and who gets a part from whom. A pure state machine: times are arguments.
//!
//! A node that requests a part is directed to one source, and at once becomes a source itself, because it forwards what
//! it has received so far. So a part spreads as a tree, and is pulled from a registry once.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use skep_api::ImagePresence;
use skep_objects::skep_v1::ImageTag;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

/// The SHA-256 of a part of an image.
pub type Part = [u8; 32];

/// The maximum number of parts tracked per node. It reports the newest first.
const MAX_PARTS: usize = 5000;
/// A node that has not reported a part for so long does not get it any more.
const TRANSFER_LIFETIME: Duration = Duration::from_secs(600);
/// How long a copy is ignored after its node was allowed to remove it. If it still exists then, it stays.
const REMOVAL_LIFETIME: Duration = Duration::from_secs(300);
/// The cost of a distant node, in layers that a nearby node is serving at the same time.
const DISTANCE: usize = 2;
/// A chain of this many nodes costs as much as one more layer that a node has to serve.
const ROW: usize = 8;

/// A node's report.
#[derive(Debug, Default)]
pub struct PartsReport {
    /// Replaces the node's earlier reports.
    pub is_complete: bool,
    pub added: Vec<Part>,
    pub removed: Vec<Part>,
    pub tags: Vec<ImageTag>,
    /// The address at which it serves parts; without one it serves none.
    pub address: Option<SocketAddr>,
}

#[derive(Debug)]
struct Node {
    address: Option<SocketAddr>,
    parts: BTreeSet<Part>,
    tags: BTreeMap<Part, ImageTag>,
    /// Those that it is removing, and since when.
    going: BTreeMap<Part, Instant>,
    /// Its session with the dispatcher. Nodes without a session are not used as sources.
    ended: CancellationToken,
}

/// A part on its way to a node.
#[derive(Debug)]
struct Transfer {
    /// None: it comes from a registry.
    from: Option<Arc<str>>,
    is_small: bool,
    since: Instant,
}

/// What all nodes have, or are getting.
#[derive(Debug, Default)]
pub struct Holders {
    nodes: BTreeMap<Arc<str>, Node>,
    holders: BTreeMap<Part, BTreeSet<Arc<str>>>,
    /// By part, and by the node that gets it.
    transfers: BTreeMap<Part, BTreeMap<Arc<str>, Transfer>>,
    /// How many layers each node is serving.
    loads: BTreeMap<Arc<str>, usize>,
    tidied: Option<Instant>,
}

impl Holders {
    /// Applies a node's report.
    pub fn report(&mut self, node: &str, report: PartsReport, ended: CancellationToken) {
        if report.is_complete {
            self.forget(node);
            let gone = self.nodes.iter().filter(|(_, it)| it.ended.is_cancelled());
            let gone: Vec<Arc<str>> = gone.map(|(node, _)| node.clone()).collect();
            gone.iter().for_each(|node| self.forget(node));
        }
        let id: Arc<str> = node.into();
        for part in &report.removed {
            remove(&mut self.holders, part, node);
        }
        for part in &report.added {
            self.end_transfer(part, node);
        }
        let entry = self.nodes.entry(id.clone()).or_insert_with(|| Node {
            address: None,
            parts: BTreeSet::new(),
            tags: BTreeMap::new(),
            going: BTreeMap::new(),
            ended: ended.clone(),
        });
        (entry.address, entry.ended) = (report.address, ended);
        for part in &report.removed {
            entry.parts.remove(part);
            entry.going.remove(part);
            entry.tags.remove(part);
        }
        for part in report.added {
            if entry.parts.len() < MAX_PARTS && entry.parts.insert(part) {
                self.holders.entry(part).or_default().insert(id.clone());
            }
        }
        for tag in report.tags {
            if let Some(part) = entry.parts.get(tag.part.as_slice()) {
                entry.tags.insert(*part, tag);
            }
        }
    }

    /// The node that has set a tag last, among those that are up and not the asker.
    pub fn newest(&self, asker: &str, tag: &Part) -> Option<(Arc<str>, Option<ImageTag>)> {
        let holders = self.holders.get(tag)?.iter();
        let others = holders.filter(|node| ***node != *asker && self.address(node).is_some());
        let tags = others.filter_map(|node| Some((node, self.nodes.get(node)?.tags.get(tag))));
        let (node, tag) = tags.max_by_key(|(_, tag)| tag.map(|it| it.unix_nanos))?;
        Some((node.clone(), tag.cloned()))
    }

    /// Forgets what a node has.
    fn forget(&mut self, node: &str) {
        for part in self.nodes.remove(node).into_iter().flat_map(|it| it.parts) {
            remove(&mut self.holders, &part, node);
        }
    }

    /// Whether a node has reported its parts.
    pub fn knows(&self, node: &str) -> bool {
        self.nodes.contains_key(node)
    }

    /// The address at which a node serves parts.
    pub fn address(&self, node: &str) -> Option<SocketAddr> {
        let node = self.nodes.get(node)?;
        node.address.filter(|_| !node.ended.is_cancelled())
    }

    /// Whether a node that is up serves this part.
    pub fn is_served(&self, part: &Part) -> bool {
        let mut holders = self.holders.get(part).into_iter().flatten();
        holders.any(|holder| self.address(holder).is_some())
    }

    /// Whether any node has a part. It is lost only if all of `nodes` have said that they lack it.
    pub fn presence<'a>(
        &self,
        part: &Part,
        mut nodes: impl Iterator<Item = &'a str>,
    ) -> ImagePresence {
        let connected = |id: &str| self.nodes.get(id).filter(|node| !node.ended.is_cancelled());
        let mut holders = self.holders.get(part).into_iter().flatten();
        if holders.any(|holder| connected(holder).is_some()) {
            ImagePresence::Present
        } else if nodes.all(|id| connected(id).is_some_and(|node| node.parts.len() < MAX_PARTS)) {
            ImagePresence::Lost
        } else {
            ImagePresence::Unknown
        }
    }

    /// Whether a node may have more parts than are tracked.
    pub fn is_truncated(&self) -> bool {
        self.nodes
            .values()
            .any(|node| node.parts.len() >= MAX_PARTS)
    }

    /// Whether a node other than this one has any of these parts, and is not removing it.
    pub fn has_other(&self, node: &str, parts: &[Part], now: Instant) -> bool {
        parts.iter().any(|part| {
            let mut holders = self.holders.get(part).into_iter().flatten();
            holders.any(|holder| {
                **holder != *node
                    && self.address(holder).is_some()
                    && !self.is_going(holder, part, now)
            })
        })
    }

    fn is_going(&self, node: &str, part: &Part, now: Instant) -> bool {
        let since = self.nodes.get(node).and_then(|node| node.going.get(part));
        since.is_some_and(|since| now < *since + REMOVAL_LIFETIME)
    }

    /// Lets a node remove parts. For other nodes that want to remove them too, this one no longer counts.
    pub fn let_go(&mut self, node: &str, parts: &[Part], now: Instant) {
        if let Some(node) = self.nodes.get_mut(node) {
            let known = parts.iter().filter(|part| node.parts.contains(*part));
            node.going.extend(known.map(|part| (*part, now)));
        }
    }

    /// Chooses the source from which a node gets a part; `None` means a registry. Sources that failed are not chosen
    /// again. A node that lists itself among them only forwards the part and does not keep it.
    pub fn locate(
        &mut self,
        asker: &str,
        part: Part,
        is_small: bool,
        failed: &[String],
        now: Instant,
    ) -> Option<Arc<str>> {
        self.tidy(now);
        // A source that was itself only waiting for the part has given up, or is unreachable.
        for node in failed {
            self.end_transfer(&part, node);
        }
        self.end_transfer(&part, asker);
        let near = self.nodes.get(asker).and_then(|node| node.address);
        let getting = self.transfers.get(&part).into_iter().flatten();
        let having = self.holders.get(&part).into_iter().flatten();
        let candidates = having.chain(getting.map(|(node, _)| node));
        let candidates = candidates.filter(|node| !failed.iter().any(|it| **it == ***node));
        let costs = candidates.filter_map(|node| {
            let address = self.address(node)?;
            let row = self.row(&part, node, asker)?;
            let load = self.loads.get(node).copied().unwrap_or_default();
            let distance = match near.is_none_or(|near| is_near(near.ip(), address.ip())) {
                true => 0,
                false => DISTANCE * ROW,
            };
            // Small parts transfer at once, apart from the latency between nodes.
            let cost = match is_small {
                true => row * ROW + load,
                false => load * ROW + row,
            };
            Some((cost + distance, node))
        });
        let chosen = costs.min().map(|(_, node)| node.clone());
        if failed.iter().any(|node| node == asker) {
            return chosen;
        }
        if let Some(node) = chosen.as_ref().filter(|_| !is_small) {
            *self.loads.entry(node.clone()).or_default() += 1;
        }
        let transfer = Transfer {
            from: chosen.clone(),
            is_small,
            since: now,
        };
        let transfers = self.transfers.entry(part).or_default();
        transfers.insert(asker.into(), transfer);
        chosen
    }

    /// How many nodes a part goes through before it is at this one. None if the asker is among them: it would wait for
    /// itself.
    fn row(&self, part: &Part, node: &str, asker: &str) -> Option<usize> {
        let transfers = self.transfers.get(part);
        let (mut node, mut row) = (node, 0);
        while node != asker {
            if self.holders.get(part).is_some_and(|it| it.contains(node)) {
                return Some(row);
            }
            let transfer = transfers.and_then(|transfers| transfers.get(node));
            row += 1;
            match transfer.and_then(|transfer| transfer.from.as_deref()) {
                Some(before) if row <= self.nodes.len() => node = before,
                _ => return Some(row),
            }
        }
        None
    }

    fn end_transfer(&mut self, part: &Part, node: &str) {
        let Some(transfers) = self.transfers.get_mut(part) else {
            return;
        };
        let ended = transfers.remove(node);
        if transfers.is_empty() {
            self.transfers.remove(part);
        }
        let from = ended.filter(|it| !it.is_small).and_then(|it| it.from);
        if let Some(from) = from
            && let Some(load) = self.loads.get_mut(&from)
        {
            *load -= 1;
            if *load == 0 {
                self.loads.remove(&from);
            }
        }
    }

    /// Forgets transfers that were not reported again.
    fn tidy(&mut self, now: Instant) {
        if self
            .tidied
            .is_some_and(|then| now < then + TRANSFER_LIFETIME / 10)
        {
            return;
        }
        self.tidied = Some(now);
        let all = self.transfers.iter().flat_map(|(part, transfers)| {
            let old = transfers.iter();
            let old = old.filter(|(_, it)| now >= it.since + TRANSFER_LIFETIME);
            old.map(|(node, _)| (*part, node.clone()))
        });
        let old: Vec<(Part, Arc<str>)> = all.collect();
        for (part, node) in old {
            self.end_transfer(&part, &node);
        }
    }
}

fn remove(holders: &mut BTreeMap<Part, BTreeSet<Arc<str>>>, part: &Part, node: &str) {
    if let Some(nodes) = holders.get_mut(part) {
        nodes.remove(node);
        if nodes.is_empty() {
            holders.remove(part);
        }
    }
}

/// Whether two hosts are probably in one network.
fn is_near(one: IpAddr, other: IpAddr) -> bool {
    match (one, other) {
        (IpAddr::V4(one), IpAddr::V4(other)) => one.octets()[..3] == other.octets()[..3],
        (IpAddr::V6(one), IpAddr::V6(other)) => one.octets()[..8] == other.octets()[..8],
        _ => false,
    }
}

#[cfg(test)]
mod tests;
