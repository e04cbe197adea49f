//! Entry points for the fuzzer only.

use std::time::Instant;

use crate::frame::{MAX_STREAM_BYTES, unwrapped};
use crate::gossip::{Gossip, Identity};

fn member() -> Gossip {
    let identity = Identity {
        node_id: "a".into(),
        address: ([192, 0, 2, 1], 7946).into(),
        incarnation: 1,
        asks_all: true,
        seed: 1,
    };
    let mut gossip = Gossip::new(Instant::now(), identity);
    gossip.set(Instant::now(), &["n".to_owned()].into(), Vec::new());
    gossip
}

pub fn packet(bytes: &[u8]) {
    if let Some(messages) = unwrapped(bytes.to_vec(), 1 << 16) {
        let mut member = member();
        member.packet(Instant::now(), ([192, 0, 2, 2], 7946).into(), &messages);
        member.tick(Instant::now());
    }
}

pub fn stream(bytes: &[u8]) {
    if let Some(message) = unwrapped(bytes.to_vec(), MAX_STREAM_BYTES) {
        let mut member = member();
        let _ = member.stream(Instant::now(), &message);
        member.tick(Instant::now());
        let _ = member.endpoints("n");
    }
}

/// Messages with all that members say, as packets and as streams.
pub fn seeds() -> Vec<Vec<u8>> {
    use crate::announcer::OwnEndpoint;
    use crate::gossip::Output;
    let mut member = member();
    let endpoint = OwnEndpoint {
        id: "t".into(),
        network: "n".into(),
        peer: crate::PeerRecord {
            address: "10.0.1.7/24".into(),
            ..Default::default()
        },
        record: Some(crate::EndpointRecord {
            name: "web.1".into(),
            ..Default::default()
        }),
    };
    let now = Instant::now();
    member.set(now, &["n".to_owned()].into(), vec![endpoint]);
    member.join(now, ([192, 0, 2, 2], 7946).into());
    member.tick(now);
    let outputs = member.outputs().into_iter();
    let sent = outputs.map(|output| match output {
        Output::Packet { messages, .. } => messages,
        Output::Stream { message, .. } => message,
    });
    sent.collect()
}
