//! dockerd swarms are migrated to skep host by host, with everything in them, and rolled back.

use serde_json::{Value, json};
use skep_testkit::eventually;

use crate::adopt::swarm_hosts::SwarmHosts;

/// Prints its secret and config, and exits on SIGTERM.
const TALK: &str = "cat /run/secrets/word /saying; trap 'exit 0' TERM; sleep 9999 & wait";

impl SwarmHosts {
    /// Six services with everything that a swarm has.
    fn make_services(&self) {
        self.docker_with_stdin(&["secret", "create", "word", "-"], b"hush\n");
        self.docker_with_stdin(&["config", "create", "saying", "-"], b"hello\n");
        self.docker(0, "network create -d overlay --label a=b front");
        self.docker(0, "network create -d overlay --subnet 10.77.0.0/24 back");
        let services = [
            "web --replicas 3 --network front --network back -p 8080:80",
            "everywhere --mode global --network back",
            "once --network front --restart-condition on-failure",
            "host --publish published=8090,target=80,mode=host",
            "limited --limit-memory 64M --env A=b --label c=d --hostname x",
            "none --replicas 0",
        ];
        for service in services {
            let given = "--secret word --config source=saying,target=/saying";
            let line = format!("service create -d --name {service} {given} {}", self.image);
            let mut words: Vec<&str> = line.split(' ').collect();
            words.extend(["sh", "-c", TALK]);
            self.docker_with_stdin(&words, b"");
        }
    }

    /// Waits until a manager counts as many running tasks as there should be.
    pub fn await_tasks(&self, manager: usize) {
        eventually("all services run", || {
            let said = self.try_docker(manager, "service ls --format {{.Name}}|{{.Replicas}}");
            let is_whole = |line: &str| {
                let replicas = line.split('|').nth(1).and_then(|text| text.split_once('/'));
                replicas.is_some_and(|(running, wanted)| running == wanted)
            };
            let is_well = !said.is_empty() && said.lines().all(is_whole);
            is_well.then_some(()).ok_or(said)
        });
    }

    /// The same, and that a container says what it was given.
    fn await_services(&self, manager: usize) {
        self.await_tasks(manager);
        eventually("a task says what it was given", || {
            let logs = self.try_docker(manager, "service logs --raw once");
            let is_said = logs.contains("hush\nhello");
            is_said.then_some(()).ok_or(logs)
        });
    }

    /// What the swarm says of itself, but for what changes all the time.
    fn facts(&self, manager: usize) -> Value {
        let mut facts = json!({
            "swarm": self.get(manager, "/swarm"),
            "unlock": self.get(manager, "/swarm/unlockkey"),
            "secrets": self.get(manager, "/secrets"),
            "configs": self.get(manager, "/configs"),
            "services": self.get(manager, "/services"),
        });
        let list = |path: &str, fields: &[&str]| -> Value {
            let list = self.get(manager, path);
            let picked =
                |item: &Value| -> Value { fields.iter().map(|name| item[*name].clone()).collect() };
            list.as_array().unwrap().iter().map(picked).collect()
        };
        let networks = "/networks?filters={\"scope\":[\"swarm\"]}";
        facts["networks"] = list(networks, &["Id", "Name", "IPAM", "Labels"]);
        facts["nodes"] = list("/nodes", &["ID", "Spec"]);
        let pool = &mut facts["swarm"]["DefaultAddrPool"];
        if pool.is_null() {
            // If none is set, dockerd reports the default from its next start on.
            *pool = json!(["10.0.0.0/8"]);
        }
        plain(&mut facts);
        facts
    }

    /// Ids of tasks that run or should, and run nowhere else.
    fn single_tasks(&self, manager: usize) -> Vec<String> {
        let filters = r#"{"desired-state":["running"],"service":["once","host","limited"]}"#;
        let tasks = self.get(manager, &format!("/tasks?filters={filters}"));
        let tasks = tasks.as_array().unwrap().iter();
        let mut ids: Vec<String> = tasks.map(|task| task["ID"].to_string()).collect();
        ids.sort();
        ids
    }

    /// A host is migrated, and the swarm is the same afterwards.
    fn check_migration(&mut self, host: usize, manager: usize, before: &Value) {
        let said = self.adopt(host);
        assert!(said.contains("This host runs skep."), "{said}");
        self.await_services(manager);
        same(&self.facts(manager), before);
    }
}

fn same(now: &Value, before: &Value) {
    for (name, value) in before.as_object().unwrap() {
        assert_eq!(&now[name], value, "{name}");
    }
}

/// Removes versions, and times of changes.
fn plain(value: &mut Value) {
    match value {
        Value::Object(fields) => {
            for name in ["Version", "UpdatedAt", "PreviousSpec", "UpdateStatus"] {
                fields.remove(name);
            }
            fields.values_mut().for_each(plain);
        }
        Value::Array(list) => {
            list.iter_mut().for_each(plain);
            list.sort_by_key(Value::to_string);
        }
        _ => {}
    }
}

#[test]
fn a_locked_manager_and_its_worker_are_migrated_and_the_manager_is_rolled_back() {
    let mut swarm = SwarmHosts::start(2, &skep_testkit::dockerd().unwrap());
    swarm.init(" --autolock");
    swarm.join(1, "worker");
    swarm.make_services();
    swarm.await_services(0);
    let before = swarm.facts(0);
    let tasks = swarm.single_tasks(0);
    swarm.check_migration(0, 0, &before);
    assert_eq!(swarm.single_tasks(0), tasks);
    swarm.check_migration(1, 0, &before);
    // Changes made under skep are rolled back too.
    swarm.docker(0, "service scale -d web=2");
    swarm.docker(0, "service rm limited");
    swarm.await_services(0);
    let before = swarm.facts(0);
    let said = swarm.roll_back(0);
    assert!(said.contains("Docker runs again"), "{said}");
    swarm.await_services(0);
    same(&swarm.facts(0), &before);
}

#[test]
fn a_task_runs_after_the_rollback_although_dockerd_has_not_removed_its_container() {
    let mut swarm = SwarmHosts::start(1, &skep_testkit::dockerd().unwrap());
    swarm.init("");
    let create = "service create -q --name once --restart-condition on-failure";
    let mut words = Vec::from_iter(create.split(' '));
    words.extend([&swarm.image, "sh", "-c", TALK]);
    swarm.docker_with_stdin(&words, b"");
    // A dockerd that stops sometimes exits before it has removed a container. It never removes a renamed one.
    let id = swarm.docker(0, "ps -q --no-trunc --filter name=once");
    let name = swarm.docker(0, &format!("inspect -f {{{{.Name}}}} {id}"));
    swarm.docker(0, &format!("rename {id} renamed"));
    swarm.adopt(0);
    swarm.await_tasks(0);
    let folder = swarm.host(0).dir.join("docker/containers").join(id);
    let path = folder.join("config.v2.json");
    let mut record: Value = serde_json::from_slice(&std::fs::read(&path).unwrap()).unwrap();
    assert_eq!(record["State"]["ExitCode"], 0);
    record["Name"] = name.into();
    std::fs::write(path, record.to_string()).unwrap();

    swarm.roll_back(0);
    swarm.await_tasks(0);
}

/// `ssh` as the command calls it: it enters the host that has the address.
const SSH: &str = r#"#!/bin/sh
while [ "$1" != -- ]; do shift; done
. "$LAB_HOSTS/$2"
export DOCKER_HOST
exec nsenter "--net=$NAMESPACE" -- unshare --uts -- sh -c 'echo "$0" > /proc/sys/kernel/hostname && eval "$1"' "$NAME" "$3"
"#;

impl SwarmHosts {
    /// `skep adopt --swarm` on the first host, which reaches the others by a program that is called `ssh`.
    pub fn adopt_all(&mut self, flags: &[&str]) -> std::process::Output {
        use std::os::unix::fs::PermissionsExt as _;
        let dir = self.lab.dir().join("ssh");
        std::fs::create_dir_all(&dir).unwrap();
        let program = |name: &str, text: &str| {
            let path = dir.join(name);
            std::fs::write(&path, text).unwrap();
            std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o755)).unwrap();
        };
        program("ssh", SSH);
        // Elsewhere Docker's socket is where it always is.
        let skep = env!("CARGO_BIN_EXE_skep");
        let adopt =
            format!("#!/bin/sh\nshift\nexec {skep} adopt --docker-host \"$DOCKER\" \"$@\"\n");
        program("skep", &adopt);
        for host in &self.lab.hosts {
            let text = format!(
                "NAME={}\nNAMESPACE={}\nDOCKER_HOST={}\nexport DOCKER=unix://{}\n",
                host.name,
                host.namespace.display(),
                host.docker_host(),
                host.dir.join("docker.sock").display(),
            );
            std::fs::write(dir.join(host.address.to_string()), text).unwrap();
        }
        let path = format!("{}:{}", dir.display(), std::env::var("PATH").unwrap());
        let mut command = self.adoption(0, &[&["--swarm"], flags].concat());
        command.env("PATH", path).env("LAB_HOSTS", &dir);
        command.output().unwrap()
    }
}

#[test]
fn a_whole_swarm_is_migrated_by_one_command() {
    let mut swarm = SwarmHosts::start(3, &skep_testkit::dockerd().unwrap());
    swarm.init("");
    swarm.join(1, "manager");
    swarm.join(2, "manager");
    swarm.make_services();
    swarm.await_services(0);
    let before = swarm.facts(0);
    let said = swarm.adopt_all(&[]);
    let text = String::from_utf8_lossy(&said.stdout);
    assert!(
        said.status.success(),
        "{text}{}",
        String::from_utf8_lossy(&said.stderr)
    );
    swarm.moved.extend([0, 1, 2]);
    swarm.await_services(0);
    same(&swarm.facts(0), &before);
}
