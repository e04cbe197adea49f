//! Entry points for the fuzzer only.

use super::bolt::{Bolt, BoltError, Bucket, Entry, fix_checksums};

/// A database with the smallest pages there are, whose headers get the right sums.
pub fn bolt(bytes: &[u8]) {
    let mut content = bytes.to_owned();
    fix_checksums(&mut content, 128);
    if let Ok(db) = Bolt::from_bytes(content) {
        let _ = walk(&db.root(), &mut 1000);
    }
}

/// Walks nested buckets. The walk is bounded, because damaged buckets can contain each other.
fn walk(bucket: &Bucket<'_>, entries_left: &mut u32) -> Result<(), BoltError> {
    for entry in bucket.iter() {
        let (key, entry) = entry?;
        *entries_left = entries_left.saturating_sub(1);
        if *entries_left == 0 {
            break;
        }
        let _ = bucket.get(key)?;
        if let Entry::Bucket(inner) = entry {
            walk(&inner, entries_left)?;
        }
    }
    Ok(())
}
