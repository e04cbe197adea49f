//! The options of volumes of the driver `skep`.

use std::collections::BTreeMap;
use std::time::Duration;

use skep_objects::go_duration;
use skep_objects::local_data::storage::leaves_sync_open;

use crate::conversion::FROM_OPTION;

/// The value of `--driver`.
pub use skep_objects::local_data::storage::DRIVER;

/// The smallest file system that is of any use, and one that is too large for ext4.
const SIZES: std::ops::RangeInclusive<u64> = 16 << 20..=16 << 40;
const MOST_COPIES: u8 = 3;
const DEFAULT_EVERY: Duration = Duration::from_secs(10);

/// The option `sync`: whether flushes wait for a replica.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum SyncMode {
    #[default]
    Off,
    /// Until the managers have recorded that there is none.
    On,
    Strict,
}

/// The options, checked.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct VolumeOptions {
    /// How many nodes store the volume.
    pub copies: u8,
    /// The size of the file system. None: that of the disk on which it is made.
    pub size: Option<u64>,
    /// The maximum replication lag.
    pub every: Duration,
    pub sync: SyncMode,
    /// Neither `sync` nor `every` is given, so the managers choose the mode. `sync` is `Off` until they have.
    pub leaves_sync_open: bool,
}

impl VolumeOptions {
    /// Parses the options that a user gave.
    ///
    /// # Errors
    /// An option is unknown or invalid.
    pub fn parse(options: &BTreeMap<String, String>) -> Result<Self, String> {
        let mut parsed = Self {
            copies: 1,
            size: None,
            every: DEFAULT_EVERY,
            sync: SyncMode::Off,
            leaves_sync_open: leaves_sync_open(DRIVER, options),
        };
        for (name, value) in options {
            let bad = |expects: &str| format!("option {name}={value}: expected {expects}");
            match name.as_str() {
                "copies" => {
                    let copies = value.parse().ok();
                    let copies = copies.filter(|copies| (1..=MOST_COPIES).contains(copies));
                    parsed.copies = copies.ok_or_else(|| bad("1, 2 or 3"))?;
                }
                "size" => {
                    let size = bytes(value).filter(|size| SIZES.contains(size));
                    parsed.size = Some(size.ok_or_else(|| bad("a size from 16m to 16t"))?);
                }
                "every" => {
                    let every = go_duration::parse_length(value);
                    let every = every.filter(|every| (2..=3600).contains(&every.as_secs()));
                    parsed.every = every.ok_or_else(|| bad("a duration from 2s to 1h"))?;
                }
                // The managers read it when they convert a volume.
                FROM_OPTION if options.contains_key("copies") => {}
                "sync" => match value.as_str() {
                    "false" | "0" => {}
                    "true" | "1" => parsed.sync = SyncMode::On,
                    "strict" => parsed.sync = SyncMode::Strict,
                    _ => return Err(bad("true, strict or false")),
                },
                _ => {
                    return Err(format!(
                        "invalid option: {name:?}; the driver skep knows the options copies, every, size and sync"
                    ));
                }
            }
        }
        if parsed.copies == 1 && options.contains_key("every") {
            return Err("option every needs copies=2 or more".to_owned());
        }
        if parsed.copies == 1 && parsed.sync != SyncMode::Off {
            return Err("option sync needs copies=2 or more".to_owned());
        }
        Ok(parsed)
    }
}

/// `512m`, `10g`, `10GiB`: powers of 1024, as Docker reads sizes.
fn bytes(text: &str) -> Option<u64> {
    let digits = text
        .find(|c: char| !c.is_ascii_digit())
        .unwrap_or(text.len());
    let (epoch, unit) = text.split_at(digits);
    let shift = match unit.to_ascii_lowercase().as_str() {
        "" | "b" => 0,
        "k" | "kb" | "kib" => 10,
        "m" | "mb" | "mib" => 20,
        "g" | "gb" | "gib" => 30,
        "t" | "tb" | "tib" => 40,
        _ => return None,
    };
    epoch.parse::<u64>().ok()?.checked_mul(1 << shift)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(text: &str) -> Result<VolumeOptions, String> {
        let pairs = text
            .split_whitespace()
            .filter_map(|pair| pair.split_once('='));
        VolumeOptions::parse(&pairs.map(|(k, v)| (k.to_owned(), v.to_owned())).collect())
    }

    #[test]
    fn options_are_read() {
        let options = parse("copies=2 size=10GiB every=30s sync=false").unwrap();
        assert_eq!((options.copies, options.size), (2, Some(10 << 30)));
        assert_eq!(options.every, Duration::from_secs(30));
        assert_eq!(parse("").unwrap().every, DEFAULT_EVERY);
    }

    #[test]
    fn what_cannot_be_honoured_is_refused_with_the_reason() {
        for (text, expect) in [
            ("copies=9", "option copies=9: expected 1, 2 or 3"),
            ("size=1", "option size=1: expected a size from 16m to 16t"),
            (
                "copies=2 every=1ms",
                "option every=1ms: expected a duration from 2s to 1h",
            ),
            ("every=5s", "option every needs copies=2 or more"),
            ("sync=true", "option sync needs copies=2 or more"),
            (
                "colour=red",
                "invalid option: \"colour\"; the driver skep knows the options copies, every, size and sync",
            ),
        ] {
            assert_eq!(parse(text).unwrap_err(), expect);
        }
    }
}
