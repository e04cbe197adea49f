//! Writes the user data that the `nft` program needs to print a map whose key contains a number. Without it,
//! `nft` fails on the map, and then on the whole ruleset.
//!
//! The kernel stores the user data without parsing it: type, length and value, nested, in host byte order.

use super::Field;

const KEY_BYTE_ORDER: u8 = 0;
const VALUE_BYTE_ORDER: u8 = 1;
const KEY_TYPEOF: u8 = 3;
const VALUE_TYPEOF: u8 = 4;
const UNKNOWN_ORDER: u32 = 0;
const HOST_ORDER: u32 = 1;
// Expressions of `nft`.
const PAYLOAD: u32 = 7;
const META: u32 = 9;
const CONCATENATION: u32 = 13;
const NUMGEN: u32 = 23;

/// The user data for a map.
pub(super) fn remark(key: &[Field], value: &[Field]) -> Vec<u8> {
    let mut out = number(KEY_BYTE_ORDER, UNKNOWN_ORDER);
    out.extend(number(VALUE_BYTE_ORDER, UNKNOWN_ORDER));
    out.extend(nested(KEY_TYPEOF, &key_type(key)));
    out.extend(nested(VALUE_TYPEOF, &key_type(value)));
    out
}

/// The user data for keys in host order. Without it numbers are printed reversed, and interface names as empty.
pub(super) fn host_order_keys() -> Vec<u8> {
    number(KEY_BYTE_ORDER, HOST_ORDER)
}

pub(super) fn host_order_values() -> Vec<u8> {
    number(VALUE_BYTE_ORDER, HOST_ORDER)
}

fn nested(kind: u8, value: &[u8]) -> Vec<u8> {
    let mut out = vec![kind, u8::try_from(value.len()).unwrap_or(u8::MAX)];
    out.extend(value);
    out
}

fn number(kind: u8, value: u32) -> Vec<u8> {
    nested(kind, &value.to_ne_bytes())
}

fn expression(kind: u32, data: &[u8]) -> Vec<u8> {
    [number(0, kind), nested(1, data)].concat()
}

fn key_type(fields: &[Field]) -> Vec<u8> {
    match fields {
        [field] => field_type(*field),
        fields => {
            let parts = (0..)
                .zip(fields)
                .map(|(i, field)| nested(i, &field_type(*field)));
            expression(CONCATENATION, &parts.collect::<Vec<_>>().concat())
        }
    }
}

/// An expression that makes such a field. It may stand for others: they are printed alike.
fn field_type(field: Field) -> Vec<u8> {
    let pair = |a, b| [number(0, a), number(1, b)].concat();
    match field {
        // A header and a field of it: the destination.
        Field::Ipv4 => expression(PAYLOAD, &pair(12, 12)),
        Field::Ipv6 => expression(PAYLOAD, &pair(13, 9)),
        Field::Port => expression(PAYLOAD, &pair(11, 2)),
        Field::Proto => expression(META, &number(0, 16)),
        Field::Priority => expression(META, &number(0, 2)),
        Field::Ifname => expression(META, &number(0, 6)),
        // Round-robin, modulus, offset.
        Field::Number => expression(NUMGEN, &[pair(0, 2), number(2, 0)].concat()),
    }
}
