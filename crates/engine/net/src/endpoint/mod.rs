//! Endpoints: the interfaces of containers on networks, by which they talk to others.

mod driver;
mod spec;

pub(crate) use driver::{
    AttachedEndpoint, OuterEnd, attach, configure, first_free_name, mac_of, remove_addresses,
    set_default_routes,
};
pub use spec::{Endpoint, EndpointSpec};
