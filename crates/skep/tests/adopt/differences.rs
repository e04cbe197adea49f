//! A difference of each kind fails the migration, and stays in the doctor. What is known beforehand is in the dry run.

use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::process::Command;
use std::time::Instant;

use skep_adopt::fact::Property;

use crate::adopt::docker_host::DockerHost;
use crate::adopt::steps::record_of;
use crate::adopt::swarm_hosts::SwarmHosts;

/// Runs the command, and `script` while both engines are stopped and skep has its records: that is when it first calls
/// `iptables-restore`. Returns what it printed, which has to be a failure.
fn fail_with(mut adoption: Command, directory: &Path, script: &str) -> String {
    let path = std::env::var("PATH").unwrap();
    let wrapper = directory.join("planted/iptables-restore");
    std::fs::create_dir(directory.join("planted")).unwrap();
    let text = format!(
        "#!/bin/sh -e\nexport PATH='{path}'\ncd {}\nif mkdir planted/done 2>/dev/null; then (\n{script}\n) </dev/null >&2; fi\nexec iptables-restore \"$@\"\n",
        directory.display()
    );
    std::fs::write(&wrapper, text).unwrap();
    std::fs::set_permissions(&wrapper, std::fs::Permissions::from_mode(0o755)).unwrap();
    adoption.env(
        "PATH",
        format!("{}:{path}", directory.join("planted").display()),
    );
    let said = adoption.output().unwrap();
    assert_eq!(said.status.code(), Some(1), "{said:?}");
    String::from_utf8([said.stdout, said.stderr].concat()).unwrap()
}

fn doctor(host: &DockerHost) -> String {
    let mut command = host.host().inside(env!("CARGO_BIN_EXE_skep"));
    command
        .args(["swarm", "doctor"])
        .env("DOCKER_HOST", host.host().docker_host());
    let said = command.output().unwrap();
    String::from_utf8([said.stdout, said.stderr].concat()).unwrap()
}

#[test]
fn a_planted_difference_of_each_kind_fails_the_command_and_stays_until_it_is_gone_or_accepted() {
    let host = DockerHost::start(&skep_testkit::newest_dockerd().unwrap(), &[]);
    host.script(
        "docker network create --subnet 10.71.0.0/24 -o com.docker.network.driver.mtu=1400 back
         docker volume create --label tier=gold spare; docker volume create other
         run web --network back --ip 10.71.0.9 --network-alias shop -p 8080:80 -e MODE=live -v data:/data
         touch file; run fragile --mount type=bind,src=$PWD/file,dst=/file
         iptables -I DOCKER-USER -i eth9 -o docker0 -j DROP
         iptables -N banned; iptables -A banned -s 192.0.2.7 -j DROP",
    );
    // skep's daemon writes its records from the journal when it starts.
    let plant = format!(
        r#"rm file
           iptables -D DOCKER-USER -i eth9 -o docker0 -j DROP; iptables -F banned
           sed -i 's/"1400/"1300/g; s/"gold/"iron/g; s/10.71.0.9/10.71.0.8/g; s/"shop/"store/g; s/"8080/"8081/g' {journal}
           sed -i 's/MODE=live/MODE=test/g; s/data:[/]data/other:\/data/g; s/"Name\\":\\"data/"Name\\":\\"other/g' {journal}"#,
        journal = host
            .host()
            .data_root()
            .join("adopt/moved/journal")
            .display()
    );
    let said = fail_with(host.adoption(&[]), &host.host().dir, &plant);
    let differences = [
        "container fragile does not run",
        "container web has another value of Env",
        "container web has lost its mount data:/data:rw",
        "container web has lost its address 10.71.0.9 on back",
        "container web has lost its name shop",
        "container web does not publish 0.0.0.0:8080->80/tcp",
        "volume spare has another value of Labels",
        "network back has lost its setting com.docker.network.driver.mtu=1400",
        "firewall rule `iptables -t filter -A DOCKER-USER -i eth9 -o docker0 -j DROP` is missing",
    ];
    let found = doctor(&host);
    for difference in differences {
        assert!(said.contains(difference), "{difference}\n{said}");
        assert!(found.contains(difference), "{difference}\n{found}");
    }
    assert!(!said.contains("banned") && !said.contains("MODE"), "{said}");

    host.script(
        "touch file; docker start fragile; iptables -N DOCKER-USER || true; iptables -I DOCKER-USER -i eth9 -o docker0 -j DROP",
    );
    let found = doctor(&host);
    assert!(
        !found.contains("fragile") && !found.contains("eth9"),
        "{found}"
    );
    assert!(found.contains("spare"), "{found}");
    assert!(
        host.adopt(&["--accept"])
            .contains("Accepted: The volume spare has another value of Labels.")
    );
    assert!(!doctor(&host).contains("spare"));
}

#[test]
fn a_task_that_has_left_its_volume_fails_the_command_and_shows_on_another_manager() {
    let mut swarm = SwarmHosts::start(3, &skep_testkit::dockerd().unwrap());
    swarm.init("");
    swarm.join(1, "manager");
    swarm.join(2, "manager");
    swarm.create_database("db");
    swarm.reschedule("db", 2);
    let plant = format!(
        "export DOCKER_HOST=unix://{}; docker node update --availability active {}",
        swarm.socket(0).display(),
        swarm.host(1).name
    );
    let said = fail_with(swarm.adoption(2, &[]), &swarm.host(2).dir, &plant);
    let difference = format!("task db.1 runs on another node than {}", swarm.host(2).name);
    assert!(said.contains(&difference), "{said}");
    swarm.moved.insert(2);
    swarm.adopt(1);
    swarm.adopt(0);
    let found = swarm.skep(1, "swarm doctor");
    assert!(found.contains(&difference), "{found}");
}

#[test]
fn the_dry_run_names_what_could_not_start_again_or_loses_data() {
    let host = DockerHost::start(&skep_testkit::dockerd().unwrap(), &[]);
    host.script(
        "run vpn; run sidecar --network container:vpn; docker rm -f vpn; run vpn
         touch file; run reader --mount type=bind,src=$PWD/file,dst=/file; rm file
         run scratch --rm -v /data
         docker swarm init --advertise-addr 127.0.0.1
         docker commit vpn app:1; docker service create -q --no-resolve-image --name app --stop-signal KILL app:1 sleep 9999
         docker tag app:1 app:kept; docker rmi app:1",
    );
    let said = host.refusal(&["--dry-run"]);
    for finding in [
        "Container sidecar could not start again: it has --network container:",
        "Container reader could not start again: the source of its bind mount",
        "Service app could not start again: this host no longer has the name app:1",
        "Container scratch LOSES THE DATA in its anonymous volume at /data",
    ] {
        assert!(said.contains(finding), "{finding}\n{said}");
    }
}

#[test]
fn a_loss_of_data_blocks_the_migration_until_it_is_accepted_by_name() {
    let host = DockerHost::start(&skep_testkit::dockerd().unwrap(), &[]);
    host.script("run scratch --rm -v /data");
    for flags in [&[][..], &["--accept-loss", "another"]] {
        let said = host.refusal(flags);
        assert!(said.contains("--accept-loss scratch"), "{said}");
    }
    host.docker("exec scratch ls /data");
    host.adopt(&["--accept-loss", "scratch"]);
}

#[test]
fn a_static_address_is_kept_from_neighbours_that_start_first() {
    let host = DockerHost::start(&skep_testkit::dockerd().unwrap(), &[]);
    host.script(
        "docker network create --subnet 172.30.0.0/24 back
         run fixed --network back --ip 172.30.0.2; run neighbour --network back --restart always",
    );
    host.adopt(&[]);
    assert_eq!(host.docker("exec fixed hostname -i"), "172.30.0.2\n");
}

#[test]
fn a_rollback_refuses_what_could_not_start_again_and_checks_its_result() {
    let host = DockerHost::start(&skep_testkit::dockerd().unwrap(), &[]);
    host.script("touch file; run reader --mount type=bind,src=$PWD/file,dst=/file");
    host.adopt(&[]);
    host.script("rm file");
    let said = host.refusal(&["--undo"]);
    assert!(
        said.contains("Container reader could not start again"),
        "{said}"
    );
    assert_eq!(host.skep("ps --format {{.Names}}").ok().trim(), "reader");

    let difference = "The container reader does not run";
    let said = host.refusal(&["--undo", "--force"]);
    assert!(said.contains(difference), "{said}");
    assert!(doctor(&host).contains(difference));
    host.script("touch file; docker start reader");
    assert!(!doctor(&host).contains(difference));
}

/// Prints how long a record takes. The command takes one before the stop, and at least one after the start.
#[test]
fn a_host_with_100_containers_has_no_difference() {
    let host = DockerHost::start(&skep_testkit::dockerd().unwrap(), &[]);
    host.script("docker network create back; for it in $(seq 100); do run c$it --network back -p $((9000 + it)):80; done");
    let timed_record = |engine: &str| {
        let begun = Instant::now();
        let record = record_of(&host.at("docker.sock"));
        println!("a record of {engine} took {:.2?}", begun.elapsed());
        record
    };
    let before = timed_record("dockerd");
    let names = before
        .facts
        .iter()
        .filter(|fact| matches!(fact.property, Property::Name(_)));
    assert_eq!(names.count(), 100);
    let begun = Instant::now();
    println!(
        "{}The command took {:.2?}",
        host.adopt(&[]),
        begun.elapsed()
    );
    assert_eq!(before.differences(&timed_record("skep")), []);
}
