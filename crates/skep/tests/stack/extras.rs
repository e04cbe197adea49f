//! What services have beyond Docker's API: by labels of a stack of version 3, and by skep's own keys and flags.

use skep_testkit::{Cluster, eventually};

use crate::stack::Site;

const VERSION_3: &str = r#"
version: "3.8"
services:
  web:
    image: IMAGE
    command: sleep 100000
    stop_signal: SIGKILL
    labels:
      skep.device: /dev/null:/dev/nothing
      skep.shm-size: 8m
    configs: [{source: c, target: /c, mode: 0400}]
    deploy: {restart_policy: {delay: 100ms}}
configs:
  c: {file: ./c.txt}
"#;

#[test]
fn dockers_own_stacks_have_the_extras_by_labels() {
    let devices = tempfile::tempdir().unwrap();
    std::fs::write(devices.path().join("gpu.yaml"), CDI).unwrap();
    let other = CDI.replace("vendor.com/gpu", "vendor.com/net");
    let other = other
        .replace("\"0\"", "\"a\"")
        .replace("GPU=zero", "NET=a")
        .replace("gpu0", "net0");
    std::fs::write(devices.path().join("net.yaml"), other).unwrap();
    let builder = Cluster::standard()
        .daemon_flag("--cdi-spec-dir")
        .daemon_flag(&devices.path().to_string_lossy());
    let site = Site::of(builder);
    every_extra_by_every_way(&site);
    site.write("c.txt", "one");
    site.write("v3.yml", VERSION_3);
    site.docker("stack deploy -d=false -c FILES/v3.yml d").ok();
    let host = site.inspect("d_web")["HostConfig"].take();
    assert_eq!(host["Devices"][0]["PathInContainer"], "/dev/nothing");
    assert_eq!(host["ShmSize"], 8 << 20);
    assert!(site.exec("d_web", "ls -l /c").starts_with("-r--------"));
    // Docker cannot change a content; skep can, and Docker goes on with what it finds.
    site.write("c.txt", "two");
    let refused = site.docker("stack deploy -d -c FILES/v3.yml d").refused();
    assert!(
        refused.contains("only updates to Labels are allowed"),
        "{refused}"
    );
    site.skep("stack deploy -d=false -c FILES/v3.yml d").ok();
    assert_eq!(site.exec("d_web", "cat /c"), "two");
    // A service on the host's own network is no other one when it is looked at again.
    site.write("host.yml", ON_THE_HOST);
    site.docker("stack deploy -d -c FILES/host.yml h").ok();
    let plan = site.skep("stack deploy --dry-run -c FILES/host.yml h").ok();
    let services: Vec<&str> = plan
        .lines()
        .filter(|line| line.contains(" service "))
        .collect();
    assert_eq!(services.len(), 2, "{plan}");
    assert!(
        services.iter().all(|line| line.starts_with("keep ")),
        "{plan}"
    );
    // A mistake in a label is reported at once.
    let refused = site
        .docker("service update --container-label-add skep.pid=mine d_web")
        .refused();
    assert!(
        refused.contains("invalid value of label skep.pid: must be host"),
        "{refused}"
    );
    forbidden(site);
}

const ON_THE_HOST: &str = r#"
version: "3.8"
services:
  web: {image: IMAGE, networks: [outside], deploy: {replicas: 0}}
  more: {image: IMAGE, networks: [beside], deploy: {replicas: 0}}
networks:
  outside: {external: true, name: host}
  beside: {external: true, name: bridge}
"#;

const CDI: &str = r#"
cdiVersion: "0.6.0"
kind: "vendor.com/gpu"
devices:
  - name: "0"
    containerEdits:
      env: ["GPU=zero"]
      deviceNodes: [{path: /dev/gpu0, hostPath: /dev/null}]
"#;

const EXTRAS: &str = r#"
services:
  file:
    image: IMAGE
    command: sleep 100000
    stop_signal: SIGKILL
    devices: ["/dev/zero:/dev/other:r", "vendor.com/net=a"]
    gpus: all
    pid: host
    ipc: private
    shm_size: 8m
    privileged: true
    security_opt: ["no-new-privileges", "systempaths=unconfined"]
"#;

/// Flags of skep's, labels by Docker's command line, and a stack file: the same container comes of them.
fn every_extra_by_every_way(site: &Site) {
    let image = &site.image;
    let common = "--stop-signal SIGKILL --update-monitor 100ms -q";
    site.skep(&format!("service create {common} --name flags --device /dev/zero:/dev/other:r --device vendor.com/net=a --gpus all --pid host --ipc private --shm-size 8m --privileged --security-opt no-new-privileges --security-opt systempaths=unconfined {image} sleep 100000")).ok();
    let labels = [
        "device=/dev/zero:/dev/other:r,vendor.com/net=a",
        "gpus=all",
        "pid=host",
        "ipc=private",
        "shm-size=8m",
        "privileged=true",
        "security-opt=no-new-privileges,systempaths=unconfined",
    ];
    let labels = labels
        .map(|label| format!("--container-label skep.{label}"))
        .join(" ");
    site.docker(&format!(
        "service create {common} --name labels {labels} {image} sleep 100000"
    ))
    .ok();
    site.write("extras.yml", EXTRAS);
    site.skep("stack deploy -q -d=false -c FILES/extras.yml e")
        .ok();
    for service in ["flags", "labels", "e_file"] {
        let host = site.inspect(service)["HostConfig"].take();
        assert_eq!(
            host["Devices"][0]["PathInContainer"], "/dev/other",
            "{service}"
        );
        assert_eq!(host["Privileged"], true, "{service}");
        assert_eq!(host["PidMode"], "host", "{service}");
        assert_eq!(host["IpcMode"], "private", "{service}");
        assert_eq!(host["ShmSize"], 8 << 20, "{service}");
        site.exec(service, "ls /dev/gpu0 /dev/net0");
        let status = site.exec(service, "cat /proc/self/status");
        assert!(status.contains("NoNewPrivs:\t1"), "{service}: {status}");
        // The host's first process is not the container's.
        let first = site.exec(service, "cat /proc/1/comm");
        assert_ne!(first, "sleep", "{service}");
    }
    site.skep("service rm flags labels e_file").ok();
}

/// A node whose administrator forbids privileges rejects the task and says why.
fn forbidden(mut site: Site) {
    site.skep("stack rm -d=false d").ok();
    site.cluster.hosts[0].stop();
    site.cluster.hosts[0]
        .start_with(&["--service-extras", "device,shm-size"])
        .unwrap();
    let created = [
        "service",
        "create",
        "-d",
        "--restart-condition",
        "none",
        "--no-resolve-image",
        "--privileged",
        "--name",
        "root",
        &site.image,
        "sleep",
        "1000",
    ];
    eventually("the manager answers", || {
        let output = site.host().skep(&created);
        if output.code == 0 {
            Ok(())
        } else {
            Err(output.stderr)
        }
    });
    eventually("the task is rejected", || {
        let shown = site
            .skep("service ps root --no-trunc --format {{.CurrentState}}|{{.Error}}")
            .ok();
        let why = "this node does not allow services to use skep.privileged";
        if shown.starts_with("Rejected") && shown.contains(why) {
            Ok(())
        } else {
            Err(shown)
        }
    });
}
