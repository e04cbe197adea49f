//! Greets the hosts that want to know which of their ports are open: guests, and nodes that seek a port.

use std::net::IpAddr;
use std::time::Duration;

use skep_objects::encryption::tunnel_ports;
use tokio::sync::watch;

use crate::orders::Orders;

/// A greeting may be lost.
const REPEAT_INTERVAL: Duration = Duration::from_millis(250);

/// Runs until the orders' sender is dropped.
pub(crate) async fn run(mut orders: watch::Receiver<Option<Orders>>) {
    loop {
        let has_greeted = orders.borrow_and_update().as_ref().is_some_and(greet_all);
        tokio::select! {
            changed = orders.changed() => if changed.is_err() {
                return;
            },
            () = tokio::time::sleep(REPEAT_INTERVAL), if has_greeted => {}
        }
    }
}

/// Returns whether there was anybody to greet.
fn greet_all(orders: &Orders) -> bool {
    let guests = orders.guests.iter().map(|guest| &guest.address);
    let addresses = guests.chain(&orders.seekers);
    let addresses: Vec<IpAddr> = addresses.filter_map(|text| text.parse().ok()).collect();
    for address in &addresses {
        skep_net::greet(*address, tunnel_ports(orders.data_path_port()));
    }
    !addresses.is_empty()
}
