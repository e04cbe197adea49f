//! A storage driver that is a service of the swarm.

use serde_json::Value;
use skep_testkit::csi::DRIVER;
use skep_testkit::eventually;

use super::{WORKERS, docker, running_on, start};

#[test]
fn a_service_can_be_the_driver_of_all_nodes() {
    let (site, storage) = start();
    let manager = &site.cluster.hosts[0];
    let image = &site.image;
    docker(
        manager,
        &format!(
            "service create --detach --name driver --mode global --constraint node.role==worker \
             --label skep.csi.socket=/csi/csi.sock --label skep.privileged=true {image} sleep 1000"
        ),
    );
    // The test listens in the place of the program in the container: at the socket that this one would make.
    for host in &site.cluster.hosts[WORKERS[0]..] {
        let folder = eventually("the task has a folder for its socket", || {
            let filter = "label=com.docker.swarm.service.name=driver";
            let id = host.docker(&["ps", "-q", "--filter", filter]).ok();
            let shown = host.docker(&["inspect", "--format", "{{json .Mounts}}", &id]);
            let mounts: Value = serde_json::from_str(&shown.stdout).map_err(|e| e.to_string())?;
            let mounts = mounts.as_array().cloned().unwrap_or_default();
            let shared = mounts.iter().any(|mount| mount["Propagation"] == "rshared");
            let sockets = mounts.iter().find(|mount| mount["Destination"] == "/csi");
            let source = sockets.and_then(|mount| mount["Source"].as_str());
            source
                .filter(|_| shared)
                .map(std::path::PathBuf::from)
                .ok_or(shown.stdout)
        });
        storage
            .listen(&host.name, &folder.join("csi.sock"))
            .unwrap();
    }
    let info = eventually("the managers hear of the driver", || {
        let format = "{{json .Description.CSIInfo}}";
        let name = &site.cluster.hosts[WORKERS[0]].name;
        let shown = manager
            .docker(&["node", "inspect", "--format", format, name])
            .ok();
        if shown.contains(DRIVER) {
            Ok(shown)
        } else {
            Err(shown)
        }
    });
    assert!(
        info.contains(&site.cluster.hosts[WORKERS[0]].name),
        "{info}"
    );
    manager
        .docker_with_input(&["secret", "create", "storage", "-"], b"let me in")
        .ok();
    docker(
        manager,
        &format!(
            "volume create --driver {DRIVER} --type mount --scope multi --sharing all --group web \
             --secret password=storage shared"
        ),
    );
    docker(
        manager,
        &format!(
            "service create --detach --name web --mount type=cluster,source=group:web,target=/data \
             {image} sleep 1000"
        ),
    );
    eventually("a task runs with a volume of the group", || {
        running_on(manager, "web")
    });
    assert!(storage.faults().is_empty(), "{:#?}", storage.faults());
}
