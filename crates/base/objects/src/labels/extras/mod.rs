//! Features of services beyond Docker's API, as labels of their containers: devices, GPUs, privileges,
//! namespaces, shared memory and security options.
//!
//! Labels work everywhere: Docker's clients can write them, the store and dockerd peers carry them, and
//! a node reads them when it creates a container. A container's label overrides that of the service.
//! `docs/manual/labels.md` describes them.

use std::collections::{BTreeMap, BTreeSet};

pub use self::values::parse_size;
pub use self::values::{Device, join_parts, parse_device, split_parts};
use self::values::{check_security, parts};
use crate::api::container::{DeviceMapping, DeviceRequest};
use crate::go_bool;

mod gpus;
mod values;

pub use gpus::parse_gpus;

/// A feature that Docker's containers have and its services lack.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Extra {
    /// All of the host's devices and every capability.
    Privileged,
    /// Device nodes of the host.
    Device,
    /// GPUs.
    Gpus,
    /// The host's processes.
    Pid,
    /// The host's System V IPC and shared memory.
    Ipc,
    /// The size of `/dev/shm`.
    ShmSize,
    /// Seccomp, AppArmor and SELinux.
    SecurityOpt,
}

impl Extra {
    pub const ALL: [Self; 7] = [
        Self::Privileged,
        Self::Device,
        Self::Gpus,
        Self::Pid,
        Self::Ipc,
        Self::ShmSize,
        Self::SecurityOpt,
    ];

    /// The label, and the heading in `service inspect --pretty`.
    fn names(self) -> [&'static str; 2] {
        match self {
            Self::Privileged => [crate::PRIVILEGED_LABEL, "Privileged"],
            Self::Device => [crate::DEVICE_LABEL, "Devices"],
            Self::Gpus => [crate::GPUS_LABEL, "GPUs"],
            Self::Pid => [crate::PID_LABEL, "Pid Mode"],
            Self::Ipc => [crate::IPC_LABEL, "Ipc Mode"],
            Self::ShmSize => [crate::SHM_SIZE_LABEL, "Shm Size"],
            Self::SecurityOpt => [crate::SECURITY_OPT_LABEL, "Security Options"],
        }
    }

    /// The name in flags: `shm-size`.
    pub fn name(self) -> &'static str {
        crate::labels::find(self.names()[0]).map_or("", |it| it.flag)
    }

    /// The heading in `service inspect --pretty`: `Shm Size`.
    pub fn heading(self) -> &'static str {
        self.names()[1]
    }

    /// The key of a service in a stack file: `shm_size`.
    pub fn compose_key(self) -> &'static str {
        crate::labels::find(self.names()[0]).map_or("", |it| it.stack_key)
    }

    /// The label that asks for the feature: `skep.shm-size`.
    pub fn label(self) -> String {
        self.names()[0].to_owned()
    }

    pub fn from_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|extra| extra.name() == name)
    }
}

/// A label with an invalid value.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("invalid value {value:?} of label {}: {reason}", .extra.label())]
pub struct ExtraError {
    pub extra: Extra,
    pub value: String,
    pub reason: String,
}

/// The features that a service's labels ask for.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Extras {
    /// `skep.privileged`
    pub privileged: bool,
    /// `skep.device`: `/dev/x[:/dev/y[:rwm]]`, separated by commas.
    pub devices: Vec<DeviceMapping>,
    /// `skep.device`: names of CDI devices, which the same label may contain.
    pub named_devices: Vec<String>,
    /// `skep.gpus`: `all`, a number, or `key=value` pairs as `docker run --gpus` has them.
    pub gpus: Option<DeviceRequest>,
    /// `skep.pid`: `host`.
    pub pid: String,
    /// `skep.ipc`: `host`, `none`, `private` or `shareable`.
    pub ipc: String,
    /// `skep.shm-size`
    pub shm_bytes: Option<i64>,
    /// `skep.security-opt`: separated by commas, or a JSON array of texts.
    pub security: Vec<String>,
    used: BTreeSet<Extra>,
}

impl Extras {
    /// Reads the labels. A label of the container wins over the same label of its service.
    pub fn read(
        container: &BTreeMap<String, String>,
        service: Option<&BTreeMap<String, String>>,
    ) -> Result<Self, ExtraError> {
        let mut extras = Self::default();
        for extra in Extra::ALL {
            let label = extra.label();
            let value = container
                .get(&label)
                .or_else(|| service.and_then(|labels| labels.get(&label)));
            if let Some(value) = value.map(|value| value.trim()).filter(|v| !v.is_empty()) {
                extras.take(extra, value)?;
            }
        }
        Ok(extras)
    }

    fn take(&mut self, extra: Extra, value: &str) -> Result<(), ExtraError> {
        let bad = |reason: &str| ExtraError {
            extra,
            value: value.to_owned(),
            reason: reason.to_owned(),
        };
        match extra {
            Extra::Privileged => {
                self.privileged =
                    go_bool::parse(value).ok_or_else(|| bad("must be true or false"))?;
                if !self.privileged {
                    return Ok(());
                }
            }
            Extra::Device => {
                for text in parts(value).map_err(|reason| bad(&reason))? {
                    match parse_device(&text).map_err(|r| bad(&r))? {
                        Device::Node(node) => self.devices.push(node),
                        Device::Named(name) => self.named_devices.push(name),
                    }
                }
            }
            Extra::Gpus => self.gpus = Some(parse_gpus(value).map_err(|reason| bad(&reason))?),
            Extra::Pid => {
                if value != "host" {
                    return Err(bad("must be host"));
                }
                self.pid = value.to_owned();
            }
            Extra::Ipc => {
                if !matches!(value, "host" | "none" | "private" | "shareable") {
                    return Err(bad("must be host, none, private or shareable"));
                }
                self.ipc = value.to_owned();
            }
            Extra::ShmSize => {
                let bytes = parse_size(value).filter(|bytes| *bytes > 0);
                self.shm_bytes = Some(bytes.ok_or_else(|| bad("must be a size such as 64m"))?);
            }
            Extra::SecurityOpt => {
                self.security = parts(value).map_err(|reason| bad(&reason))?;
                for option in &self.security {
                    check_security(option).map_err(|reason| bad(&reason))?;
                }
            }
        }
        self.used.insert(extra);
        Ok(())
    }

    pub fn used(&self) -> impl Iterator<Item = Extra> {
        self.used.iter().copied()
    }
}

/// The features that a node lets services have.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AllowedExtras(BTreeSet<Extra>);

impl Default for AllowedExtras {
    /// Allows all: a user who may create a service may also mount the host's root directory.
    fn default() -> Self {
        Self(Extra::ALL.into())
    }
}

impl AllowedExtras {
    /// Reads `all`, `none`, or names separated by commas.
    pub fn parse(text: &str) -> Result<Self, String> {
        match text.trim() {
            "all" => return Ok(Self::default()),
            "none" => return Ok(Self(BTreeSet::new())),
            _ => {}
        }
        let parse = |name: &str| {
            Extra::from_name(name.trim()).ok_or_else(|| {
                let known = Extra::ALL.map(Extra::name).join(", ");
                format!("{name:?} is not one of all, none, {known}")
            })
        };
        text.split(',')
            .map(parse)
            .collect::<Result<_, _>>()
            .map(Self)
    }

    /// The first feature that is asked for and not allowed.
    pub fn refused(&self, extras: &Extras) -> Option<Extra> {
        extras.used().find(|extra| !self.0.contains(extra))
    }
}

#[cfg(test)]
mod tests;
