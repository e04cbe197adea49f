//! Members on this machine's loopback, whose managers replace the keys while they talk.

#![allow(clippy::unwrap_used)] // helpers of tests panic as tests do

use std::net::IpAddr;
use std::time::Duration;

use skep_gossip::{
    EndpointRecord, GossipKey, Member, MemberConfig, NetworkNews, OwnEndpoint, PORT, Part,
    PeerRecord,
};
use tokio::net::TcpListener;
use tokio::sync::{mpsc, watch};
use tokio_util::sync::CancellationToken;

/// Far more than a change takes, which is sent at once and again in rounds.
const DEADLINE: Duration = Duration::from_secs(10);
const NETWORK: &str = "n";
const MEMBERS: [[u8; 4]; 2] = [[127, 0, 79, 1], [127, 0, 79, 2]];

struct Talker {
    part: watch::Sender<Part>,
    news: mpsc::Receiver<NetworkNews>,
}

impl Talker {
    async fn start(number: usize, leave: &CancellationToken) -> Talker {
        let config = MemberConfig {
            node_id: format!("node{number}"),
            address: IpAddr::from(MEMBERS[number]),
            asks_all: true,
        };
        let listener = TcpListener::bind((config.address, PORT)).await.unwrap();
        let (hand_on, streams) = mpsc::channel(16);
        skep_async::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                if hand_on.send(stream).await.is_err() {
                    return;
                }
            }
        });
        let member = Member::bind(config, streams).await.unwrap();
        let first = Part {
            keys: keys(1),
            contacts: MEMBERS.map(IpAddr::from).into(),
            networks: [NETWORK.to_owned()].into(),
            endpoints: vec![endpoint(&format!("first{number}"))],
        };
        let (part, wanted) = watch::channel(first);
        let (tell, news) = mpsc::channel(16);
        skep_async::spawn(member.run(wanted, Some(tell), leave.clone()));
        Talker { part, news }
    }

    fn announce(&self, name: &str) {
        self.part
            .send_modify(|part| part.endpoints.push(endpoint(name)));
    }

    fn use_keys(&self, oldest: u64) {
        self.part.send_modify(|part| part.keys = keys(oldest));
    }

    async fn hear(&mut self, name: &str) {
        let heard = async {
            while let Some(news) = self.news.recv().await {
                let mut records = news.endpoints.iter().filter_map(|it| it.record.as_ref());
                if records.any(|record| record.name == name) {
                    return;
                }
            }
        };
        let heard = tokio::time::timeout(DEADLINE, heard).await;
        heard.unwrap_or_else(|_| panic!("{name} is not heard of"));
    }
}

/// Three keys of the managers, from this one on.
fn keys(oldest: u64) -> Vec<GossipKey> {
    let key = |time| GossipKey {
        time,
        key: vec![u8::try_from(time).unwrap(); 16],
    };
    (oldest..oldest + 3).map(key).collect()
}

fn endpoint(name: &str) -> OwnEndpoint {
    OwnEndpoint {
        id: name.to_owned(),
        network: NETWORK.to_owned(),
        peer: PeerRecord::default(),
        record: Some(EndpointRecord {
            name: name.to_owned(),
            ..EndpointRecord::default()
        }),
    }
}

#[tokio::test]
async fn members_hear_each_other_while_all_keys_are_replaced() {
    let leave = CancellationToken::new();
    let mut one = Talker::start(0, &leave).await;
    let mut other = Talker::start(1, &leave).await;
    one.hear("first1").await;
    other.hear("first0").await;
    // Nobody has any of the first keys at the end.
    for oldest in 2..6 {
        let (early, late) = match oldest % 2 {
            0 => (&mut one, &mut other),
            _ => (&mut other, &mut one),
        };
        early.use_keys(oldest);
        for round in ["between", "after"] {
            let names = ["early", "late"].map(|who| format!("{who}.{round}.{oldest}"));
            early.announce(&names[0]);
            late.announce(&names[1]);
            early.hear(&names[1]).await;
            late.hear(&names[0]).await;
            late.use_keys(oldest);
        }
    }
    leave.cancel();
}
