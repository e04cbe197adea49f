//! What is written can be read, and no bytes do harm.

use proptest::prelude::*;

use super::*;
use crate::NetlinkError;

#[test]
fn what_is_written_is_read_back() {
    let mut m = Message::new(16, flag::ACK).fixed(&[1, 2, 3]);
    m.put_str(3, "eth0");
    m.nest(18, |m| m.put_u32(1, 7));
    let bytes = m.finish(5).unwrap();
    assert_eq!(bytes.len() % 4, 0);
    let replies = split(&bytes).unwrap();
    assert_eq!((replies.len(), replies[0].kind, replies[0].seq), (1, 16, 5));
    let attrs: Vec<Attr<'_>> = replies[0].attrs(3).collect();
    assert_eq!(attrs[0].string(), "eth0");
    assert_eq!(attrs[1].kind, 18);
    assert_eq!(attrs[1].nested().find(1).and_then(|a| a.u32()), Some(7));
}

#[test]
fn an_attribute_too_long_is_refused() {
    let mut m = Message::new(1, 0);
    m.nest(1, |m| {
        for _ in 0..40 {
            m.put(2, &[0; 2000]);
        }
    });
    assert!(matches!(m.finish(1), Err(NetlinkError::TooLong { .. })));
}

proptest! {
    #[test]
    fn no_bytes_from_the_kernel_panic(bytes in proptest::collection::vec(any::<u8>(), 0..200)) {
        if let Ok(replies) = split(&bytes) {
            for reply in replies {
                for attr in reply.attrs(4) {
                    let _ = (attr.string(), attr.ip(), attr.u32(), attr.nested().count());
                }
            }
        }
    }
}
