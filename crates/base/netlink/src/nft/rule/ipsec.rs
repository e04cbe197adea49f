//! Matches VXLAN packets that IPsec must encrypt, and those that it did not encrypt.

use super::Rule;
use crate::nft::expr::{Expr, MARK, REG1, SECPATH, TRANSPORT};

/// `IPPROTO_UDP`.
const UDP: u8 = 17;
/// The offset after the UDP header and VXLAN's flags.
const VNI_OFFSET: u32 = 12;

impl Rule {
    /// `udp dport PORT @th,96,24 VNI`: packets of a VXLAN network.
    #[must_use]
    pub fn vxlan(self, port: u16, vni: u32) -> Rule {
        let load = Expr::Payload {
            base: TRANSPORT,
            offset: VNI_OFFSET,
            len: 3,
            reg: REG1,
        };
        let value = vni.to_be_bytes()[1..].to_vec();
        let rule = self.l4proto(UDP).dport(port).with(load);
        rule.with(Expr::Cmp { equal: true, value })
    }

    /// `meta mark set MARK`; the number in host order.
    #[must_use]
    pub fn set_mark(self, mark: u32) -> Rule {
        let value = mark.to_ne_bytes().to_vec();
        self.with(Expr::Immediate { reg: REG1, value })
            .with(Expr::SetMeta {
                key: MARK,
                reg: REG1,
            })
    }

    /// `meta ipsec missing`: the packet arrived unencrypted.
    #[must_use]
    pub fn came_plain(self) -> Rule {
        let load = Expr::Meta {
            key: SECPATH,
            reg: REG1,
        };
        self.with(load).equals_zero()
    }

    /// `rt ipsec missing`: the packet would leave unencrypted.
    #[must_use]
    pub fn leaves_plain(self) -> Rule {
        self.with(Expr::RouteXfrm).equals_zero()
    }

    fn equals_zero(self) -> Rule {
        let value = vec![0];
        self.with(Expr::Cmp { equal: true, value })
    }
}
