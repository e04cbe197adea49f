//! Project files on a node whose disk is full.

use std::fs;

use skep_testkit::{Cluster, Host, database, own_disk};

use super::compose::start_with_own_project;
use super::project_files::{deploy_with_conf, mounted_conf};
use super::{HOST4, skep};
use crate::soak::disks::fill_disk;

const ON_HOST4: &str = "placement: {constraints: [node.hostname == host4]}";

fn start_with_small_disk(host: &mut Host, flags: &[&str]) -> anyhow::Result<()> {
    own_disk::mount_at(host, &host.dir.join("project"), 16 << 20)?;
    start_with_own_project(host, flags)
}

#[test]
fn a_full_disk_fails_the_release_and_leaves_the_old_file_whole() {
    let builder = Cluster::standard().started_by(start_with_small_disk);
    let cluster = builder.start(env!("CARGO_BIN_EXE_skep")).unwrap();
    database::import(&cluster).unwrap();
    let (host, larger) = (&cluster.hosts[HOST4], "setting;".repeat(50_000));
    let deploy = |content| deploy_with_conf(&cluster, "./conf/app:/conf/app", ON_HOST4, content);
    deploy("old").ok();

    let free = fill_disk(host);
    let error = deploy(&larger).refused();
    assert!(
        error.to_lowercase().contains("no space left on device"),
        "{error}"
    );
    let copy = fs::read_to_string(host.dir.join("project/conf/app")).unwrap();
    assert!(copy == "old", "the file has {} bytes", copy.len());
    skep(&cluster.hosts[0], "stack rollback shop");
    assert_eq!(mounted_conf(host), "old");

    free();
    deploy(&larger).ok();
    assert!(mounted_conf(host) == larger);
}
