//! Limits, devices and GPUs of a container.

use serde_json::{Value, json};

use super::refused;
use crate::error::CliError;
use crate::grammar::{Matches, parse_bytes};
use crate::opts::{gpus, ulimit};

const NUMBERS: [(&str, &str); 8] = [
    ("blkio-weight", "BlkioWeight"),
    ("cpu-period", "CpuPeriod"),
    ("cpu-quota", "CpuQuota"),
    ("cpu-rt-period", "CpuRealtimePeriod"),
    ("cpu-rt-runtime", "CpuRealtimeRuntime"),
    ("cpu-shares", "CpuShares"),
    ("oom-score-adj", "OomScoreAdj"),
    ("pids-limit", "PidsLimit"),
];

const SIZES: [(&str, &str); 4] = [
    ("memory", "Memory"),
    ("memory-reservation", "MemoryReservation"),
    ("memory-swap", "MemorySwap"),
    ("shm-size", "ShmSize"),
];

const RATES: [(&str, &str); 4] = [
    ("device-read-bps", "BlkioDeviceReadBps"),
    ("device-write-bps", "BlkioDeviceWriteBps"),
    ("device-read-iops", "BlkioDeviceReadIOps"),
    ("device-write-iops", "BlkioDeviceWriteIOps"),
];

pub(super) fn resources(matches: &Matches) -> Result<Value, CliError> {
    let mut host = json!({"MemorySwappiness": matches.number("memory-swappiness").unwrap_or(-1)});
    for (flag, field) in NUMBERS {
        host[field] = matches.number(flag).unwrap_or(0).into();
    }
    for (flag, field) in SIZES {
        let unlimited = matches.given_text(flag) == Some("-1");
        let bytes = if unlimited {
            Some(-1)
        } else {
            matches.bytes(flag)
        };
        host[field] = bytes.unwrap_or(0).into();
    }
    host["NanoCpus"] = matches.cpus("cpus").unwrap_or(0).into();
    let ulimits: Result<Vec<_>, _> = matches
        .list("ulimit")
        .iter()
        .map(|text| ulimit(text))
        .collect();
    let mut ulimits = ulimits?;
    ulimits.sort_by(|a, b| a["Name"].as_str().cmp(&b["Name"].as_str()));
    host["Ulimits"] = ulimits.into();
    add_devices(matches, &mut host)?;
    for (flag, field) in RATES {
        let rates: Result<Vec<_>, _> = matches
            .list(flag)
            .iter()
            .map(|text| device_rate(flag, text))
            .collect();
        host[field] = rates?.into();
    }
    let weights: Result<Vec<Value>, CliError> = matches
        .list("blkio-weight-device")
        .iter()
        .map(|text| device_weight(text))
        .collect();
    host["BlkioWeightDevice"] = weights?.into();
    Ok(host)
}

fn add_devices(matches: &Matches, host: &mut Value) -> Result<(), CliError> {
    // A device is a file or the name of a CDI device.
    let (files, names): (Vec<_>, Vec<_>) = matches
        .list("device")
        .iter()
        .partition(|text| !is_cdi_name(text));
    let devices: Result<Vec<_>, _> = files.into_iter().map(|text| device(text)).collect();
    host["Devices"] = devices?.into();
    let mut requests = Vec::new();
    if !names.is_empty() {
        requests.push(json!({
            "Driver": "cdi", "Count": 0, "DeviceIDs": names, "Capabilities": null, "Options": null,
        }));
    }
    for text in matches.list("gpus") {
        requests.push(gpus(text)?);
    }
    host["DeviceRequests"] = if requests.is_empty() {
        Value::Null
    } else {
        requests.into()
    };
    Ok(())
}

/// `/dev/x:500`
fn device_weight(text: &str) -> Result<Value, CliError> {
    let bad = |why: String| CliError::bad_flag(text, "--blkio-weight-device", why);
    let (path, weight) =
        split_path(text).ok_or_else(|| bad(format!("bad format for device path: {text}")))?;
    let weight: u16 = weight
        .parse()
        .ok()
        .filter(|weight| *weight == 0 || (10..=1000).contains(weight))
        .ok_or_else(|| bad(format!("invalid weight for device: {text}")))?;
    Ok(json!({"Path": path, "Weight": weight}))
}

fn split_path(text: &str) -> Option<(&str, &str)> {
    text.split_once(':')
        .filter(|(path, _)| path.starts_with("/dev/"))
}

fn device_rate(flag: &str, text: &str) -> Result<Value, CliError> {
    let of_bytes = flag.ends_with("bps");
    let form = match of_bytes {
        true => {
            "<device-path>:<number>[<unit>], with a whole number above 0, and kb, mb or gb as the unit"
        }
        false => "<device-path>:<number>, with a whole number above 0",
    };
    let name = format!("--{flag}");
    let bad = || {
        let why = format!("invalid rate for device: {text}. The correct format is {form}");
        CliError::bad_flag(text, &name, why)
    };
    let (path, number) = split_path(text).ok_or_else(|| {
        CliError::bad_flag(text, &name, format!("bad format for device path: {text}"))
    })?;
    let rate = if of_bytes {
        parse_bytes(number).map_err(|_| bad())?
    } else {
        number.parse().map_err(|_| bad())?
    };
    Ok(json!({"Path": path, "Rate": rate}))
}

/// `vendor.com/class=name`.
fn is_cdi_name(text: &str) -> bool {
    let parts = text
        .split_once('=')
        .and_then(|(kind, name)| Some((kind.split_once('/')?, name)));
    parts.is_some_and(|((vendor, class), name)| {
        let is_word = |word: &str| word.starts_with(|c: char| c.is_ascii_alphanumeric());
        is_word(vendor) && is_word(class) && !name.is_empty() && !class.contains('/')
    })
}

/// `source[:target][:rwm]`.
fn device(text: &str) -> Result<Value, CliError> {
    let is_mode =
        |text: &str| !text.is_empty() && text.chars().all(|letter| "rwm".contains(letter));
    let parts: Vec<_> = text.split(':').collect();
    let (source, target, mode) = match parts.as_slice() {
        [source] => (*source, *source, "rwm"),
        [source, mode] if is_mode(mode) => (*source, *source, *mode),
        [source, target] => (*source, *target, "rwm"),
        [source, target, mode] if is_mode(mode) => (*source, *target, *mode),
        [_, _, mode] => return Err(refused(&format!("bad mode specified: {mode}"))),
        _ => return Err(refused(&format!("bad format for path: {text}"))),
    };
    Ok(json!({"PathOnHost": source, "PathInContainer": target, "CgroupPermissions": mode}))
}
