//! Errors of network operations.

use std::net::IpAddr;

use skep_files::FileError;
use skep_netlink::{NetlinkError, NetnsError, Protocol};
use skep_objects::ErrorKind;

/// An operation on the network that did not work.
#[derive(Debug, thiserror::Error)]
pub enum NetError {
    /// A kernel request.
    #[error("{attempt}: {source}")]
    Netlink {
        attempt: String,
        #[source]
        source: NetlinkError,
    },
    #[error(transparent)]
    File(#[from] FileError),
    /// A socket operation.
    #[error("{attempt}: {source}")]
    Socket {
        attempt: String,
        #[source]
        source: std::io::Error,
    },
    /// The network is not known here.
    #[error("network {0} not found")]
    UnknownNetwork(String),
    /// The namespace is not known here.
    #[error("network namespace {0} not found")]
    UnknownNetns(String),
    /// A name that cannot be a file or an interface.
    #[error("invalid {what}: {value}")]
    Invalid { what: &'static str, value: String },
    /// The interface that a network is to be on. Docker's text.
    #[error("-o parent interface does not exist on the host: {name}")]
    NoParent { name: String },
    /// The parent would have to be a VLAN interface, but its name does not denote one. Docker's text.
    #[error(
        "required interface name format is: name.vlan_tag, ex. eth0.10 for vlan 10, instead received {0}"
    )]
    NotAVlan(String),
    /// An invalid VLAN id. Docker's text.
    #[error("vlan id must be between 1-4094, received: {0}")]
    VlanId(String),
    /// The loopback cannot carry containers' frames. Docker's text.
    #[error("loopback interface is not a valid {driver} parent link")]
    LoopbackParent { driver: &'static str },
    /// One network has, or wants, the parent for itself. Docker's text.
    #[error("cannot use mode passthru, macvlan network {other} is using parent interface {parent}")]
    ParentShared { other: String, parent: String },
    /// This kernel lacks a required feature.
    #[error("{attempt}: this kernel has no {part}")]
    NotInKernel { attempt: String, part: &'static str },
    /// The container has an interface of the name that another was to have. Docker's text.
    #[error("error renaming interface {interface:?} to {name:?}: file exists")]
    InterfaceNamed { interface: String, name: String },
    /// An interface of this name belongs to another program.
    #[error("interface {name} already exists and is not managed by this daemon")]
    ForeignInterface { name: String },
    /// The interface to take over is not a bridge. Docker's text.
    #[error("existing interface {name} is not a bridge")]
    NotABridge { name: String },
    /// Two networks are to be on one bridge. Docker's text.
    #[error(
        "cannot create network {network_id} ({bridge}): conflicts with network {other} ({bridge}): networks have same bridge name"
    )]
    SameBridge {
        /// The network that is to be made.
        network_id: String,
        /// The network that has the bridge.
        other: String,
        bridge: String,
    },
    /// Another container of this daemon has the port. Docker's text.
    #[error("Bind for {ip}:{port} failed: port is already allocated", ip = bracketed(.host_ip))]
    PortAllocated { host_ip: IpAddr, port: u16 },
    /// Another process of the host has the port. Docker's text.
    #[error("failed to bind host port {ip}:{port}/{protocol}: address already in use", ip = bracketed(.host_ip))]
    PortInUse {
        host_ip: IpAddr,
        port: u16,
        protocol: Protocol,
    },
    /// Every port of the range is taken. Docker's text.
    #[error("all ports are allocated")]
    NoPortFree,
    /// The host has no such address. Docker's text.
    #[error("failed to bind host port {ip}:{port}/{protocol}: cannot assign requested address", ip = bracketed(.host_ip))]
    AddressNotLocal {
        host_ip: IpAddr,
        port: u16,
        protocol: Protocol,
    },
    /// The daemon is not part of a swarm.
    #[error("no swarm data path is set")]
    NoSwarm,
    /// Several steps of a tear-down failed.
    #[error("{}", join(.0))]
    Several(Vec<NetError>),
}

fn bracketed(ip: &IpAddr) -> String {
    match ip {
        IpAddr::V4(a) => a.to_string(),
        IpAddr::V6(a) => format!("[{a}]"),
    }
}

fn join(errors: &[NetError]) -> String {
    errors
        .iter()
        .map(ToString::to_string)
        .collect::<Vec<_>>()
        .join("; ")
}

impl NetError {
    /// Adds what was attempted when the kernel refused.
    pub(crate) fn netlink(attempt: impl Into<String>) -> impl FnOnce(NetlinkError) -> NetError {
        let attempt = attempt.into();
        move |source| NetError::Netlink { attempt, source }
    }

    /// What kind of failure this is.
    pub fn kind(&self) -> ErrorKind {
        match self {
            NetError::Netlink { .. } | NetError::File(_) | NetError::Socket { .. } => {
                ErrorKind::Internal
            }
            NetError::UnknownNetwork(_) | NetError::UnknownNetns(_) => ErrorKind::NotFound,
            NetError::Invalid { .. }
            | NetError::NoParent { .. }
            | NetError::NotAVlan(_)
            | NetError::VlanId(_)
            | NetError::LoopbackParent { .. } => ErrorKind::InvalidArgument,
            NetError::NotInKernel { .. } => ErrorKind::NotImplemented,
            NetError::ForeignInterface { .. } => ErrorKind::Conflict,
            NetError::SameBridge { .. } | NetError::ParentShared { .. } => ErrorKind::NotAllowed,
            NetError::NotABridge { .. } | NetError::InterfaceNamed { .. } => ErrorKind::Internal,
            // Docker answers 500 for port conflicts at start.
            NetError::PortAllocated { .. }
            | NetError::PortInUse { .. }
            | NetError::NoPortFree
            | NetError::AddressNotLocal { .. } => ErrorKind::Internal,
            NetError::NoSwarm => ErrorKind::Unavailable,
            NetError::Several(errors) => errors.first().map_or(ErrorKind::Internal, NetError::kind),
        }
    }

    /// Takes the results of several steps, all of which were tried: `Ok` if no step failed, the error alone if
    /// one did.
    pub(crate) fn collect(
        results: impl IntoIterator<Item = Result<(), NetError>>,
    ) -> Result<(), NetError> {
        let mut errors: Vec<NetError> = results.into_iter().filter_map(Result::err).collect();
        match errors.len() {
            0 => Ok(()),
            1 => Err(errors.remove(0)),
            _ => Err(NetError::Several(errors)),
        }
    }
}

impl From<NetnsError> for NetError {
    fn from(error: NetnsError) -> NetError {
        let NetnsError {
            attempt,
            path,
            source,
        } = error;
        NetError::File(FileError {
            action: attempt,
            path,
            source,
        })
    }
}
