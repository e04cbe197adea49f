//! Values of flags that have a grammar of their own: mounts, ports, networks, secrets, labels.

mod csv;
mod extras;
mod files;
mod gpus;
mod key_value;
mod listen;
mod mount;
mod network;
mod platform;
mod port;
mod resolve;
mod ulimit;

pub use csv::fields;
pub use extras::{
    extra_parts, security_of, set_devices, set_extra, set_gpus, set_ipc, set_pid, set_security,
};
pub use files::{FileReference, file_reference};
pub use gpus::gpus;
pub use key_value::{
    environment, file_variables, labels, pairs_to_object, split_pair, whole_environment,
};
pub use listen::listen_addr;
pub use mount::mount;
pub use network::{NetworkAttachment, endpoint_settings, network_attachment};
pub use platform::{platform, platform_json};
pub use port::{port_spec, ports};
pub use resolve::{
    pinned_build, pinned_image, pull_auth_header, registry_auth, service_auth_header,
    service_headers,
};
pub use ulimit::ulimit;
