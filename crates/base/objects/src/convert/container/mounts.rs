//! Mounts of a container.

use proto::mount::bind_options::Propagation;
use proto::mount::{Consistency, Type};

use crate::api::container::{
    BindOptions, Mount, MountDriver, Nothing, TmpfsOptions, VolumeOptions,
};
use crate::convert::{ConvertError, invalid, proto_name, word};
use crate::swarmkit as proto;
use crate::tmpfs;

pub(super) fn from_mount(mount: &proto::Mount) -> Mount {
    let kind = mount.r#type();
    Mount {
        kind: word(kind.as_str_name(), "TYPE_"),
        source: mount.source.clone(),
        target: mount.target.clone(),
        read_only: mount.readonly,
        consistency: match mount.consistency() {
            Consistency::Default => String::new(),
            other => word(other.as_str_name(), "CONSISTENCY_"),
        },
        bind_options: mount.bind_options.as_ref().map(|bind| BindOptions {
            propagation: word(bind.propagation().as_str_name(), "PROPAGATION_"),
            non_recursive: bind.nonrecursive,
            create_mountpoint: bind.createmountpoint,
            read_only_non_recursive: bind.readonlynonrecursive,
            read_only_force_recursive: bind.readonlyforcerecursive,
        }),
        volume_options: mount.volume_options.as_ref().map(|volume| VolumeOptions {
            no_copy: volume.nocopy,
            labels: Some(volume.labels.clone()),
            subpath: volume.subpath.clone(),
            driver_config: volume.driver_config.as_ref().map(|driver| MountDriver {
                name: driver.name.clone(),
                options: Some(driver.options.clone()),
            }),
        }),
        image_options: None,
        tmpfs_options: mount.tmpfs_options.as_ref().map(|tmpfs| TmpfsOptions {
            size_bytes: tmpfs.size_bytes,
            mode: tmpfs.mode,
            options: Some(tmpfs::options_from_text(&tmpfs.options)).filter(|o| !o.is_empty()),
        }),
        cluster_options: (kind == Type::Cluster).then_some(Nothing {}),
    }
}

pub(super) fn to_mount(mount: Mount) -> Result<proto::Mount, ConvertError> {
    let kind = match mount.kind.as_str() {
        "" => Type::Bind,
        text => Type::from_str_name(&proto_name("TYPE_", text))
            .ok_or_else(|| invalid("MountType", text))?,
    };
    let consistency = Consistency::from_str_name(&proto_name("CONSISTENCY_", &mount.consistency));
    Ok(proto::Mount {
        r#type: kind.into(),
        source: mount.source,
        target: mount.target,
        readonly: mount.read_only,
        bind_options: mount.bind_options.map(to_bind).transpose()?,
        volume_options: mount
            .volume_options
            .map(|volume| proto::mount::VolumeOptions {
                nocopy: volume.no_copy,
                labels: volume.labels.unwrap_or_default(),
                driver_config: volume.driver_config.map(|driver| proto::Driver {
                    name: driver.name,
                    options: driver.options.unwrap_or_default(),
                }),
                subpath: volume.subpath,
            }),
        tmpfs_options: mount.tmpfs_options.map(|tmpfs| proto::mount::TmpfsOptions {
            size_bytes: tmpfs.size_bytes,
            mode: tmpfs.mode,
            options: tmpfs::options_to_text(&tmpfs.options.unwrap_or_default()),
        }),
        consistency: consistency.unwrap_or_default().into(),
    })
}

fn to_bind(bind: BindOptions) -> Result<proto::mount::BindOptions, ConvertError> {
    let propagation = match bind.propagation.as_str() {
        "" => Propagation::Rprivate,
        text => Propagation::from_str_name(&proto_name("PROPAGATION_", text))
            .ok_or_else(|| invalid("MountPropagation", text))?,
    };
    Ok(proto::mount::BindOptions {
        propagation: propagation.into(),
        nonrecursive: bind.non_recursive,
        createmountpoint: bind.create_mountpoint,
        readonlynonrecursive: bind.read_only_non_recursive,
        readonlyforcerecursive: bind.read_only_force_recursive,
    })
}
