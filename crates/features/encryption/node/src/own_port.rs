//! Chooses the port of this node's tunnel: the first one on which another host's greeting arrives.
//!
//! The choice is made before the tunnel is opened, and again when all paths have failed and the other port is open.

use std::io;
use std::net::IpAddr;
use std::time::Duration;

use skep_net::PortListener;
use skep_objects::encryption::tunnel_ports;
use skep_objects::skep_v1::{TunnelPlan, TunnelPort};
use tokio::time::{sleep, timeout};
use tokio_util::task::AbortOnDropHandle;
use tracing::info;

/// How long the first choice waits for a greeting. None arrives behind NAT.
const GREETING_TIMEOUT: Duration = Duration::from_secs(2);
/// How long the preferred port may lag behind the other one. Both are greeted at once.
const PREFERENCE_TIME: Duration = Duration::from_millis(50);
/// How long a port that was open may be silent while the other one is greeted. Paths recover sooner after an outage of the network.
const RECOVERY_TIME: Duration = Duration::from_secs(10);
/// The same for a port that was never greeted. A guest has to get its answer within its trial.
const SHORT_RECOVERY_TIME: Duration = Duration::from_secs(3);

#[derive(Default)]
pub(crate) struct OwnPort {
    /// `None` while no tunnel is needed, and during the first search.
    chosen: Option<TunnelPort>,
    search: Option<AbortOnDropHandle<TunnelPort>>,
}

/// What the choice depends on.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Situation {
    /// The address of this node's data path; `None` while no tunnel is needed.
    pub address: Option<IpAddr>,
    pub data_path_port: u16,
    pub tunnel: TunnelHealth,
    pub has_guests: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum TunnelHealth {
    /// It has not been opened, or that has failed.
    Closed,
    /// A path works, or is being tested.
    Open,
    /// All other nodes are down.
    Unused,
    /// Other nodes are up, and no path to them works.
    CutOff,
}

impl OwnPort {
    /// Continues with the port of an earlier daemon.
    pub fn inherit(plan: Option<&TunnelPlan>) -> Self {
        let open = plan.filter(|plan| plan.needs_tunnel());
        Self {
            chosen: open.map(|plan| plan.port.unwrap_or_default()),
            search: None,
        }
    }

    pub fn chosen(&self) -> Option<TunnelPort> {
        self.chosen
    }

    /// Whether it waits for greetings.
    pub fn is_seeking(&self) -> bool {
        self.search.is_some()
    }

    /// Begins or ends a search, as the situation demands.
    pub fn follow(&mut self, now: Situation) -> io::Result<()> {
        let Some(address) = now.address else {
            *self = Self::default();
            return Ok(());
        };
        let ports = tunnel_ports(now.data_path_port);
        let Some(chosen) = self.chosen else {
            if now.tunnel != TunnelHealth::Closed {
                // Encrypted networks use the tunnel already.
                self.chosen = Some(TunnelPort::default());
            } else if self.search.is_none() {
                self.spawn(first_choice(PortListener::bind(address, &ports)?, ports));
            }
            return Ok(());
        };
        let current = u16::try_from(chosen.number).unwrap_or_default();
        let current = if current == 0 { ports[0] } else { current };
        let is_in_doubt = match now.tunnel {
            TunnelHealth::Closed => {
                self.search = None;
                // After a reboot another program may have the port.
                if PortListener::bind(address, &[current])?.ports() != [current] {
                    self.chosen = None;
                    return self.follow(now);
                }
                false
            }
            // A manager may have had nobody to greet it in time, as in a restored swarm.
            TunnelHealth::Open | TunnelHealth::Unused => chosen.is_closed && now.has_guests,
            TunnelHealth::CutOff => true,
        };
        if !is_in_doubt {
            self.search = None;
        } else if self.search.is_none() {
            let others = Vec::from_iter(ports.into_iter().filter(|port| *port != current));
            self.spawn(other_choice(
                PortListener::bind(address, &others)?,
                ports,
                chosen,
            ));
        }
        Ok(())
    }

    /// Returns when a search has chosen a port, which is free by then. It can be cancelled.
    pub async fn changed(&mut self) {
        let Some(search) = &mut self.search else {
            return std::future::pending().await;
        };
        if let Ok(port) = search.await {
            if port.number != 0 {
                info!(
                    port = port.number,
                    "the tunnel takes another port, because its usual one is closed or taken"
                );
            }
            self.chosen = Some(port);
        }
        self.search = None;
    }

    fn spawn(&mut self, search: impl Future<Output = TunnelPort> + Send + 'static) {
        self.search = Some(AbortOnDropHandle::new(skep_async::spawn(search)));
    }
}

async fn first_choice(listener: PortListener, ports: [u16; 2]) -> TunnelPort {
    let preferred = listener.ports()[0];
    if !ports.contains(&preferred) {
        // Other daemons on this host have both ports, and nobody greets this one.
        return port(preferred, ports, false);
    }
    let Ok(greeted) = timeout(GREETING_TIMEOUT, listener.greeted_port()).await else {
        return port(preferred, ports, true);
    };
    let preferred_is_greeted = async { while listener.greeted_port().await != preferred {} };
    if greeted == preferred || timeout(PREFERENCE_TIME, preferred_is_greeted).await.is_ok() {
        port(preferred, ports, false)
    } else {
        port(greeted, ports, false)
    }
}

/// It is dropped when a path works again.
async fn other_choice(listener: PortListener, ports: [u16; 2], current: TunnelPort) -> TunnelPort {
    let greeted = listener.greeted_port().await;
    sleep(if current.is_closed {
        SHORT_RECOVERY_TIME
    } else {
        RECOVERY_TIME
    })
    .await;
    port(greeted, ports, false)
}

/// The usual port is written as 0, which all nodes assume of a node that has not chosen yet.
fn port(number: u16, ports: [u16; 2], is_closed: bool) -> TunnelPort {
    TunnelPort {
        number: if number == ports[0] { 0 } else { number.into() },
        is_closed,
    }
}
