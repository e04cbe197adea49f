//! The queue of networks whose endpoints have changed.

use std::collections::VecDeque;

use skep_gossip::NetworkNews;
use tokio::sync::mpsc;

/// Yields only the latest endpoints of each network.
///
/// Applying a removal can take a quarter of a second, and a draining node announces many. If each were applied in turn, this
/// node would still send to tasks that have stopped meanwhile.
pub(super) struct LatestNews {
    receiver: mpsc::Receiver<NetworkNews>,
    /// At most one for each network. A network keeps its place when its endpoints are replaced.
    waiting: VecDeque<NetworkNews>,
}

impl LatestNews {
    pub fn new(receiver: mpsc::Receiver<NetworkNews>) -> Self {
        Self {
            receiver,
            waiting: VecDeque::new(),
        }
    }

    /// `None` when the member has ended.
    pub async fn recv(&mut self) -> Option<NetworkNews> {
        if self.waiting.is_empty() {
            self.waiting.push_back(self.receiver.recv().await?);
        }
        while let Ok(news) = self.receiver.try_recv() {
            let mut waiting = self.waiting.iter_mut();
            match waiting.find(|it| it.network == news.network) {
                Some(outdated) => *outdated = news,
                None => self.waiting.push_back(news),
            }
        }
        self.waiting.pop_front()
    }
}

#[cfg(test)]
mod tests {
    use skep_gossip::{AnnouncedEndpoint, PeerRecord};

    use super::*;

    fn news(network: &str, endpoints: usize) -> NetworkNews {
        let endpoint = AnnouncedEndpoint {
            key: String::new(),
            node: String::new(),
            peer: PeerRecord::default(),
            record: None,
            is_dockerd: true,
        };
        NetworkNews {
            network: network.to_owned(),
            endpoints: vec![endpoint; endpoints],
        }
    }

    #[tokio::test]
    async fn outdated_endpoints_are_skipped_and_networks_take_turns() {
        let (sender, receiver) = mpsc::channel(16);
        let mut latest = LatestNews::new(receiver);
        let send = |network, endpoints| sender.try_send(news(network, endpoints)).unwrap();
        send("a", 3);
        send("b", 3);
        send("a", 2);
        assert_eq!(latest.recv().await, Some(news("a", 2)));
        send("a", 1);
        send("b", 0);
        drop(sender);
        assert_eq!(latest.recv().await, Some(news("b", 0)));
        assert_eq!(latest.recv().await, Some(news("a", 1)));
        assert_eq!(latest.recv().await, None);
    }
}
