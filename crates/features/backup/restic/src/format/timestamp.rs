//! Timestamps of files and backups.

use serde::{Deserialize, Deserializer, Serialize, Serializer};
use time::format_description::well_known::Rfc3339;
use time::{OffsetDateTime, UtcOffset};

/// A time with nanoseconds.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Timestamp(OffsetDateTime);

impl Timestamp {
    #[must_use]
    pub fn now() -> Self {
        Self(OffsetDateTime::now_utc())
    }

    /// A file's timestamp. The text format cannot represent years before 0 or after 9999, so these are clamped.
    pub(crate) fn of(seconds: i64, nanoseconds: i64) -> Self {
        const FIRST: i64 = -62_167_219_200;
        const LAST: i64 = 253_402_300_799;
        let seconds = i128::from(seconds.clamp(FIRST, LAST));
        let nanoseconds = i128::from(nanoseconds.clamp(0, 999_999_999));
        let moment =
            OffsetDateTime::from_unix_timestamp_nanos(seconds * 1_000_000_000 + nanoseconds);
        Self(moment.unwrap_or(OffsetDateTime::UNIX_EPOCH))
    }

    #[must_use]
    pub fn seconds(self) -> i64 {
        self.0.unix_timestamp()
    }

    #[must_use]
    pub fn nanoseconds(self) -> u32 {
        self.0.nanosecond()
    }

    #[must_use]
    pub fn time(self) -> OffsetDateTime {
        self.0
    }

    /// From `2026-05-01T03:00:00Z`.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        let moment = OffsetDateTime::parse(text, &Rfc3339).ok()?;
        Some(Self(moment.to_offset(UtcOffset::UTC)))
    }
}

impl From<OffsetDateTime> for Timestamp {
    fn from(moment: OffsetDateTime) -> Self {
        Self(moment.to_offset(UtcOffset::UTC))
    }
}

impl std::fmt::Display for Timestamp {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.0.format(&Rfc3339).unwrap_or_default())
    }
}

impl Serialize for Timestamp {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for Timestamp {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = std::borrow::Cow::<'de, str>::deserialize(deserializer)?;
        Timestamp::parse(&text).ok_or_else(|| serde::de::Error::custom("not a time"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_time_of_a_file_can_be_told() {
        for seconds in [i64::MIN, -1, 0, 1_700_000_000, i64::MAX] {
            let moment = Timestamp::of(seconds, 123_456_789);
            assert_eq!(Timestamp::parse(&moment.to_string()), Some(moment));
        }
        assert_eq!(
            Timestamp::of(0, 5).to_string(),
            "1970-01-01T00:00:00.000000005Z"
        );
    }
}
