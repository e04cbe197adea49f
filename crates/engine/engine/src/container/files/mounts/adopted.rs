//! The mounts of a container migrated from another engine. That engine's checks are not repeated, and a source that
//! has since disappeared is reported at start, not here.

use std::collections::BTreeMap;

use skep_objects::api::container::{BindOptions, HostConfig};

use super::bind::bind;
use super::explicit::{explicit_bind, explicit_volume};
use super::tmpfs;
use crate::error::Result;
use crate::paths::clean;
use crate::record::MountRecord;

/// By their places in the container.
pub(crate) fn adopted_mounts(host: &HostConfig) -> Result<BTreeMap<String, MountRecord>> {
    let mut planned = Vec::new();
    for text in host.binds.iter().flatten() {
        planned.push(bind(text, "")?);
    }
    for mount in host.mounts.iter().flatten() {
        let target = clean(&mount.target);
        match mount.kind.as_str() {
            "bind" => {
                let mut mount = mount.clone();
                let options: &mut BindOptions = mount.bind_options.get_or_insert_default();
                options.create_mountpoint = true;
                planned.push(explicit_bind(&mount, target)?);
            }
            "volume" => planned.push(explicit_volume(mount, &target)?),
            "tmpfs" => planned.push(tmpfs::explicit(mount, &target)?),
            _ => {}
        }
    }
    for (target, options) in host.tmpfs.iter().flatten() {
        planned.push(tmpfs::plan(target, options)?);
    }
    let records = planned.into_iter().map(|planned| planned.record);
    Ok(records
        .map(|record| (record.point.destination.clone(), record))
        .collect())
}
