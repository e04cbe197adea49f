//! Macvlan and ipvlan networks, which connect containers directly to a network of the host. With
//! macvlan each container has its own hardware address; with ipvlan they share the host's.
//!
//! In the kernel such a network consists only of the containers' interfaces, which disappear with their
//! namespaces, and possibly of the parent: a VLAN interface that did not exist before, or an interface
//! that leads nowhere. Ports are not published, because containers are reached at their own addresses.

mod networks;
mod parent;
mod probe;
mod spec;

pub(crate) use networks::Macvlans;
pub(crate) use probe::Prober;
pub use spec::{IpvlanFlag, IpvlanMode, MacvlanMode, MacvlanSpec, ParentedLink};
