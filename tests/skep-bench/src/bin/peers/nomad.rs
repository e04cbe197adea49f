//! A Nomad agent that is server and client, and runs plain processes.

use std::fs::{self, File};
use std::net::SocketAddr;

use anyhow::Result;
use serde_json::{Value, json};
use skep_testkit::{ChildGuard, Host, eventually, get_in, tool};

use crate::run;

const API: ([u8; 4], u16) = ([127, 0, 0, 1], 4646);

/// It asks neither for updates nor for a cloud's metadata.
const SETTINGS: &str = r#"
bind_addr = "127.0.0.1"
disable_update_check = true
advertise {
  http = "127.0.0.1"
  rpc = "127.0.0.1"
  serf = "127.0.0.1"
}
server {
  enabled = true
  bootstrap_expect = 1
}
client {
  enabled = true
  network_interface = "lo"
  options = { "fingerprint.denylist" = "env_aws,env_gce,env_azure,env_digitalocean" }
}
consul {
  auto_advertise = false
  server_auto_join = false
  client_auto_join = false
}
plugin "raw_exec" {
  config { enabled = true }
}
"#;

pub struct Nomad<'a> {
    host: &'a Host,
    agent: ChildGuard,
}

impl<'a> Nomad<'a> {
    pub fn start(host: &'a Host) -> Result<Self> {
        let (settings, data) = (host.dir.join("nomad.hcl"), host.dir.join("nomad"));
        fs::write(&settings, SETTINGS)?;
        let mut agent = host.inside(&tool("peers/bin/nomad").to_string_lossy());
        agent.args(["agent", "-config"]).arg(settings);
        agent.arg("-data-dir").arg(data);
        agent.stdout(File::create(host.dir.join("nomad.log"))?);
        let agent = ChildGuard(agent.spawn()?);
        let nomad = Self { host, agent };
        nomad.await_value("/v1/nodes", "/0/Status", &"ready".into());
        Ok(nomad)
    }

    pub fn pid(&self) -> u32 {
        self.agent.0.id()
    }

    /// Returns when all tasks run.
    pub fn start_job(&self, name: &str, count: u64) -> Result<()> {
        let task = json!({
            "Name": "sleep",
            "Driver": "raw_exec",
            "Config": {"command": "/bin/sleep", "args": ["1000"]},
            "Resources": {"CPU": 10, "MemoryMB": 16},
        });
        let group = json!({"Name": "all", "Count": count, "Tasks": [task]});
        let job = json!({"Job": {"ID": name, "TaskGroups": [group]}});
        self.send("/v1/jobs", &["--data", &job.to_string()])?;
        self.await_count(name, "Running", count);
        Ok(())
    }

    pub fn stop_job(&self, name: &str) -> Result<()> {
        self.send(&format!("/v1/job/{name}"), &["--request", "DELETE"])?;
        self.await_count(name, "Running", 0);
        self.send("/v1/system/gc", &["--request", "PUT"])
    }

    fn send(&self, path: &str, arguments: &[&str]) -> Result<()> {
        let mut curl = self.host.inside("curl");
        curl.args(["--fail", "--noproxy", "*"]).args(arguments);
        run(curl.arg(format!("http://{}{path}", SocketAddr::from(API)))).map(drop)
    }

    fn await_count(&self, job: &str, state: &str, count: u64) {
        let path = format!("/v1/job/{job}/summary");
        self.await_value(&path, &format!("/Summary/all/{state}"), &count.into());
    }

    fn await_value(&self, path: &str, pointer: &str, value: &Value) {
        eventually(&format!("{path} has {value} at {pointer}"), || {
            let answer = get_in(&self.host.namespace, API.into(), path);
            let answer = answer.map_err(|it| it.to_string())?;
            let is_there = answer.status == 200 && answer.json().pointer(pointer) == Some(value);
            is_there.then_some(()).ok_or_else(|| answer.text())
        });
    }
}
