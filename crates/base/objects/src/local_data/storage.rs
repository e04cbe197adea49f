//! Where the files of a mount are.

use std::collections::BTreeMap;

use crate::swarmkit::{Mount, mount};

/// The name of skep's own volume driver.
pub const DRIVER: &str = "skep";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Storage {
    /// A named volume in the engine's own directory.
    Volume,
    /// A bind mount, or a volume whose files are at a path of the host.
    HostPath,
    /// A replicated or cluster volume, which places its tasks itself.
    Replicated,
    /// An anonymous volume, a tmpfs, or the volume of a file server or a plugin.
    Other,
}

impl Storage {
    /// What a mount itself says, with its volume's name or its path. For [`Self::Volume`], the nodes may know better.
    #[must_use]
    pub fn of_mount(mount: &Mount) -> (Self, &str) {
        let options = mount.volume_options.as_ref();
        let driver = options.and_then(|options| options.driver_config.as_ref());
        let storage = match (mount.r#type(), driver) {
            (mount::Type::Bind, _) => Self::HostPath,
            (mount::Type::Cluster, _) => Self::Replicated,
            (mount::Type::Volume, _) if mount.source.is_empty() => Self::Other,
            (mount::Type::Volume, None) => Self::Volume,
            (mount::Type::Volume, Some(driver)) => Self::of_driver(&driver.name, &driver.options),
            _ => Self::Other,
        };
        let device = driver.and_then(|driver| driver.options.get("device"));
        match device {
            Some(path) if storage == Self::HostPath => (storage, path),
            _ => (storage, &mount.source),
        }
    }

    /// That of a named volume with this driver and these options.
    #[must_use]
    pub fn of_driver(name: &str, options: &BTreeMap<String, String>) -> Self {
        let mut flags = options.get("o").into_iter().flat_map(|all| all.split(','));
        match name {
            DRIVER if options.get("copies").is_some_and(|copies| copies != "1") => Self::Replicated,
            DRIVER => Self::Volume,
            "" | "local" if options.is_empty() => Self::Volume,
            "" | "local" if flags.any(|flag| matches!(flag, "bind" | "rbind")) => Self::HostPath,
            _ => Self::Other,
        }
    }
}

/// Whether these are the options of a replicated volume, and do not say whether it is synchronous.
#[must_use]
pub fn leaves_sync_open(driver: &str, options: &BTreeMap<String, String>) -> bool {
    let has_mode = options.contains_key("sync") || options.contains_key("every");
    Storage::of_driver(driver, options) == Storage::Replicated && !has_mode
}
