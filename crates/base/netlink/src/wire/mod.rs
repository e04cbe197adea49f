//! The wire format: a 16-byte header, a fixed part, and type-length-value attributes aligned to
//! four bytes, which nest.
//!
//! ```text
//!  0       4     6      8     12    16
//!  | len32 | type | flags | seq | pid | fixed part | attr | attr | ...
//!                                             attr = | len16 | type16 | value | padding to 4 |
//! ```
//! Host byte order throughout; values that the protocol wants in network order say so.

mod message;
mod reply;
#[cfg(test)]
mod tests;

pub(crate) use message::Message;
pub(crate) use reply::{Attr, Attrs, Reply, split};

/// Length of a message header.
const HEADER: usize = 16;

/// Header flags (`linux/netlink.h`).
pub(crate) mod flag {
    pub const REQUEST: u16 = 0x1;
    /// An answer is wanted.
    pub const ACK: u16 = 0x4;
    /// The whole table.
    pub const DUMP: u16 = 0x300;
    /// Replace an existing object.
    pub const REPLACE: u16 = 0x100;
    /// Refuse to delete an object that contains others.
    pub const NOT_RECURSIVE: u16 = 0x100;
    /// Fail if the object exists.
    pub const EXCL: u16 = 0x200;
    /// Create the object if it does not exist.
    pub const CREATE: u16 = 0x400;
    /// Append to the list.
    pub const APPEND: u16 = 0x800;
    /// The table changed during a dump.
    pub const DUMP_INTR: u16 = 0x10;
}

pub(crate) fn address_family(ip: std::net::IpAddr) -> u16 {
    let family = if ip.is_ipv4() {
        libc::AF_INET
    } else {
        libc::AF_INET6
    };
    u16::try_from(family).unwrap_or(0)
}
