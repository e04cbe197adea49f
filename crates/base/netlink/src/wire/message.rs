//! Requests.

use std::net::IpAddr;

use super::{HEADER, flag};
use crate::NetlinkError;

/// The flag of an attribute that holds attributes.
const NESTED: u16 = 0x8000;
/// A request being written.
#[derive(Debug, Clone)]
pub struct Message {
    buf: Vec<u8>,
    /// Length of an attribute that did not fit its 16 bits.
    overflow: Option<usize>,
}

impl Message {
    /// A message of a kind, with flags beside `NLM_F_REQUEST`.
    pub fn new(kind: u16, flags: u16) -> Self {
        let mut buf = vec![0; HEADER];
        buf[4..6].copy_from_slice(&kind.to_ne_bytes());
        buf[6..8].copy_from_slice(&(flags | flag::REQUEST).to_ne_bytes());
        Self {
            buf,
            overflow: None,
        }
    }

    /// Appends bytes of the fixed part.
    #[must_use]
    pub fn fixed(mut self, bytes: &[u8]) -> Self {
        self.buf.extend_from_slice(bytes);
        self.pad();
        self
    }

    fn pad(&mut self) {
        self.buf.resize(self.buf.len().next_multiple_of(4), 0);
    }

    /// Appends an attribute.
    pub fn put(&mut self, kind: u16, value: &[u8]) {
        let len = value.len() + 4;
        match u16::try_from(len) {
            Ok(short) => self.buf.extend_from_slice(&short.to_ne_bytes()),
            Err(_) => {
                self.overflow = Some(len);
                return;
            }
        }
        self.buf.extend_from_slice(&kind.to_ne_bytes());
        self.buf.extend_from_slice(value);
        self.pad();
    }

    /// Appends a string with its terminating zero.
    pub fn put_str(&mut self, kind: u16, value: &str) {
        let mut bytes = value.as_bytes().to_vec();
        bytes.push(0);
        self.put(kind, &bytes);
    }

    pub fn put_u8(&mut self, kind: u16, value: u8) {
        self.put(kind, &[value]);
    }

    /// Appends 16 bits in network order.
    pub fn put_u16_be(&mut self, kind: u16, value: u16) {
        self.put(kind, &value.to_be_bytes());
    }

    /// Appends 32 bits in host order.
    pub fn put_u32(&mut self, kind: u16, value: u32) {
        self.put(kind, &value.to_ne_bytes());
    }

    /// Appends 32 bits in network order.
    pub fn put_u32_be(&mut self, kind: u16, value: u32) {
        self.put(kind, &value.to_be_bytes());
    }

    pub fn put_ip(&mut self, kind: u16, value: IpAddr) {
        match value {
            IpAddr::V4(a) => self.put(kind, &a.octets()),
            IpAddr::V6(a) => self.put(kind, &a.octets()),
        }
    }

    /// Appends an attribute that holds attributes.
    pub fn nest(&mut self, kind: u16, fill: impl FnOnce(&mut Message)) {
        self.nest_raw(kind | NESTED, fill);
    }

    /// As [`Message::nest`], without the flag that old parts of rtnetlink do not know.
    pub fn nest_raw(&mut self, kind: u16, fill: impl FnOnce(&mut Message)) {
        let start = self.buf.len();
        self.buf.extend_from_slice(&[0, 0]);
        self.buf.extend_from_slice(&kind.to_ne_bytes());
        fill(self);
        let len = self.buf.len() - start;
        match u16::try_from(len) {
            Ok(short) => self.buf[start..start + 2].copy_from_slice(&short.to_ne_bytes()),
            Err(_) => self.overflow = Some(len),
        }
    }

    /// Appends raw bytes inside a nest (a fixed part within an attribute).
    pub fn raw(&mut self, bytes: &[u8]) {
        self.buf.extend_from_slice(bytes);
        self.pad();
    }

    pub(crate) fn add_flags(&mut self, flags: u16) {
        let old = u16::from_ne_bytes([self.buf[6], self.buf[7]]);
        self.buf[6..8].copy_from_slice(&(old | flags).to_ne_bytes());
    }

    /// The finished bytes, numbered.
    pub(crate) fn finish(mut self, seq: u32) -> Result<Vec<u8>, NetlinkError> {
        if let Some(bytes) = self.overflow {
            return Err(NetlinkError::TooLong { bytes });
        }
        let len = self.buf.len();
        let long = u32::try_from(len).map_err(|_| NetlinkError::TooLong { bytes: len })?;
        self.buf[0..4].copy_from_slice(&long.to_ne_bytes());
        self.buf[8..12].copy_from_slice(&seq.to_ne_bytes());
        Ok(self.buf)
    }
}
