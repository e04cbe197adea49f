//! Manages the kernel's network for one daemon: bridges, VXLAN, service addresses, the routing mesh and DNS.
//!
//! [`Net`] is the interface of this crate. Everything in the kernel is derived from the arguments of
//! its methods and can be rebuilt from them. Tables and interfaces carry the daemon's instance name, so
//! that several daemons can share a host.
//!
//! A module uses only those below it:
//!
//! - `net` - the interface, its lock, and what runs beside it.
//! - `state` - all that is known, in parts; `table_sync` brings the kernel to the endpoint tables.
//! - `local_networks`, `swarm_networks`, `containers` - the parts.
//! - `endpoint`, `macvlan` - interfaces of containers; `sandbox` - a container's namespace.
//! - `ingress` - the routing mesh; `overlay` - networks across hosts.
//! - `publish` - published ports of local containers; `firewall`, `bridge` - the host's rules and bridges.
//! - `dns` - names; `vip` - service addresses; `endpoint_table` - a network as the managers describe it.

mod bridge;
mod config;
mod containers;
mod dns;
mod endpoint;
mod endpoint_table;
mod error;
mod firewall;
#[doc(hidden)]
pub mod fuzz;
mod host_namespace;
mod host_subnets;
mod ingress;
mod interface_names;
mod local_networks;
mod macvlan;
mod net;
mod overflow;
mod overlay;
mod publish;
mod sandbox;
mod stale_connections;
mod state;
mod swarm_networks;
mod table_sync;
mod tcp_sockets;
mod vip;
mod warning;

pub use bridge::{BridgeSpec, BridgeSubnet, ExistingBridge, GatewayMode};
pub use config::{NetConfig, TunnelLauncher};
pub use dns::{DnsSpec, NameServer, ResolvConf};
pub use endpoint::{Endpoint, EndpointSpec};
pub use error::NetError;
pub use firewall::refusing_chain;
pub use host_subnets::{UsedSubnets, outer_subnets, source_addresses};
pub use ingress::{IngressSpec, PROXY_UID};
pub use macvlan::{IpvlanFlag, IpvlanMode, MacvlanMode, MacvlanSpec, ParentedLink};
pub use net::{Net, SwarmTunnel};
pub use overlay::wireguard::process::{TUNNEL_ROLE, serve_tunnel, tunnel_main};
pub use overlay::wireguard::{Guest, PeerEndpoints, PortListener, greet, tunnel_address};
pub use overlay::{IpsecKey, OverlaySpec, OverlaySubnet, SwarmSpec, source_towards};
pub use publish::{OpenPort, PortMapping, PublishedPort, Reach};
pub use skep_netlink::route::{InterfaceStats, LinkKind, NewLink, RouteSocket};
pub use skep_netlink::{AddrError, Cidr, Mac, Netns, Protocol};
pub use tcp_sockets::TcpSockets;
pub use warning::Warning;
