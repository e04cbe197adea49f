//! Each parser for a moment. `cargo xtask fuzz NAME SECONDS` runs one longer.

use std::time::Duration;

const MAX_INPUTS: u64 = 3_000;
/// For slow machines.
const TIME_LIMIT: Duration = Duration::from_secs(3);

fn briefly(name: &str) {
    let target = skep_fuzz::find(name).expect("a target of this name");
    let seed = skep_testkit::seed();
    let outcome = skep_fuzz::drive(&target, seed, MAX_INPUTS, TIME_LIMIT);
    let count = outcome.inputs;
    assert!(count > 10, "only {count} inputs");
}

#[test]
fn every_target_has_a_test() {
    let names: Vec<_> = skep_fuzz::TARGETS
        .iter()
        .map(|target| target.name)
        .collect();
    assert_eq!(names, TESTED);
}

macro_rules! targets {
    ($($name:ident)*) => {
        const TESTED: &[&str] = &[$(stringify!($name)),*];
        $(
            #[test]
            fn $name() {
                briefly(stringify!($name));
            }
        )*
    };
}

targets! {
    image_reference
    tar_layer
    image_archive
    manifest
    bolt
    create_container
    service_spec
    multiplexed
    dns_packet
    wal_record
    etcd_log
    raft_entry
    snapshot
    rpc_message
    stack_file
    oci_config
    user_files
    join_token
    request_body
    swarm_body
    registry_auth
    log_record
    plugin_log
    plugin_file
    shim_frame
    netlink_answer
    bus_message
    dockerfile
    dockerignore
    dashboard_request
    registry_request
    job_label
    monitoring_value
    template
    task_template
    file_packets
    ignore_patterns
    gossip_packet
    gossip_stream
    front
    copy_stream
    sops_file
    git_address
    tree_stream
    sites
    proxy_credentials
    backup
}
