//! The cache as BuildKit's clients list and prune it.

use skep_buildkit::control::{PruneRequest, UsageRecord};

use crate::{CacheEntry, PruneOptions};

pub(super) fn record(entry: CacheEntry) -> UsageRecord {
    let signed = |number: u64| i64::try_from(number).unwrap_or(i64::MAX);
    UsageRecord {
        id: entry.id,
        mutable: entry.kind == "exec.cachemount",
        in_use: entry.is_in_use,
        size: signed(entry.bytes),
        created_at: Some(entry.created.into()),
        last_used_at: Some(entry.last_used.into()),
        usage_count: signed(entry.usage_count),
        description: entry.description,
        record_type: entry.kind.to_owned(),
        shared: entry.is_shared,
        parents: entry.parents,
    }
}

/// `type==regular`, `id~=abc`, `description!=x`, as clients write filters.
pub(super) fn filters(given: &[String]) -> Vec<(String, String)> {
    let parts = given.iter().flat_map(|filter| filter.split(','));
    let pair = |filter: &str| {
        let (key, value) = filter.split_once('=').unwrap_or((filter, "true"));
        let value = value.trim_start_matches('=').trim_matches('"');
        (key.trim_end_matches('~').to_owned(), value.to_owned())
    };
    parts
        .filter(|filter| !filter.is_empty())
        .map(pair)
        .collect()
}

pub(super) fn options(request: &PruneRequest) -> PruneOptions {
    let bytes = |number: i64| u64::try_from(number).unwrap_or_default();
    let mut filters = filters(&request.filter);
    if request.keep_duration > 0 {
        let age = format!("{}ns", request.keep_duration);
        filters.push(("until".to_owned(), age));
    }
    PruneOptions {
        all: request.all,
        filters,
        keep_bytes: bytes(request.reserved_space),
        max_bytes: bytes(request.max_used_space),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn filters_are_read_as_clients_write_them() {
        let given = ["type==regular,id~=ab", "description!=x", "shared"].map(str::to_owned);
        let read = filters(&given);
        let read: Vec<_> = read.iter().map(|(k, v)| (k.as_str(), v.as_str())).collect();
        let expected = [
            ("type", "regular"),
            ("id", "ab"),
            ("description!", "x"),
            ("shared", "true"),
        ];
        assert_eq!(read, expected);
    }
}
