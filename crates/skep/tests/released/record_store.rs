//! Records the archive of [`crate::released::store`] with a released program. Needs `gcc`.

use std::fs;
use std::path::Path;

use skep_testkit::{ChildGuard, Host, Lab, LabSpec, eventually};

use crate::released::features::{docker, skep, start};
use crate::released::kinds::await_kinds;
use crate::released::record::{
    IMAGE, add_user, certify, certify_for_a_century, images, keep, keep_answers, pack, push,
};
use crate::released::store::{
    ANSWERS, address_plugin, await_run, await_task, flags, get, manifest_status,
};

/// The second file ends the line, so that it is logged.
pub const PRINT_VARIABLES: &str = "/proc/self/environ /etc/hostname";
const KINDS: [&str; 16] = [
    "skep.address-lease",
    "skep.auth-ports",
    "skep.certificate",
    "skep.certificate-order",
    "skep.closed-ports",
    "skep.domain-owner",
    "skep.hold",
    "skep.hook-state",
    "skep.network-grant",
    "skep.private-ca",
    "skep.rebalance",
    "skep.registry-deletion",
    "skep.removed-traefik",
    "skep.restored-nodes",
    "skep.routed-containers",
    "skep.schedule-state",
];

pub fn record(program: &Path, archive: &str) {
    let mut lab = Lab::new(&LabSpec::new(program, 2)).unwrap();
    swarm_with_small_subnets(&mut lab);
    images(&lab);
    certify_for_a_century(&mut lab, &flags());
    restore_without_the_worker(&mut lab);
    let manager = &lab.hosts[0];
    let _plugin = address_plugin(manager);
    let _listener = routes(manager);
    networks(manager);
    hooks(manager);
    keep(&lab, "pinned", &pinned_image_and_secret_variable(manager));
    add_user(manager, program);
    let digest = push(manager);
    assert_eq!(manifest_status(manager, "DELETE", &digest), "202");
    keep(&lab, "deleted", &digest);
    // The request stays, because the service never has all of its tasks.
    create(
        manager,
        "unbalanced --constraint node.labels.never==true",
        "",
    );
    let answer = manager.api("POST", "/services/unbalanced/rebalance", None);
    assert_eq!(answer.unwrap().status, 200);
    schedule(manager, "report", "every 3650d");
    skep(manager, "service update -q --force report");
    await_run(manager, "report", "succeeded");
    await_kinds(manager, &KINDS, true);
    keep_answers(&lab, ANSWERS);
    // After the answers, because each tick changes the service.
    schedule(manager, "ticker", "every 3s");
    await_run(manager, "ticker", "succeeded");
    pack(&mut lab, archive, &["host1/addresses/given"]);
}

pub fn create(manager: &Host, name_and_flags: &str, arguments: &str) {
    let line =
        format!("service create -d --restart-delay 1s --name {name_and_flags} {IMAGE} {arguments}");
    skep(manager, line.trim_end());
}

fn swarm_with_small_subnets(lab: &mut Lab) {
    lab.hosts.iter_mut().for_each(|host| start(host, &flags()));
    let manager = &lab.hosts[0];
    let pool = "--default-addr-pool 10.77.0.0/16 --default-addr-pool-mask-length 29";
    docker(manager, &format!("swarm init --advertise-addr eth0 {pool}"));
    let token = docker(manager, "swarm join-token -q worker");
    docker(
        &lab.hosts[1],
        &format!("swarm join --token {token} {}:2377", manager.address),
    );
}

/// The worker stays off, so that the records which wait for it remain. It gets no tasks when it returns.
fn restore_without_the_worker(lab: &mut Lab) {
    let dir = lab.dir().to_owned();
    docker(&lab.hosts[0], "node update --availability pause host2");
    lab.hosts[1].stop();
    let manager = &mut lab.hosts[0];
    fs::write(dir.join("key"), skep_rpc::Kek::generate().to_string()).unwrap();
    let files = format!("--key-file {0}/key {0}/swarm.bak", dir.display());
    skep(manager, &format!("swarm backup -q {files}"));
    docker(manager, "swarm leave --force");
    skep(
        manager,
        &format!("swarm restore --advertise-addr eth0 {files}"),
    );
    manager.stop();
    certify(&dir, &["node", manager.data_root().to_str().unwrap()]);
    start(manager, &flags());
    eventually("the manager is ready", || {
        let nodes = manager
            .docker(&["node", "ls", "--format", "{{.Hostname}}:{{.Status}}"])
            .stdout;
        nodes.contains("host1:Ready").then_some(()).ok_or(nodes)
    });
}

/// Returns the program that occupies the port of a removed Traefik's entry point.
fn routes(manager: &Host) -> ChildGuard {
    let listen = "import signal, socket; it = socket.create_server(('', 8088)); signal.pause()";
    let listener = ChildGuard(
        manager
            .inside("python3")
            .args(["-c", listen])
            .spawn()
            .unwrap(),
    );
    eventually("the port is in use", || {
        let sockets = manager.run_client("ss", &["-ltn"]).ok();
        sockets.contains(":8088").then_some(()).ok_or(sockets)
    });
    skep(
        manager,
        "swarm update --http-labels traefik --acme-server http://127.0.0.1:1/directory",
    );
    create(
        manager,
        "traefik --replicas 0 -p mode=host,published=8088,target=8088",
        "--providers.swarm --entrypoints.extra.address=:8088",
    );
    docker(manager, "service rm traefik");
    for service in [
        "legacy -l traefik.enable=true -l traefik.http.routers.legacy.rule=Host(`legacy.test`) \
         -l traefik.http.routers.legacy.entrypoints=extra -l traefik.http.services.legacy.loadbalancer.server.port=80",
        "auth",
        "private -l skep.http=private.test:80 -l skep.http.forward-auth=http://auth:9091/verify",
        "public -l skep.http=public.example.com:80",
    ] {
        create(manager, &format!("{service} --replicas 0"), "");
    }
    docker(
        manager,
        "run -d --name routed --restart always -l skep.http=routed.test:80 say",
    );
    listener
}

fn networks(manager: &Host) {
    docker(manager, "network create -d overlay grown");
    // Their virtual IPs fill the first subnet.
    for number in 1..=5 {
        create(
            manager,
            &format!("idle{number} --replicas 0 --network grown"),
            "",
        );
    }
    docker(
        manager,
        "network create -d overlay --ipam-driver addresses leased",
    );
    create(manager, "member --network grown --network leased", "");
    skep(manager, "service scale member=1");
    let subnets = &get(manager, "/networks/grown")["IPAM"]["Config"];
    assert_eq!(subnets.as_array().unwrap().len(), 2, "{subnets}");
}

/// One hook that has succeeded, one that has failed, and one that holds back an update until a node has a label.
fn hooks(manager: &Host) {
    create(
        manager,
        "hooked -l skep.pre-deploy==0 -l skep.pre-deploy.timeout=600000h",
        PRINT_VARIABLES,
    );
    create(manager, "refused -l skep.pre-deploy==3", "");
    await_run(manager, "hooked", "succeeded");
    await_run(manager, "refused", "failed");
    await_task(manager, "hooked", "PATH=");
    skep(
        manager,
        "service update -d --env-add STEP=2 --constraint-add node.labels.ready==true hooked",
    );
    await_run(manager, "hooked", "running");
}

/// Returns the id of the service's image, whose tag has moved to another one.
fn pinned_image_and_secret_variable(manager: &Host) -> String {
    let tag = "127.0.0.1:1/moved:1";
    docker(manager, &format!("tag say {tag}"));
    manager
        .docker_with_input(&["secret", "create", "token", "-"], b"a secret value")
        .ok();
    skep(
        manager,
        &format!(
            "service create -d --restart-delay 1s --name pinned -e TOKEN=secret://token {tag} {PRINT_VARIABLES}"
        ),
    );
    let task = await_task(manager, "pinned", "TOKEN=a secret value");
    docker(manager, "create --name source say");
    docker(manager, &format!("commit source {tag}"));
    docker(manager, "rm source");
    manager.docker(&["inspect", "-f", "{{.Image}}", &task]).ok()
}

fn schedule(manager: &Host, name: &str, when: &str) {
    let label = format!("--label=skep.schedule={when}");
    let zone = "--label=skep.schedule.timezone=Europe/Berlin";
    manager
        .skep(&[
            "service",
            "create",
            "-d",
            "--mode=replicated-job",
            "--name",
            name,
            &label,
            zone,
            "--label=skep.schedule.overlap=wait",
            IMAGE,
            "=0",
        ])
        .ok();
}
