//! The hosts of the tour.

use std::net::SocketAddr;
use std::path::PathBuf;

use skep_testkit::{Host, Lab, LabSpec, Registry, eventually, get_in};

use crate::walk::words;

/// Three hosts with daemons, a client beside them, and a registry on its host.
pub struct Walk {
    pub lab: Lab,
    pub client: PathBuf,
    pub registry: Registry,
}

impl Walk {
    pub fn start() -> Self {
        let mut spec = LabSpec::new(env!("CARGO_BIN_EXE_skep"), 3);
        spec.daemon_flags = vec!["--insecure-registry".into(), "198.18.0.0/24".into()];
        let mut lab = Lab::new(&spec).unwrap();
        let (client, address) = lab.make_client().unwrap();
        let registry = Registry::start(&client, &address.to_string(), lab.dir()).unwrap();
        for host in &mut lab.hosts {
            host.start().unwrap();
        }
        Self {
            lab,
            client,
            registry,
        }
    }

    pub fn manager(&self) -> &Host {
        &self.lab.hosts[0]
    }

    pub fn docker(&self, line: &str) -> String {
        self.manager().docker(&words(line)).ok()
    }

    pub fn refused(&self, line: &str) -> String {
        self.manager().docker(&words(line)).refused()
    }

    /// Asks a host's published port from outside.
    pub fn ask(&self, host: usize, port: u16, path: &str) -> Result<String, String> {
        let address = SocketAddr::from((self.lab.hosts[host].address, port));
        let answer = get_in(&self.client, address, path).map_err(|error| error.to_string())?;
        if answer.status == 200 {
            Ok(answer.text())
        } else {
            Err(answer.head)
        }
    }

    /// `(name, node)` of a service's running tasks.
    pub fn running(&self, service: &str) -> Vec<(String, String)> {
        let lines = self.docker(&format!(
            "service ps {service} --filter desired-state=running --format {{{{.Name}}}}|{{{{.Node}}}}|{{{{.CurrentState}}}}"
        ));
        lines
            .lines()
            .filter_map(|line| {
                let mut cells = line.split('|');
                let (name, node, state) = (cells.next()?, cells.next()?, cells.next()?);
                state
                    .starts_with("Running")
                    .then(|| (name.to_owned(), node.to_owned()))
            })
            .collect()
    }

    pub fn await_running(&self, service: &str, count: usize) -> Vec<(String, String)> {
        eventually(&format!("{count} tasks of {service} run"), || {
            let running = self.running(service);
            if running.len() == count {
                Ok(running)
            } else {
                Err(format!("{running:?}"))
            }
        })
    }
}
