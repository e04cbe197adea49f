//! Parses the kernel's replies.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use super::HEADER;
use crate::NetlinkError;

/// Type bits of an attribute; the others are flags.
const TYPE_MASK: u16 = 0x3fff;

/// A message that came back.
#[derive(Debug, Clone)]
pub struct Reply {
    pub kind: u16,
    pub(crate) flags: u16,
    pub(crate) seq: u32,
    /// Port of the socket whose request it is about.
    pub(crate) port: u32,
    pub body: Vec<u8>,
}

impl Reply {
    /// The attributes after a fixed part of `fixed` bytes.
    pub fn attrs(&self, fixed: usize) -> Attrs<'_> {
        Attrs {
            rest: self
                .body
                .get(fixed.next_multiple_of(4)..)
                .unwrap_or_default(),
        }
    }

    /// 32 bits in host order at an offset of the fixed part.
    pub fn u32_at(&self, at: usize) -> Option<u32> {
        let bytes = self.body.get(at..at + 4)?;
        Some(u32::from_ne_bytes(bytes.try_into().ok()?))
    }

    /// 16 bits in host order at an offset of the fixed part.
    pub fn u16_at(&self, at: usize) -> Option<u16> {
        let bytes = self.body.get(at..at + 2)?;
        Some(u16::from_ne_bytes(bytes.try_into().ok()?))
    }

    /// A byte of the fixed part.
    pub fn u8_at(&self, at: usize) -> Option<u8> {
        self.body.get(at).copied()
    }
}

/// Splits a datagram into messages; a torn tail is an error.
pub(crate) fn split(mut data: &[u8]) -> Result<Vec<Reply>, NetlinkError> {
    let mut out = Vec::new();
    while data.len() >= HEADER {
        let len = u32::from_ne_bytes([data[0], data[1], data[2], data[3]]) as usize;
        if len < HEADER || len > data.len() {
            return Err(NetlinkError::Malformed);
        }
        out.push(Reply {
            kind: u16::from_ne_bytes([data[4], data[5]]),
            flags: u16::from_ne_bytes([data[6], data[7]]),
            seq: u32::from_ne_bytes([data[8], data[9], data[10], data[11]]),
            port: u32::from_ne_bytes([data[12], data[13], data[14], data[15]]),
            body: data[HEADER..len].to_vec(),
        });
        data = data.get(len.next_multiple_of(4)..).unwrap_or_default();
    }
    Ok(out)
}

/// Attributes one after the other; stops at the first malformed one.
#[derive(Debug, Clone, Copy)]
pub struct Attrs<'a> {
    rest: &'a [u8],
}

#[derive(Debug, Clone, Copy)]
pub struct Attr<'a> {
    pub kind: u16,
    pub value: &'a [u8],
}

impl<'a> Attrs<'a> {
    /// The attributes in these bytes.
    pub fn new(bytes: &'a [u8]) -> Self {
        Self { rest: bytes }
    }

    /// The first attribute of a type.
    pub fn find(self, kind: u16) -> Option<Attr<'a>> {
        Iterator::find(&mut { self }, |a| a.kind == kind)
    }
}

impl<'a> Iterator for Attrs<'a> {
    type Item = Attr<'a>;

    fn next(&mut self) -> Option<Attr<'a>> {
        let len = usize::from(u16::from_ne_bytes(self.rest.get(0..2)?.try_into().ok()?));
        let kind = u16::from_ne_bytes(self.rest.get(2..4)?.try_into().ok()?) & TYPE_MASK;
        if len < 4 {
            return None;
        }
        let value = self.rest.get(4..len)?;
        self.rest = self.rest.get(len.next_multiple_of(4)..).unwrap_or_default();
        Some(Attr { kind, value })
    }
}

impl<'a> Attr<'a> {
    /// The attributes inside.
    pub fn nested(&self) -> Attrs<'a> {
        Attrs::new(self.value)
    }

    /// 16 bits in host order.
    pub fn u16(&self) -> Option<u16> {
        Some(u16::from_ne_bytes(self.value.try_into().ok()?))
    }

    /// 32 bits in host order.
    pub fn u32(&self) -> Option<u32> {
        Some(u32::from_ne_bytes(self.value.get(0..4)?.try_into().ok()?))
    }

    /// 32 bits in network order.
    pub fn u32_be(&self) -> Option<u32> {
        Some(u32::from_be_bytes(self.value.get(0..4)?.try_into().ok()?))
    }

    /// 16 bits in network order.
    pub fn u16_be(&self) -> Option<u16> {
        Some(u16::from_be_bytes(self.value.get(0..2)?.try_into().ok()?))
    }

    /// A byte.
    pub fn u8(&self) -> Option<u8> {
        self.value.first().copied()
    }

    /// A string up to its terminating zero.
    pub fn string(&self) -> String {
        let end = self
            .value
            .iter()
            .position(|b| *b == 0)
            .unwrap_or(self.value.len());
        String::from_utf8_lossy(&self.value[..end]).into_owned()
    }

    /// An IP address by its length.
    pub fn ip(&self) -> Option<IpAddr> {
        if let Ok(v4) = <[u8; 4]>::try_from(self.value) {
            return Some(IpAddr::V4(Ipv4Addr::from(v4)));
        }
        <[u8; 16]>::try_from(self.value)
            .ok()
            .map(|v6| IpAddr::V6(Ipv6Addr::from(v6)))
    }
}
