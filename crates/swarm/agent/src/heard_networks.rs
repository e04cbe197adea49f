//! The networks whose endpoint tables have been received through the gossip. A node asks for a table when it gets its first
//! task on the network, and a container starts faster than the answers come: it would find no names, and could not answer
//! its clients.

use std::collections::BTreeSet;
use std::sync::Arc;

use tokio::sync::watch;

/// None while the tables do not come out of the gossip. Clones share it.
#[derive(Clone, Debug, Default)]
pub(crate) struct HeardNetworks(Arc<watch::Sender<Option<BTreeSet<String>>>>);

impl HeardNetworks {
    pub(crate) fn set_listening(&self, is_listening: bool) {
        self.0.send_replace(is_listening.then(BTreeSet::new));
    }

    /// Records whether the kernel has the table of a network.
    pub(crate) fn set(&self, network: &str, is_applied: bool) {
        self.0.send_if_modified(|heard| {
            heard.as_mut().is_some_and(|heard| match is_applied {
                true => heard.insert(network.to_owned()),
                false => heard.remove(network),
            })
        });
    }

    /// Waits until the kernel has the tables of these networks, as long as the gossip waits for its members.
    pub(crate) async fn wait_for(&self, networks: &[&str]) {
        let mut heard = self.0.subscribe();
        let all = heard.wait_for(|heard| {
            let heard = heard.as_ref();
            heard.is_none_or(|heard| networks.iter().all(|id| heard.contains(*id)))
        });
        let _ = tokio::time::timeout(skep_gossip::JOIN_TIMEOUT, all).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;
    use tokio::time::Instant;

    async fn waited(heard: &HeardNetworks) -> Duration {
        let start = Instant::now();
        heard.wait_for(&["front", "back"]).await;
        start.elapsed()
    }

    #[tokio::test(start_paused = true)]
    async fn a_task_waits_for_the_tables_of_all_its_networks() {
        let heard = HeardNetworks::default();
        assert_eq!(waited(&heard).await, Duration::ZERO);
        heard.set_listening(true);
        heard.set("front", true);
        assert_eq!(waited(&heard).await, skep_gossip::JOIN_TIMEOUT);
        let later = async {
            tokio::time::sleep(Duration::from_secs(1)).await;
            heard.set("back", true);
        };
        let (waited, ()) = tokio::join!(waited(&heard), later);
        assert_eq!(waited, Duration::from_secs(1));
    }
}
