//! Any bytes are read or refused.

use super::*;
use crate::log::frame::{MAX_PAYLOAD, Seal, parse_frame};
use crate::log::{record, segment};
use proptest::prelude::*;

fn seal() -> Seal {
    Seal::new(Dek::new([1; 32]), [3; 16])
}

proptest! {
    #[test]
    fn any_bytes_are_read_or_refused(bytes in proptest::collection::vec(any::<u8>(), 0..400)) {
        let _ = parse_frame(&bytes);
        let _ = record::parse(&bytes);
        let _ = segment::read("f", FileKind::Log, &bytes, &keys());
    }

    #[test]
    fn any_bytes_behind_a_header_are_cut_or_refused(
        tail in proptest::collection::vec(any::<u8>(), 0..400),
        claimed in any::<u32>(),
    ) {
        let mut bytes = seal().header(FileKind::Log, 1).to_vec();
        bytes.extend(seal().frame(1, b""));
        let good = bytes.len();
        // The length field makes the frame reach beyond the magic.
        bytes.extend(b"FRAM");
        bytes.extend(claimed.to_le_bytes());
        bytes.extend(&tail);
        let read = segment::read("f", FileKind::Log, &bytes, &keys()).unwrap().unwrap();
        prop_assert_eq!(read.len, good);
        prop_assert_eq!(read.payloads.len(), 1);
    }

    #[test]
    fn a_flipped_bit_never_changes_what_is_read(
        lengths in proptest::collection::vec(0usize..200, 1..6),
        at in any::<prop::sample::Index>(),
        bit in 0u8..8,
    ) {
        let mut bytes = seal().header(FileKind::Log, 1).to_vec();
        for (n, length) in lengths.iter().enumerate() {
            bytes.extend(seal().frame(n as u64 + 1, &vec![7; *length]));
        }
        let at = at.index(bytes.len());
        bytes[at] ^= 1 << bit;
        if let Ok(Some(read)) = segment::read("f", FileKind::Log, &bytes, &keys()) {
            for (payload, length) in read.payloads.iter().zip(&lengths) {
                prop_assert_eq!(&payload.records, &vec![7; *length]);
            }
            prop_assert!(read.payloads.len() + 1 >= lengths.len());
        }
    }
}

#[test]
fn a_claimed_length_costs_no_memory() {
    let mut bytes = b"FRAM".to_vec();
    bytes.extend(u32::try_from(MAX_PAYLOAD + 1).unwrap().to_le_bytes());
    bytes.extend([0; 64]);
    assert_eq!(parse_frame(&bytes), None);
}
