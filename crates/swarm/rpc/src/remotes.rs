//! The managers that a node knows. Each has a weight that depends on how well it responds.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::{Mutex, MutexGuard};
use skep_objects::swarmkit::Peer;
use tokio::sync::watch;

const WEIGHT_STEP: f64 = 10.0;
const MAX_WEIGHT: f64 = 256.0;
/// The lowest chance, so that a manager with many failures is still tried now and then.
const MIN_SHARE: f64 = 0.001;

/// The known managers, shared by everything on a node that calls them. Clones share them too.
#[derive(Clone, Debug)]
pub struct Remotes {
    inner: Arc<Mutex<BTreeMap<String, Remote>>>,
    changed: Arc<watch::Sender<u64>>,
    translated: Option<SocketAddr>,
    /// Whether the last call that has failed went to `translated`.
    has_translated_failed: Arc<AtomicBool>,
}

#[derive(Clone, Debug)]
struct Remote {
    node_id: String,
    weight: f64,
}

impl Remotes {
    /// Creates the set with these managers.
    pub fn new(peers: impl IntoIterator<Item = Peer>) -> Self {
        let remotes = Self {
            inner: Arc::default(),
            changed: Arc::new(watch::Sender::new(0)),
            translated: None,
            has_translated_failed: Arc::default(),
        };
        remotes.replace(peers.into_iter().map(|peer| (peer, 0)));
        remotes
    }

    /// Adds the address at which a router leads to a manager whose advertised address this node does not reach.
    #[must_use]
    pub fn with_translated(self, translated: Option<SocketAddr>) -> Self {
        Self { translated, ..self }
    }

    /// That address.
    pub fn translated(&self) -> Option<SocketAddr> {
        self.translated
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<String, Remote>> {
        self.inner.lock()
    }

    /// Replaces the managers by those that a manager sent. The weight of a known one moves half way
    /// to the new value.
    pub fn replace(&self, peers: impl IntoIterator<Item = (Peer, i64)>) {
        let mut new = BTreeMap::new();
        let is_changed = {
            let mut known = self.lock();
            for (peer, weight) in peers {
                let old = known.get(&peer.addr).map_or(0.0, |r| r.weight);
                let weight = if weight == 0 {
                    old
                } else {
                    moved(old, weight as f64)
                };
                new.insert(
                    peer.addr,
                    Remote {
                        node_id: peer.node_id,
                        weight,
                    },
                );
            }
            let is_changed = new
                .iter()
                .map(|(a, r)| (a, &r.node_id))
                .ne(known.iter().map(|(a, r)| (a, &r.node_id)));
            *known = new;
            is_changed
        };
        if is_changed {
            self.changed.send_modify(|n| *n += 1);
        }
    }

    /// Signals changes of the set, but not of weights. Used to save the set to disk.
    pub fn watch(&self) -> watch::Receiver<u64> {
        self.changed.subscribe()
    }

    /// The known managers.
    pub fn peers(&self) -> Vec<Peer> {
        let lock = self.lock();
        lock.iter()
            .map(|(addr, r)| Peer {
                node_id: r.node_id.clone(),
                addr: addr.clone(),
            })
            .collect()
    }

    /// Selects the translated address unless it has just failed, or a random manager by weight. Excluded addresses are used only if there is no other.
    pub fn pick(&self, excluded: &[&str]) -> Option<Peer> {
        let translated = self
            .translated
            .filter(|_| !self.has_translated_failed.load(Ordering::Relaxed));
        let translated = translated.map(|addr| addr.to_string());
        if let Some(addr) = translated.filter(|addr| !excluded.contains(&addr.as_str())) {
            let node_id = String::new();
            return Some(Peer { node_id, addr });
        }
        let lock = self.lock();
        let draw = |candidates: Vec<(&String, &Remote)>| {
            let weight = |r: &Remote| r.weight.max(0.0) + MIN_SHARE;
            let total: f64 = candidates.iter().map(|(_, r)| weight(r)).sum();
            let mut at = rand::random::<f64>() * total;
            let found = candidates.iter().find(|(_, r)| {
                at -= weight(r);
                at < 0.0
            });
            let (addr, remote) = found.or(candidates.last())?;
            Some(Peer {
                node_id: remote.node_id.clone(),
                addr: (*addr).clone(),
            })
        };
        let wanted = lock
            .iter()
            .filter(|(addr, _)| !excluded.contains(&addr.as_str()))
            .collect();
        draw(wanted).or_else(|| draw(lock.iter().collect()))
    }

    /// Records a successful call.
    pub fn succeeded(&self, addr: &str) {
        self.observe(addr, WEIGHT_STEP);
    }

    /// Records a failed call.
    pub fn failed(&self, addr: &str) {
        let is_translated = self.translated.is_some_and(|it| it.to_string() == addr);
        self.has_translated_failed
            .store(is_translated, Ordering::Relaxed);
        self.observe(addr, -WEIGHT_STEP);
    }

    fn observe(&self, addr: &str, towards: f64) {
        if let Some(remote) = self.lock().get_mut(addr) {
            remote.weight = moved(remote.weight, towards);
        }
    }
}

fn moved(weight: f64, towards: f64) -> f64 {
    (weight + (towards - weight) / 2.0).clamp(-MAX_WEIGHT, MAX_WEIGHT)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn peer(addr: &str) -> Peer {
        Peer {
            node_id: format!("node-{addr}"),
            addr: addr.to_owned(),
        }
    }

    #[test]
    fn a_failing_manager_is_hardly_drawn() {
        let remotes = Remotes::new([peer("a"), peer("b")]);
        for _ in 0..5 {
            remotes.failed("a");
            remotes.succeeded("b");
        }
        let drawn_a = (0..1000)
            .filter(|_| remotes.pick(&[]).unwrap().addr == "a")
            .count();
        assert!(drawn_a < 10, "{drawn_a}");
    }

    #[test]
    fn the_only_manager_is_drawn_even_when_excluded() {
        let remotes = Remotes::new([peer("a")]);
        assert_eq!(remotes.pick(&["a"]).unwrap().addr, "a");
        assert!(Remotes::new([]).pick(&[]).is_none());
    }

    #[test]
    fn a_new_list_forgets_the_others() {
        let remotes = Remotes::new([peer("a"), peer("b")]);
        let watch = remotes.watch();
        remotes.replace([(peer("b"), 10), (peer("a"), 10)]);
        assert!(!watch.has_changed().unwrap());
        remotes.replace([(peer("b"), 10)]);
        assert!(watch.has_changed().unwrap());
        assert_eq!(remotes.peers(), [peer("b")]);
    }
}
