//! The bytes of messages, and what the kernel takes of them.

use super::*;
use crate::testing::{in_new_netns, shell};

const OWN: u32 = 0x736b_6570;

fn ip(text: &str) -> IpAddr {
    text.parse().unwrap()
}

fn state() -> State {
    State {
        source: ip("192.0.2.1"),
        destination: ip("192.0.2.2"),
        spi: 0x0a0b_0c0d,
        secret: [0xee; 20],
    }
}

fn policy() -> Policy {
    Policy {
        source: ip("192.0.2.1"),
        destination: ip("192.0.2.2"),
        port: 4789,
        mark: 0x00d0_c4e3,
        spi: 0x0a0b_0c0d,
    }
}

/// The message's type and its bytes after netlink's own header, as groups of hexadecimal digits.
#[cfg(target_endian = "little")]
#[track_caller]
fn check(message: crate::Message, kind: u16, expect: &[&str]) {
    let bytes = message.finish(7).unwrap();
    assert_eq!(bytes[4..6], kind.to_ne_bytes());
    let hex: String = bytes[16..].iter().map(|b| format!("{b:02x}")).collect();
    assert_eq!(hex, expect.concat().replace(' ', ""));
}

const ZEROS: &str = "0000000000000000000000000000000000000000000000000000000000000000";

#[test]
#[cfg(target_endian = "little")]
fn a_state_is_a_key_between_two_hosts() {
    let algorithm: String = "rfc4106(gcm(aes))"
        .bytes()
        .map(|b| format!("{b:02x}"))
        .collect();
    check(
        message::new_state(&state(), OWN),
        0x10,
        &[
            // No selector.
            ZEROS,
            &ZEROS[..48],
            // To whom, by which number, ESP; from whom.
            "c0000202 000000000000000000000000 0a0b0c0d 32000000",
            "c0000201 000000000000000000000000",
            // No end, and nothing has passed.
            &"ff".repeat(32),
            &ZEROS.repeat(2),
            &ZEROS[..32],
            "70656b73 0200 00 00 00 00000000000000",
            "6000 1200",
            &algorithm,
            &"00".repeat(64 - 17),
            "a0000000 40000000",
            &"ee".repeat(20),
        ],
    );
    check(
        message::state_gone(&state()),
        0x11,
        &["c0000202 000000000000000000000000 0a0b0c0d 0200 32 00"],
    );
}

#[test]
#[cfg(target_endian = "little")]
fn a_policy_names_packets_and_their_state() {
    let selector = "c0000202 000000000000000000000000 c0000201 000000000000000000000000 \
                    12b5 ffff 0000 0000 0200 20 20 11 000000 00000000 00000000";
    let mark = "0c00 1500 e3c4d000 ffffffff";
    check(
        message::new_policy(&policy(), OWN),
        0x19,
        &[
            selector,
            &"ff".repeat(32),
            &ZEROS.repeat(2),
            // Priority, index; outwards, allowed.
            "00000000 00000000 01 00 00 00 00000000",
            "4400 0500",
            "c0000202 000000000000000000000000 0a0b0c0d 32000000 0200 0000",
            "c0000201 000000000000000000000000 70656b73 00 00 00 00",
            &"ff".repeat(12),
            mark,
        ],
    );
    check(
        message::policy_gone(&policy()),
        0x14,
        &[selector, "00000000 01 000000", mark],
    );
}

/// Policies need no kernel that can encrypt.
#[test]
fn the_kernel_has_a_policy_until_it_is_removed() {
    let listed = in_new_netns(|| {
        let mut xfrm = XfrmSocket {
            socket: Socket::open(Subsystem::Xfrm).unwrap(),
            request_id: OWN,
        };
        let other = Policy {
            source: ip("2001:db8::1"),
            destination: ip("2001:db8::2"),
            ..policy()
        };
        let mut listed = Vec::new();
        let mut list = || listed.push(shell("ip xfrm policy list"));
        for policy in [policy(), policy(), other] {
            xfrm.set_policy(&policy).unwrap();
        }
        list();
        xfrm.remove_policy(&other).unwrap();
        xfrm.remove_policy(&other).unwrap();
        list();
        xfrm.request_id = 1;
        xfrm.remove_all().unwrap();
        list();
        xfrm.request_id = OWN;
        xfrm.remove_all().unwrap();
        list();
        listed
    });
    let count = |text: &String| text.matches("dir out").count();
    assert_eq!(listed.iter().map(count).collect::<Vec<_>>(), [2, 1, 1, 0]);
    let words: Vec<&str> = listed[1].split_whitespace().collect();
    // Only some kernels have more than one type.
    let text = words.join(" ").replace(" ptype main", "");
    let expect = "src 192.0.2.1/32 dst 192.0.2.2/32 proto udp dport 4789 dir out priority 0 mark 0xd0c4e3/0xffffffff \
                  tmpl src 192.0.2.1 dst 192.0.2.2 proto esp spi 0x0a0b0c0d reqid 1936418160 mode transport";
    assert_eq!(text, expect);
}

#[test]
fn the_kernel_says_whether_it_can_encrypt() {
    // Either answer is right: that it is an answer shows that the question was.
    in_new_netns(|| XfrmSocket::open(OWN).map(drop)).unwrap();
}
