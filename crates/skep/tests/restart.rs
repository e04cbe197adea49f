//! A daemon that dies and comes back: what runs on its host does not notice.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::Command;

use skep_testkit::{Cluster, Host, Registry, eventually, get_in, images};

const PORT: u16 = 8080;
const FOLLOWER: usize = 0;
const FIRST_LEADER: usize = 2;
const WORKER: usize = 3;

struct Site {
    cluster: Cluster,
    client: PathBuf,
    _registry: Registry,
}

/// A follower, the leader and a worker with a task each, which see each other on an overlay network.
fn site() -> Site {
    let cluster = Cluster::standard()
        .daemon_flag("--insecure-registry")
        .daemon_flag("198.18.0.0/24");
    let cluster = cluster.start(env!("CARGO_BIN_EXE_skep")).unwrap();
    let (client, address) = cluster.make_client().unwrap();
    let registry = Registry::start(&client, &address.to_string(), cluster.dir()).unwrap();
    let image = format!("{}/nginx:1", registry.name);
    let manager = &cluster.hosts[0];
    let import = ["import", "-c", "CMD [\"nginx\"]", "-", &image];
    manager
        .docker_with_input(&import, &images::nginx().unwrap())
        .ok();
    manager.docker(&["push", &image]).ok();
    manager
        .docker(&["network", "create", "-d", "overlay", "inner"])
        .ok();
    for at in [FOLLOWER, FIRST_LEADER, WORKER] {
        let name = &cluster.hosts[at].name;
        manager
            .docker(&["node", "update", "--label-add", "web=yes", name])
            .ok();
    }
    let publish = format!("{PORT}:80");
    let create = [
        "service",
        "create",
        "--name",
        "web",
        "--network",
        "inner",
        "--replicas",
        "3",
        "--constraint",
        "node.labels.web==yes",
    ];
    manager
        .docker(
            &[
                &create[..],
                &["--replicas-max-per-node", "1", "-p", &publish, &image],
            ]
            .concat(),
        )
        .ok();
    Site {
        cluster,
        client,
        _registry: registry,
    }
}

/// Ids of the containers that run on a host.
fn running(host: &Host) -> Vec<String> {
    let mut ids: Vec<String> = host
        .docker(&["ps", "-q", "--no-trunc"])
        .ok()
        .lines()
        .map(str::to_owned)
        .collect();
    ids.sort_unstable();
    ids
}

/// The addresses in the network namespace of a process.
fn interfaces(pid: &str) -> String {
    let output = Command::new("nsenter")
        .args(["-t", pid, "-n", "ip", "-br", "address"])
        .output()
        .unwrap();
    assert!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );
    String::from_utf8_lossy(&output.stdout).into_owned()
}

impl Site {
    /// Asks the published port of a host, several times: the mesh takes turns.
    fn pages(&self, host: usize) -> Result<(), String> {
        let address = SocketAddr::from((self.cluster.hosts[host].address, PORT));
        for turn in 0..4 {
            let answer = get_in(&self.client, address, "/")
                .map_err(|error| format!("turn {turn}: {error}"))?;
            if answer.status != 200 || !answer.text().contains("Welcome to nginx!") {
                return Err(format!("turn {turn}: {}", answer.head));
            }
        }
        Ok(())
    }

    fn pages_everywhere(&self) -> Result<(), String> {
        (0..self.cluster.hosts.len()).try_for_each(|host| self.pages(host))
    }

    /// The published port on all hosts, the service's address and name from within a task.
    fn works(&self, on: usize, container: &str) -> Result<(), String> {
        self.pages_everywhere()?;
        let page = |name: &str| {
            let said =
                self.cluster.hosts[on].docker(&["exec", container, "wget", "-q", "-O-", name]);
            if said.code == 0 {
                Ok(())
            } else {
                Err(format!(
                    "{name}: {} {}{}",
                    said.code, said.stdout, said.stderr
                ))
            }
        };
        page("http://web/")?;
        page("http://tasks.web/")?;
        let listed = self.cluster.hosts[on].docker(&[
            "network",
            "inspect",
            "inner",
            "--format",
            "{{json .Containers}}",
        ]);
        if listed.stdout.contains(container) {
            Ok(())
        } else {
            Err(listed.stdout + &listed.stderr)
        }
    }
}

/// A daemon ends, is missed by nobody, and comes back.
fn no_task_notices(site: &mut Site, on: usize, end: fn(&mut Host)) {
    let host = &site.cluster.hosts[on];
    let before = eventually("a task runs on the host", || {
        let ids = running(host);
        if ids.len() == 1 {
            Ok(ids)
        } else {
            Err(format!("{ids:?}"))
        }
    });
    eventually("the service works", || site.works(on, &before[0]));
    let pid = host
        .docker(&["inspect", "--format", "{{.State.Pid}}", &before[0]])
        .ok();
    let joined = interfaces(&pid);
    end(&mut site.cluster.hosts[on]);
    assert_eq!(interfaces(&pid), joined, "without a daemon");
    site.pages_everywhere().expect("pages without a daemon");
    site.cluster.hosts[on].start().unwrap();
    site.pages_everywhere()
        .expect("pages once the daemon answers");
    eventually("the service works as before", || site.works(on, &before[0]));
    assert_eq!(interfaces(&pid), joined, "with the next daemon");
    assert_eq!(
        running(&site.cluster.hosts[on]),
        before,
        "the task is the same"
    );
    eventually("the managers count all tasks", || {
        let listed = site.cluster.hosts[0].docker(&["service", "ls", "--format", "{{.Replicas}}"]);
        if listed.stdout.starts_with("3/3") {
            Ok(())
        } else {
            Err(listed.stdout + &listed.stderr)
        }
    });
    assert_eq!(
        running(&site.cluster.hosts[on]),
        before,
        "the task is still the same"
    );
}

#[test]
fn no_task_notices_that_its_daemon_crashes_or_restarts() {
    let mut site = site();
    no_task_notices(&mut site, WORKER, Host::kill);
    no_task_notices(&mut site, FOLLOWER, Host::stop);
    no_task_notices(&mut site, FIRST_LEADER, Host::stop);
}

#[test]
fn the_mesh_reaches_nodes_whose_last_task_is_gone() {
    let site = site();
    let manager = &site.cluster.hosts[0];
    eventually("all hosts answer", || site.pages_everywhere());
    let image = manager
        .docker(&[
            "service",
            "inspect",
            "web",
            "--format",
            "{{.Spec.TaskTemplate.ContainerSpec.Image}}",
        ])
        .ok();
    manager.docker(&["service", "rm", "web"]).ok();
    eventually("the tasks are gone", || {
        let left: Vec<String> = site.cluster.hosts.iter().flat_map(running).collect();
        if left.is_empty() {
            Ok(())
        } else {
            Err(format!("{left:?}"))
        }
    });
    let publish = format!("{PORT}:80");
    manager
        .docker(&[
            "service",
            "create",
            "--name",
            "again",
            "--constraint",
            "node.role==manager",
            "-p",
            &publish,
            &image,
        ])
        .ok();
    eventually("all hosts answer for the one task", || {
        site.pages_everywhere()
    });
}

/// Names and pages on a host.
fn named_and_served(site: &Site, on: usize, container: &str) -> Result<(), String> {
    for name in ["http://web/", "http://tasks.web/"] {
        let host = &site.cluster.hosts[on];
        let said = host.docker(&["exec", container, "wget", "-q", "-O-", name]);
        if said.code != 0 {
            return Err(format!("{name}: {}{}", said.stdout, said.stderr));
        }
    }
    site.pages(on)
}

#[test]
fn a_worker_that_crashes_knows_names_and_ports_without_any_manager() {
    let mut site = site();
    let host = &site.cluster.hosts[WORKER];
    let before = eventually("a task runs on the worker", || {
        let ids = running(host);
        if ids.len() == 1 {
            Ok(ids)
        } else {
            Err(format!("{ids:?}"))
        }
    });
    eventually("the service works", || site.works(WORKER, &before[0]));
    site.cluster.hosts[..3].iter_mut().for_each(Host::kill);
    site.cluster.hosts[WORKER].kill();
    site.cluster.hosts[WORKER].start().unwrap();
    eventually("the service works without a manager", || {
        named_and_served(&site, WORKER, &before[0])
    });
    assert_eq!(running(&site.cluster.hosts[WORKER]), before);
    for manager in &mut site.cluster.hosts[..3] {
        manager.start().unwrap();
    }
    eventually("the service works as before", || {
        site.works(WORKER, &before[0])
    });
    assert_eq!(running(&site.cluster.hosts[WORKER]), before);
}
