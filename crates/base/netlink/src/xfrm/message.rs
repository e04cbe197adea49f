//! The messages and structures of
//! [`linux/xfrm.h`](https://git.kernel.org/pub/scm/linux/kernel/git/torvalds/linux.git/tree/include/uapi/linux/xfrm.h).
//!
//! ```text
//! selector  56: daddr 16, saddr 16, dport, mask, sport, mask, family, prefixes 2, protocol, -3, interface, user
//! id        24: daddr 16, spi, protocol, -3
//! lifetime  96: 4 limits of bytes and packets, 4 of seconds, 4 counters; 64 bits each
//! state    224: selector, id, saddr 16, lifetime, statistics 12, sequence, request, family, mode, window, flags, -7
//! policy   168: selector, lifetime, priority, index, direction, action, flags, share, -4
//! template  64: id, family, -2, saddr 16, request, mode, share, optional, -1, algorithms 12
//! ```

use std::net::IpAddr;

use super::{Policy, State};
use crate::wire::{Message, Reply, address_family, flag};

const NEW_STATE: u16 = 0x10;
const DELETE_STATE: u16 = 0x11;
const GET_STATE: u16 = 0x12;
const DELETE_POLICY: u16 = 0x14;
const GET_POLICY: u16 = 0x15;
/// Sets a policy, whether it is there or not.
const UPDATE_POLICY: u16 = 0x19;
// XFRMA_*
const TEMPLATE: u16 = 5;
const AEAD: u16 = 18;
const MARK: u16 = 21;

const ALGORITHM: &str = "rfc4106(gcm(aes))";
const CHECK_BITS: u32 = 64;
const ESP: u8 = 50;
const UDP: u8 = 17;
const TRANSPORT_MODE: u8 = 0;
const OUT: u8 = 1;

const SELECTOR: usize = 56;
/// Where the fields of a dumped state and policy are.
const STATE_ID: usize = 56;
const STATE_REQUEST: usize = 208;
const STATE_FAMILY: usize = 212;
const POLICY_BYTES: usize = 168;
const POLICY_DIRECTION: usize = 160;
const TEMPLATE_REQUEST: usize = 44;

pub(super) fn new_state(state: &State, request_id: u32) -> Message {
    let mut out = vec![0; SELECTOR];
    out.extend(id(state.destination, state.spi));
    out.extend(address(state.source));
    out.extend(lifetime());
    // Statistics and the sequence number of a request.
    out.extend([0; 16]);
    out.extend(request_id.to_ne_bytes());
    out.extend(address_family(state.destination).to_ne_bytes());
    // No window, as in dockerd: packets may come in any order.
    out.extend([TRANSPORT_MODE, 0, 0]);
    out.extend([0; 7]);
    let mut m = Message::new(NEW_STATE, flag::CREATE | flag::EXCL).fixed(&out);
    let mut algorithm = ALGORITHM.as_bytes().to_vec();
    algorithm.resize(64, 0);
    let key_bits = u32::try_from(state.secret.len() * 8).unwrap_or_default();
    algorithm.extend(key_bits.to_ne_bytes());
    algorithm.extend(CHECK_BITS.to_ne_bytes());
    algorithm.extend(state.secret);
    m.put(AEAD, &algorithm);
    m
}

pub(super) fn state_gone(state: &State) -> Message {
    delete_state(
        &id(state.destination, state.spi),
        address_family(state.destination),
    )
}

/// `struct xfrm_usersa_id`, from a `struct xfrm_id`.
fn delete_state(id: &[u8], family: u16) -> Message {
    let mut out = id.get(..20).unwrap_or_default().to_vec();
    out.extend(family.to_ne_bytes());
    out.extend([ESP, 0]);
    Message::new(DELETE_STATE, 0).fixed(&out)
}

pub(super) fn new_policy(policy: &Policy, request_id: u32) -> Message {
    let mut out = selector(policy);
    out.extend(lifetime());
    // Priority and index.
    out.extend([0; 8]);
    out.extend([OUT, 0, 0, 0]);
    out.extend([0; 4]);
    let mut m = Message::new(UPDATE_POLICY, 0).fixed(&out);
    let mut template = id(policy.destination, policy.spi);
    template.extend(address_family(policy.destination).to_ne_bytes());
    template.extend([0; 2]);
    template.extend(address(policy.source));
    template.extend(request_id.to_ne_bytes());
    template.extend([TRANSPORT_MODE, 0, 0, 0]);
    // Any algorithm: the state says which.
    template.extend([0xff; 12]);
    m.put(TEMPLATE, &template);
    put_mark(&mut m, policy.mark);
    m
}

pub(super) fn policy_gone(policy: &Policy) -> Message {
    let mut m = delete_policy(&selector(policy), OUT);
    put_mark(&mut m, policy.mark);
    m
}

/// `struct xfrm_userpolicy_id`: the selector names the policy.
fn delete_policy(selector: &[u8], direction: u8) -> Message {
    let mut out = selector.to_vec();
    out.extend([0; 4]);
    out.extend([direction, 0, 0, 0]);
    Message::new(DELETE_POLICY, 0).fixed(&out)
}

fn put_mark(m: &mut Message, mark: u32) {
    let [value, mask] = [mark, u32::MAX].map(u32::to_ne_bytes);
    m.put(MARK, &[value, mask].concat());
}

pub(super) fn all_states() -> Message {
    Message::new(GET_STATE, 0)
}

pub(super) fn all_policies() -> Message {
    Message::new(GET_POLICY, 0)
}

/// The request that removes a dumped state, if it has this request id.
pub(super) fn removal_of_state(reply: &Reply, request_id: u32) -> Option<Message> {
    let is_own = reply.u32_at(STATE_REQUEST)? == request_id;
    let id = reply.body.get(STATE_ID..STATE_ID + 20)?;
    is_own.then_some(delete_state(id, reply.u16_at(STATE_FAMILY)?))
}

/// The same for a policy.
pub(super) fn removal_of_policy(reply: &Reply, request_id: u32) -> Option<Message> {
    let template = reply.attrs(POLICY_BYTES).find(TEMPLATE)?;
    let request = template.value.get(TEMPLATE_REQUEST..TEMPLATE_REQUEST + 4)?;
    let selector = reply.body.get(..SELECTOR)?;
    let mut m = delete_policy(selector, reply.u8_at(POLICY_DIRECTION)?);
    if let Some(mark) = reply.attrs(POLICY_BYTES).find(MARK) {
        m.put(MARK, mark.value);
    }
    (request == request_id.to_ne_bytes()).then_some(m)
}

/// `struct xfrm_selector`.
fn selector(policy: &Policy) -> Vec<u8> {
    let mut out = address(policy.destination).to_vec();
    out.extend(address(policy.source));
    out.extend(policy.port.to_be_bytes());
    out.extend([0xff, 0xff]);
    // From any port.
    out.extend([0; 4]);
    out.extend(address_family(policy.destination).to_ne_bytes());
    let prefix = if policy.destination.is_ipv4() {
        32
    } else {
        128
    };
    out.extend([prefix, prefix, UDP, 0, 0, 0]);
    out.extend([0; 8]);
    out
}

/// `struct xfrm_id`.
fn id(destination: IpAddr, spi: u32) -> Vec<u8> {
    let mut out = address(destination).to_vec();
    out.extend(spi.to_be_bytes());
    out.extend([ESP, 0, 0, 0]);
    out
}

/// `struct xfrm_lifetime_cfg` and `struct xfrm_lifetime_cur`: no limits. A byte or packet limit of 0 would allow none.
fn lifetime() -> Vec<u8> {
    let mut out = vec![0xff; 32];
    out.resize(96, 0);
    out
}

/// `xfrm_address_t`.
fn address(ip: IpAddr) -> [u8; 16] {
    let mut out = [0; 16];
    match ip {
        IpAddr::V4(v4) => out[..4].copy_from_slice(&v4.octets()),
        IpAddr::V6(v6) => out = v6.octets(),
    }
    out
}
