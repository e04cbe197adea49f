//! Sets and maps, and what is in them.

use std::net::IpAddr;

use super::typeof_data::{host_order_keys, host_order_values, remark};
use crate::wire::Message;

/// How often the kernel frees expired elements. By default it reads every dynamic set once a second.
const COLLECTION_PERIOD_MS: u32 = 60_000;
/// The default is 65,535. The kernel allocates hash buckets for the low 16 bits of a size at once, so these are zero.
const DYNAMIC_SIZE: u32 = 1 << 20;

/// A field of a key or value: its type as `nft` prints it, and its length.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Field {
    Ipv4,
    Ipv6,
    Proto,
    Port,
    /// A number in host order. To `nft` it is a mark: its plain integers have no length, on which
    /// it fails where they are part of a key.
    Number,
    /// A packet's priority, in host order.
    Priority,
    Ifname,
}

impl Field {
    /// `nft`'s number of the type.
    fn code(self) -> u32 {
        match self {
            Field::Ipv4 => 7,
            Field::Ipv6 => 8,
            Field::Proto => 12,
            Field::Port => 13,
            Field::Number => 19,
            Field::Priority => 23,
            Field::Ifname => 41,
        }
    }

    fn bytes(self) -> u32 {
        match self {
            Field::Proto => 1,
            Field::Port => 2,
            Field::Ipv4 | Field::Number | Field::Priority => 4,
            Field::Ipv6 | Field::Ifname => 16,
        }
    }

    /// The field of an address family.
    pub fn address(v4: bool) -> Field {
        if v4 { Field::Ipv4 } else { Field::Ipv6 }
    }
}

/// What a key or value is made of; several fields are concatenated, each padded to four bytes.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Value {
    bytes: Vec<u8>,
}

impl Value {
    /// An address alone.
    pub fn ip(ip: IpAddr) -> Value {
        Value::default().and_ip(ip)
    }

    /// A number in host order.
    pub fn number(n: u32) -> Value {
        Value {
            bytes: n.to_ne_bytes().to_vec(),
        }
    }

    pub fn ifname(name: &str) -> Value {
        let mut bytes = name.as_bytes().to_vec();
        bytes.resize(16, 0);
        Value { bytes }
    }

    /// An interface name as text.
    pub fn text(&self) -> String {
        let name = self.bytes.split(|b| *b == 0).next().unwrap_or_default();
        String::from_utf8_lossy(name).into_owned()
    }

    /// A transport protocol, to be followed by more.
    pub fn proto(number: u8) -> Value {
        Value {
            bytes: vec![number],
        }
    }

    fn pad(&mut self) {
        self.bytes.resize(self.bytes.len().next_multiple_of(4), 0);
    }

    /// Followed by an address.
    #[must_use]
    pub fn and_ip(mut self, ip: IpAddr) -> Value {
        self.pad();
        match ip {
            IpAddr::V4(a) => self.bytes.extend(a.octets()),
            IpAddr::V6(a) => self.bytes.extend(a.octets()),
        }
        self
    }

    /// Followed by a port. A concatenation is padded as a whole.
    #[must_use]
    pub fn and_port(mut self, port: u16) -> Value {
        self.pad();
        self.bytes.extend(port.to_be_bytes());
        self.pad();
        self
    }

    /// Followed by a number in host order.
    #[must_use]
    pub fn and_number(mut self, n: u32) -> Value {
        self.pad();
        self.bytes.extend(n.to_ne_bytes());
        self
    }

    /// Whether a concatenation has this address among its fields.
    pub fn has_ip(&self, ip: IpAddr) -> bool {
        let ip = Value::ip(ip).bytes;
        self.bytes.windows(ip.len()).step_by(4).any(|it| it == ip)
    }

    /// A value read from the kernel.
    pub(super) fn read(bytes: &[u8]) -> Value {
        Value {
            bytes: bytes.to_vec(),
        }
    }

    /// The bytes as the kernel has them.
    pub fn bytes(&self) -> &[u8] {
        &self.bytes
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Target {
    None,
    Fields(Vec<Field>),
    Verdict,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Set {
    pub(super) name: String,
    pub(super) key: Vec<Field>,
    pub(super) target: Target,
    /// Filled by rules; elements expire after this many milliseconds.
    pub(super) dynamic: Option<u64>,
}

impl Set {
    pub fn plain(name: &str, key: &[Field]) -> Set {
        Set {
            name: name.into(),
            key: key.to_vec(),
            target: Target::None,
            dynamic: None,
        }
    }

    pub fn map(name: &str, key: &[Field], to: &[Field]) -> Set {
        Set {
            target: Target::Fields(to.to_vec()),
            ..Set::plain(name, key)
        }
    }

    pub fn vmap(name: &str, key: &[Field]) -> Set {
        Set {
            target: Target::Verdict,
            ..Set::plain(name, key)
        }
    }

    /// A set that rules fill, with up to about a million elements. They expire after `timeout_ms`.
    pub fn dynamic(name: &str, key: &[Field], timeout_ms: u64) -> Set {
        Set {
            dynamic: Some(timeout_ms),
            ..Set::plain(name, key)
        }
    }

    pub(super) fn put(&self, m: &mut Message, table: &str, id: u32) {
        const MAP: u32 = 8;
        const TIMEOUT: u32 = 16;
        const EVAL: u32 = 32;
        m.put_str(1, table);
        m.put_str(2, &self.name);
        let mut flags = 0;
        if self.target != Target::None {
            flags |= MAP;
        }
        if self.dynamic.is_some() {
            flags |= TIMEOUT | EVAL;
        }
        m.put_u32_be(3, flags);
        m.put_u32_be(4, type_code(&self.key));
        m.put_u32_be(5, length(&self.key));
        match &self.target {
            Target::None => {}
            Target::Verdict => m.put_u32_be(6, 0xffff_ff00),
            Target::Fields(fields) => {
                m.put_u32_be(6, type_code(fields));
                m.put_u32_be(7, length(fields));
            }
        }
        if self.dynamic.is_some() {
            m.nest(9, |m| m.put_u32_be(1, DYNAMIC_SIZE));
        }
        m.put_u32_be(10, id);
        if let Target::Fields(value) = &self.target
            && self.key.len() > 1
            && self.key.contains(&Field::Number)
        {
            m.put(13, &remark(&self.key, value));
        } else if matches!(self.key[..], [Field::Ifname | Field::Priority]) {
            m.put(13, &host_order_keys());
        } else if self.target == Target::Fields(vec![Field::Priority]) {
            m.put(13, &host_order_values());
        }
        if let Some(timeout_ms) = self.dynamic {
            m.put(11, &timeout_ms.to_be_bytes());
            m.put_u32_be(12, COLLECTION_PERIOD_MS);
        }
    }
}

fn type_code(fields: &[Field]) -> u32 {
    fields
        .iter()
        .fold(0, |code, field| (code << 6) | field.code())
}

fn length(fields: &[Field]) -> u32 {
    match fields {
        [one] => one.bytes(),
        many => many.iter().map(|f| f.bytes().next_multiple_of(4)).sum(),
    }
}
