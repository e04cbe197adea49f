//! Elements of sets and maps.

use super::expr::{JUMP, put_data, put_verdict};
use super::set::Value;
use crate::wire::Message;

/// An element of a set or map.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Element {
    key: Value,
    data: Data,
}

#[derive(Debug, Clone, PartialEq, Eq)]
enum Data {
    None,
    Value(Value),
    /// Jump to a chain.
    Jump(String),
}

impl Element {
    /// An element of a set; also enough to delete one from a map.
    pub fn key(key: Value) -> Element {
        Element {
            key,
            data: Data::None,
        }
    }

    pub fn pair(key: Value, value: Value) -> Element {
        Element {
            key,
            data: Data::Value(value),
        }
    }

    /// An element of a verdict map: jump to a chain.
    pub fn jump(key: Value, chain: &str) -> Element {
        Element {
            key,
            data: Data::Jump(chain.into()),
        }
    }

    pub(super) fn put(&self, m: &mut Message) {
        m.nest(1, |m| {
            m.nest(1, |m| put_data(m, self.key.bytes()));
            match &self.data {
                Data::None => {}
                Data::Value(value) => m.nest(2, |m| put_data(m, value.bytes())),
                Data::Jump(chain) => m.nest(2, |m| put_verdict(m, JUMP, Some(chain))),
            }
        });
    }
}
