//! Features beyond Docker's services.

use super::{node, spec, task};
use crate::engine::container::*;

#[test]
fn what_services_never_had_comes_by_labels() {
    let labels = [
        ("skep.privileged", "true"),
        ("skep.device", "/dev/fuse,/dev/null:/dev/x:r"),
        ("skep.shm-size", "64m"),
        ("skep.pid", "host"),
    ];
    let labels = labels
        .iter()
        .map(|(k, v)| ((*k).to_owned(), (*v).to_owned()))
        .collect();
    let spec = ContainerSpec { labels, ..spec() };
    let host = container(
        &task(),
        &spec,
        &node(),
        Vec::new(),
        &AllowedExtras::default(),
    )
    .unwrap()
    .host_config;
    assert!(host.privileged);
    assert_eq!(host.shm_size, 64 << 20);
    assert_eq!(host.pid_mode, "host");
    let devices = host.devices.unwrap();
    assert_eq!(devices[0].path_in_container, "/dev/fuse");
    assert_eq!(devices[1].cgroup_permissions, "r");
}

#[test]
fn a_node_may_refuse_what_services_never_had() {
    let labels = [("skep.privileged".to_owned(), "true".to_owned())].into();
    let spec = ContainerSpec { labels, ..spec() };
    let allowed = AllowedExtras::parse("device").unwrap();
    let error = container(&task(), &spec, &node(), Vec::new(), &allowed)
        .unwrap_err()
        .to_string();
    assert!(
        error.contains("does not allow services to use skep.privileged"),
        "{error}"
    );
}
