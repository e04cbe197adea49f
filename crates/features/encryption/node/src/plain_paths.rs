//! Tests the paths outside the tunnel, before encryption is turned off. No VXLAN device has the data path's port then.

use std::collections::BTreeSet;
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::time::Duration;

use futures::future::join_all;
use skep_objects::skep_v1::{PlainPathResults, TunnelPeer};
use tokio::net::{TcpStream, UdpSocket};
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use crate::mtu::FullSizeSender;
use crate::orders::Orders;

const SEND_INTERVAL: Duration = Duration::from_millis(500);
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);

/// Keeps `results` up to date until it is dropped. Fails if another program has the port.
pub(crate) async fn run(
    own_id: &str,
    orders: &Orders,
    results: &watch::Sender<Option<PlainPathResults>>,
) -> io::Result<()> {
    let others = || orders.peers.iter().filter(|(id, _)| *id != own_id);
    let ids: BTreeSet<&String> = others().map(|(id, _)| id).collect();
    results.send_replace(Some(PlainPathResults {
        not_heard: ids.iter().map(|id| (*id).clone()).collect(),
        not_reached: ids.iter().map(|id| (*id).clone()).collect(),
    }));
    let strike = |id: &str, list: fn(&mut PlainPathResults) -> &mut Vec<String>| {
        results.send_if_modified(|results| {
            let list = list(results.get_or_insert_default());
            let position = list.iter().position(|listed| listed == id);
            position.map(|position| list.remove(position)).is_some()
        });
    };
    let port = orders.data_path_port();
    let own_address = orders
        .peers
        .get(own_id)
        .and_then(|own| own.own_addresses().next());
    let socket = listen(own_address, port).await?;
    let prefix = format!("skep {} ", orders.settings.step);
    let hear = async {
        let mut buffer = [0; 128];
        while let Ok(length) = socket.recv(&mut buffer).await {
            let text = String::from_utf8_lossy(&buffer[..length]);
            if let Some(id) = text.trim_end_matches('\0').strip_prefix(&prefix) {
                strike(id, |results| &mut results.not_heard);
            }
        }
    };
    let greeting = format!("{prefix}{own_id}");
    let send = async {
        loop {
            // Not from the listening socket, because a firewall would take the others' packets for answers.
            for address in others().filter_map(|(_, peer)| peer.own_addresses().next()) {
                let sender = FullSizeSender::connect(SocketAddr::new(address, port));
                let _ = sender.and_then(|sender| sender.send(greeting.as_bytes()));
            }
            sleep(SEND_INTERVAL).await;
        }
    };
    let connects = others().map(|(id, peer)| async move {
        while !reaches(peer).await {
            sleep(SEND_INTERVAL).await;
        }
        strike(id, |results| &mut results.not_reached);
    });
    tokio::join!(hear, send, join_all(connects));
    Ok(())
}

async fn listen(own_address: Option<IpAddr>, port: u16) -> io::Result<UdpSocket> {
    let any: IpAddr = match own_address {
        Some(IpAddr::V6(_)) => Ipv6Addr::UNSPECIFIED.into(),
        Some(IpAddr::V4(_)) | None => Ipv4Addr::UNSPECIFIED.into(),
    };
    UdpSocket::bind((any, port)).await
}

async fn reaches(peer: &TunnelPeer) -> bool {
    let Ok(address) = peer.node_addr.parse::<SocketAddr>() else {
        return false;
    };
    matches!(
        timeout(CONNECT_TIMEOUT, TcpStream::connect(address)).await,
        Ok(Ok(_))
    )
}
