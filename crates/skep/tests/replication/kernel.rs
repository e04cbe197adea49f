//! Nodes whose kernel cannot track the writes to a volume.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;

use skep_testkit::{Cluster, Host, images};

use crate::replication::{SKEP, await_text, docker};

/// Three of the five daemons see no BTF, as on Raspberry Pi OS.
fn start(host: &mut Host, flags: &[&str]) -> anyhow::Result<()> {
    if matches!(&*host.name, "host3" | "host4" | "host5") {
        run_after(host, "mount -t tmpfs none /sys/kernel/btf")?;
    }
    host.start_with(flags)
}

fn start_without_fuse(host: &mut Host, flags: &[&str]) -> anyhow::Result<()> {
    if host.name == "host4" {
        run_after(host, "mount --bind -o nodev /dev/fuse /dev/fuse")?;
    }
    host.start_with(flags)
}

/// Gives the daemon a mount namespace with this mount.
pub(super) fn run_after(host: &mut Host, mount: &str) -> std::io::Result<()> {
    let hide = format!(r#"{mount} && exec "$0" "$@""#);
    host.program = host.dir.join("restricted");
    let script = format!(
        "#!/bin/sh\nexec unshare --mount --propagation slave sh -c '{hide}' {SKEP} \"$@\"\n"
    );
    fs::write(&host.program, script)?;
    fs::set_permissions(&host.program, fs::Permissions::from_mode(0o755))
}

#[test]
fn a_node_without_btf_gets_no_replica_and_is_named_in_the_refusal() {
    let cluster = Cluster::standard().started_by(start).start(SKEP).unwrap();
    let client = &cluster.hosts[0];
    let refusal = docker(client, "volume create -d skep -o copies=3 notes").refused();
    assert!(
        refusal.contains("host4: its kernel has no BTF"),
        "{refusal}"
    );
    client
        .docker_with_input(&["import", "-", "box"], &images::busybox().unwrap())
        .ok();
    let create = "service create -d --name one --constraint node.role==worker \
        --mount source=notes,target=/n,volume-driver=skep,volume-opt=copies=2,volume-opt=size=32m box sleep 1000";
    docker(client, create).ok();
    await_text(
        client,
        "service ps --no-trunc one",
        "cannot store replicated volumes: its kernel has no BTF",
    );
}

#[test]
fn a_node_without_fuse_is_named_when_sync_is_refused() {
    let cluster = Cluster::standard()
        .started_by(start_without_fuse)
        .start(SKEP)
        .unwrap();
    let create = "volume create -d skep -o copies=2";
    docker(&cluster.hosts[0], &format!("{create} -o sync=false old")).ok();
    for arguments in ["-o sync=true old", "new"] {
        let refusal = docker(&cluster.hosts[0], &format!("{create} {arguments}")).refused();
        assert!(
            refusal.contains("host4 does not support the option sync"),
            "{refusal}"
        );
    }
}
