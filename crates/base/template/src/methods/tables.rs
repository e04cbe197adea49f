//! The methods that values of Go's types have.

use crate::functions::{Function, fixed};

pub(super) const TIME: [Function; 29] = [
    fixed("Add", &["time.Duration"]),
    fixed("AddDate", &["int", "int", "int"]),
    fixed("After", &["time.Time"]),
    fixed("Before", &["time.Time"]),
    fixed("Compare", &["time.Time"]),
    fixed("Day", &[]),
    fixed("Equal", &["time.Time"]),
    fixed("Format", &["string"]),
    fixed("Hour", &[]),
    fixed("IsZero", &[]),
    fixed("Local", &[]),
    fixed("Location", &[]),
    fixed("Minute", &[]),
    fixed("Month", &[]),
    fixed("Nanosecond", &[]),
    fixed("Round", &["time.Duration"]),
    fixed("Second", &[]),
    fixed("String", &[]),
    fixed("Sub", &["time.Time"]),
    fixed("Truncate", &["time.Duration"]),
    fixed("UTC", &[]),
    fixed("Unix", &[]),
    fixed("UnixMicro", &[]),
    fixed("UnixMilli", &[]),
    fixed("UnixNano", &[]),
    fixed("Weekday", &[]),
    fixed("Year", &[]),
    fixed("YearDay", &[]),
    fixed("GoString", &[]),
];

pub(super) const DURATION: [Function; 10] = [
    fixed("Abs", &[]),
    fixed("Hours", &[]),
    fixed("Microseconds", &[]),
    fixed("Milliseconds", &[]),
    fixed("Minutes", &[]),
    fixed("Nanoseconds", &[]),
    fixed("Round", &["time.Duration"]),
    fixed("Seconds", &[]),
    fixed("String", &[]),
    fixed("Truncate", &["time.Duration"]),
];

pub(super) const MODE: [Function; 4] = [
    fixed("IsDir", &[]),
    fixed("IsRegular", &[]),
    fixed("Perm", &[]),
    fixed("String", &[]),
];

pub(super) const NAMED: [Function; 1] = [fixed("String", &[])];

pub(super) const PORT: [Function; 3] = [fixed("Int", &[]), fixed("Port", &[]), fixed("Proto", &[])];

pub(super) const NETWORK_MODE: [Function; 7] = [
    fixed("IsBridge", &[]),
    fixed("IsContainer", &[]),
    fixed("IsDefault", &[]),
    fixed("IsHost", &[]),
    fixed("IsNone", &[]),
    fixed("IsUserDefined", &[]),
    fixed("NetworkName", &[]),
];

/// Methods that templates cannot call, with Go's error.
pub(super) const UNFIT: [(&str, &str); 4] = [
    (
        "Date",
        "function Date has 3 return values; should be 1 or 2",
    ),
    (
        "Clock",
        "function Clock has 3 return values; should be 1 or 2",
    ),
    (
        "Zone",
        "invalid function signature for Zone: second return value should be error; is int",
    ),
    (
        "ISOWeek",
        "invalid function signature for ISOWeek: second return value should be error; is int",
    ),
];
