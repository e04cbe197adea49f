//! Entry points for the fuzzer: parse arbitrary bytes as answers of the kernel.

use super::{conntrack, diag, nft, route, wire};

/// A datagram.
pub fn answer(bytes: &[u8]) {
    let Ok(replies) = wire::split(bytes) else {
        return;
    };
    for reply in &replies {
        route::parse_any(reply);
        let _ = nft::heard(reply);
        let _ = diag::local_address(reply);
        let _ = (
            conntrack::parse(reply, true),
            conntrack::parse(reply, false),
        );
        for attr in reply.attrs(4) {
            let _ = (attr.u16(), attr.u32(), attr.u32_be(), attr.u16_be());
            let _ = (attr.u8(), attr.string(), attr.ip(), attr.nested().count());
        }
    }
}
