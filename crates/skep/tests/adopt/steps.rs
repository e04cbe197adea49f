//! What the tests of swarms with a past do to them, and read from them.

use std::path::Path;

use serde_json::Value;
use skep_adopt::check::Record;
use skep_adopt::host::Api;
use skep_client::{Client, Endpoint};
use skep_testkit::eventually;

use crate::adopt::docker_host::output;
use crate::adopt::swarm_hosts::SwarmHosts;

/// A program that idles, and exits on SIGTERM.
pub const IDLE: &str = "trap 'exit 0' TERM; sleep 9999 & wait";

/// What `skep adopt` records of the engine at this socket.
pub fn record_of(socket: &Path) -> Record {
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let client = Client::new(Ok(Endpoint::Unix(socket.to_owned())), None, Vec::new());
    Record::of(&Api::new(client, runtime.handle().clone())).unwrap()
}

impl SwarmHosts {
    /// Runs a script on a host, whose `docker` talks to its current engine. It has `$IMAGE`, `$IDLE` and `$COMPOSE`.
    pub fn script(&self, host: usize, lines: &str) -> String {
        let mut command = self.command_of("sh", host, &["-ec", lines]);
        command
            .current_dir(&self.host(host).dir)
            .env("IMAGE", &self.image)
            .env("IDLE", IDLE)
            .env("COMPOSE", skep_testkit::tool("conda/bin/docker-compose"));
        output(command).trim_end().to_owned()
    }

    /// A service with one replica, whose rows are in a subdirectory of the volume that has its name.
    pub fn create_database(&self, name: &str) {
        self.script(
            0,
            &format!(
                "docker service create -d --name {name} --restart-delay 1s --mount src={name},dst=/data $IMAGE \
                 sh -c \"mkdir -p /data/base; $IDLE\""
            ),
        );
    }

    /// The host and the container of a service's only running task.
    pub fn find_task(&self, service: &str) -> (usize, String) {
        let filter = format!("ps -q --filter label=com.docker.swarm.service.name={service}");
        eventually("the service has one container", || {
            let hosts = 0..self.lab.hosts.len();
            let mut found = Vec::from_iter(hosts.map(|host| (host, self.docker(host, &filter))));
            found.retain(|(_, id)| !id.is_empty());
            match &found[..] {
                [one] if !one.1.contains('\n') => Ok(one.clone()),
                _ => Err(format!("{found:?}")),
            }
        })
    }

    /// Appends a row, and returns all rows.
    pub fn write_row(&self, service: &str, row: &str) -> String {
        let (host, id) = self.find_task(service);
        let write =
            format!("mkdir -p /data/base; echo {row} >>/data/base/rows; cat /data/base/rows");
        self.script(host, &format!("docker exec {id} sh -c '{write}'"))
    }

    /// Has dockerd start a service's task on a host, which leaves its volume behind. The spec ends without the constraint.
    pub fn reschedule(&self, service: &str, host: usize) {
        let constraint = format!("node.hostname=={}", self.host(host).name);
        self.docker(
            0,
            &format!("service update -d --constraint-add {constraint} {service}"),
        );
        eventually("the task has moved", || {
            let state = self.docker(
                0,
                &format!("service ps --format {{{{.Node}}}}:{{{{.CurrentState}}}} {service}"),
            );
            let running = Vec::from_iter(state.lines().filter(|line| line.contains(":Running")));
            let has_moved =
                running.len() == 1 && running[0].starts_with(&format!("{}:", self.host(host).name));
            has_moved.then_some(()).ok_or(state.clone())
        });
        self.docker(
            0,
            &format!("service update -d --constraint-rm {constraint} {service}"),
        );
        // The times of files and tasks are compared in seconds.
        std::thread::sleep(std::time::Duration::from_millis(1100));
    }

    pub fn scale_to_zero(&self, service: &str) {
        self.docker(0, &format!("service scale -d {service}=0"));
        eventually("its task is gone", || {
            let tasks = self.docker(
                0,
                &format!("service ps --format {{{{.CurrentState}}}} {service}"),
            );
            (!tasks.contains("Running")).then_some(()).ok_or(tasks)
        });
    }

    /// The IDs of all tasks of a service, also of those that have ended.
    pub fn task_ids(&self, service: &str) -> Vec<String> {
        let tasks = self.get(0, &format!(r#"/tasks?filters={{"service":["{service}"]}}"#));
        let ids = tasks
            .as_array()
            .unwrap()
            .iter()
            .map(|task: &Value| task["ID"].to_string());
        let mut ids = Vec::from_iter(ids);
        ids.sort();
        ids
    }

    /// All that skep's command line prints on a host, whether it fails or not.
    pub fn skep(&self, host: usize, line: &str) -> String {
        let mut command = self.host(host).inside(env!("CARGO_BIN_EXE_skep"));
        command
            .args(line.split(' '))
            .env("DOCKER_HOST", self.host(host).docker_host());
        let said = command.output().unwrap();
        String::from_utf8_lossy(&[said.stdout, said.stderr].concat()).into_owned()
    }

    /// Waits until a container resolves a name.
    pub fn await_name(&self, host: usize, container: &str, name: &str) {
        eventually("the name resolves", || {
            let said = self.try_docker(host, &format!("exec {container} ping -c 1 -W 1 {name}"));
            said.contains("1 packets received")
                .then_some(())
                .ok_or(said)
        });
    }
}
