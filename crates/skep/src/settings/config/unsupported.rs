//! Flags of dockerd that skep does not have: some are ignored, others refused.

use skep_engine::EngineConfig;

use super::value::wrong;
use super::{ConfigError, SYSTEMD};
use crate::settings::flags::{Effect, FLAGS, FlagValues};

/// Refuses flags that would be dangerous to ignore.
pub(super) fn refuse_unsafe(given: &FlagValues) -> Result<(), ConfigError> {
    for flag in FLAGS {
        let Effect::Refused(harmless, reason) = flag.effect else {
            continue;
        };
        let values = given.list(flag.name);
        if let Some(value) = values
            .iter()
            .find(|value| !harmless.contains(&value.as_str()))
        {
            return Err(wrong(flag.name, format!("{value}: {reason}")));
        }
    }
    Ok(())
}

/// The drivers that there are, and what was asked for.
pub(super) fn check_drivers(given: &FlagValues) -> Result<(), ConfigError> {
    if let Some(driver) = given.value("storage-driver")
        && !matches!(driver.as_str(), "" | "overlay2" | "overlay" | "overlayfs")
    {
        let reason = format!("driver not supported: {driver}; images are stored with overlay2");
        return Err(wrong("storage-driver", reason));
    }
    for option in given.list("exec-opt") {
        match option.split_once('=') {
            Some(("native.cgroupdriver", "cgroupfs" | "systemd")) => {}
            Some(("native.cgroupdriver", other)) => {
                let reason =
                    format!("cgroup driver {other} is not supported: want cgroupfs or systemd");
                return Err(wrong("exec-opt", reason));
            }
            _ => return Err(wrong("exec-opt", format!("invalid option: {option}"))),
        }
    }
    Ok(())
}

/// The given flags that have no effect, as the log names them.
pub(super) fn without_effect(given: &FlagValues, engine: &EngineConfig) -> Vec<String> {
    let is_ignored = |name: &&str| {
        let mut flags = FLAGS.iter();
        flags.any(|flag| flag.name == *name && flag.effect == Effect::Ignored)
    };
    let ignored = given.names().filter(is_ignored);
    let mut ignored: Vec<String> = ignored.map(|flag| format!("flag --{flag}")).collect();
    let options = given.list("exec-opt");
    if options.iter().any(|option| option == SYSTEMD) && !engine.systemd_cgroups {
        // This host does not run systemd, which would create the cgroups.
        ignored.push(format!("flag --exec-opt {SYSTEMD}"));
    }
    ignored
}
