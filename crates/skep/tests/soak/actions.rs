//! What an operator does. Each action leaves the swarm with its three managers and three workers.

use std::fs;

use skep_testkit::database::IMAGE;
use skep_testkit::eventually;

use crate::local_data::await_problem;
use crate::soak::schedule::{Action, Client, Storage, Target};
use crate::soak::site::{self, MANAGERS, PLUGIN_HOST, Site, get, words};
use crate::soak::stack::{self, Stack, WEB};
use crate::soak::{backups, invariants, local_data, operations};

pub fn run(site: &mut Site, action: Action, client: Client) {
    let (Client::Docker(manager) | Client::Skep(manager)) = client;
    local_data::apply(site, action, client);
    match action {
        Action::DeployUnchanged => deploy_unchanged(site, client),
        Action::DeployBuild => deploy_build(site, client, manager),
        Action::DeployBad => deploy_bad(site, client, manager),
        Action::RollBack => {
            let before = site.stack;
            deploy_build(site, client, manager);
            invariants::await_convergence(site);
            site.run(client, &format!("service rollback -q {WEB}")).ok();
            site.stack = before;
        }
        Action::Scale(replicas) => {
            site.run(client, &format!("service scale -d {WEB}={replicas}"))
                .ok();
            site.stack.replicas = replicas;
        }
        Action::Drain(target) => {
            let index = site.resolve(target);
            drain(site, client, index);
            update_node(site, client, index, "--availability active");
        }
        Action::Prune(index) => {
            site.host(index)
                .docker(&words("system prune -af --volumes"))
                .ok();
        }
        Action::PromoteAndDemote(index) => {
            set_role(site, client, index, true);
            set_role(site, client, index, false);
        }
        Action::DemoteAndPromote(index) => {
            set_role(site, client, index, false);
            set_role(site, Client::Skep(0), index, true);
        }
        Action::Rejoin(index) => rejoin(site, index),
        Action::RejoinOverSsh(index) => {
            remove_node(site, index);
            operations::add_node(site, index, if manager == index { 0 } else { manager });
        }
        Action::RotateCa => drop(site.run(client, "swarm ca --rotate --quiet").ok()),
        Action::BackUp(index) => backups::make(site, index),
        Action::Restore(index) => backups::check_manual(site, site.host(index)),
        Action::RunJob => run_job(site, client),
        Action::ExhaustAddresses => exhaust_addresses(site, client),
        Action::Redeploy => {
            site.remove_stacks();
            site.deploy(client, site.stack, "").ok();
            local_data::deploy_all(site, client);
            invariants::await_service(site);
        }
        Action::Upgrade(index) => upgrade(site, index),
        Action::ReachTasks => operations::reach_tasks(site, manager),
        Action::MoveData(offset) => local_data::move_volume(site, manager, offset),
        Action::UpgradeSwarm => operations::upgrade_swarm(site, manager),
    }
}

fn upgrade(site: &mut Site, index: usize) {
    let host = &mut site.cluster.hosts[index];
    host.stop();
    host.program = site::program();
    site::start_daemon(host);
    // Releases have different firewall rules.
    site.baselines[index] = site.baselines[0];
}

pub fn deploy_unchanged(site: &Site, client: Client) {
    let before = invariants::task_ids(site);
    site.deploy(client, site.stack, "").ok();
    local_data::deploy_all(site, client);
    invariants::await_convergence(site);
    assert_eq!(
        invariants::task_ids(site),
        before,
        "an unchanged deployment has replaced tasks"
    );
}

fn build(site: &mut Site, manager: usize, is_bad: bool) -> Stack {
    site.serial += 1;
    stack::build(site.host(manager), site.serial, is_bad);
    Stack {
        build: site.serial,
        ..site.stack
    }
}

fn deploy_build(site: &mut Site, client: Client, manager: usize) {
    site.stack = build(site, manager, false);
    site.deploy(client, site.stack, "").ok();
}

fn deploy_bad(site: &mut Site, client: Client, manager: usize) {
    let bad = build(site, manager, true);
    if let Client::Skep(_) = client {
        let refused = site.deploy(client, bad, "--quiet --detach=false").refused();
        assert!(refused.contains("rolled back"), "{refused}");
    } else {
        site.deploy(client, bad, "").ok();
    }
    eventually("the update is rolled back", || {
        let status = get(site.host(manager), &format!("/services/{WEB}"))?["UpdateStatus"].clone();
        (status["State"] == "rollback_completed")
            .then_some(())
            .ok_or(status.to_string())
    });
}

/// As in Docker, an update is refused if the node changes between the client's two requests.
fn update_node(site: &Site, client: Client, index: usize, flags: &str) {
    let line = format!("node update {flags} {}", site.host(index).name);
    let updated = eventually("the update is not overtaken", || {
        match site.run(client, &line) {
            output if output.stderr.contains("update out of sequence") => Err(output.stderr),
            output => Ok(output),
        }
    });
    updated.ok();
}

/// The plain volume moves. The database on the project directory keeps running, and the doctor reports that.
fn drain(site: &mut Site, client: Client, index: usize) {
    let has_directory = site.resolve(Target::Data(Storage::Directory)) == index;
    let kept = if has_directory {
        Storage::Directory.service()
    } else {
        ""
    };
    // skep's own command would report the directory as a failure.
    let client = if has_directory {
        Client::Docker(0)
    } else {
        client
    };
    update_node(site, client, index, "--availability drain");
    eventually("the drained node has no container that can move", || {
        let names = site
            .host(index)
            .docker(&words("ps --format {{.Names}}"))
            .ok();
        let left: String = names
            .lines()
            .filter_map(|it| it.split('.').next())
            .collect();
        (left == kept).then_some(()).ok_or(names)
    });
    if has_directory {
        await_problem(site.host(1), &[kept, &site.host(index).name]);
    }
    // The last part of the copy follows the task's stop, and needs the node.
    assert_ne!(site.resolve(Target::Data(Storage::Volume)), index);
}

fn set_role(site: &Site, client: Client, index: usize, is_manager: bool) {
    let role = if is_manager { "manager" } else { "worker" };
    update_node(site, client, index, &format!("--role {role}"));
    eventually(&format!("the node is a {role}"), || {
        let own = get(site.host(index), "/info")?["Swarm"].clone();
        let node = get(site.host(0), &format!("/nodes/{}", site.host(index).name))?;
        let is_member = node["ManagerStatus"]["Reachability"] == "reachable";
        let has_role = own["ControlAvailable"] == is_manager && is_member == is_manager;
        has_role.then_some(()).ok_or(format!("{own} {node}"))
    });
}

/// In the order that the manual gives.
fn remove_node(site: &mut Site, index: usize) {
    let client = Client::Docker(0);
    local_data::move_directory_from(site, index);
    drain(site, client, index);
    let host = site.host(index);
    if index < MANAGERS {
        set_role(site, client, index, false);
    }
    host.docker(&words("swarm leave")).ok();
    eventually("the node can be removed", || {
        let removed = site.run(client, &format!("node rm {}", host.name));
        (removed.code == 0).then_some(()).ok_or(removed.stderr)
    });
}

fn rejoin(site: &mut Site, index: usize) {
    remove_node(site, index);
    let (client, host) = (Client::Docker(0), site.host(index));
    let role = if index < MANAGERS {
        "manager"
    } else {
        "worker"
    };
    let token = site
        .run(client, &format!("swarm join-token -q {role}"))
        .ok();
    let join = format!("swarm join --token {token} {}:2377", site.host(0).address);
    host.docker(&words(&join)).ok();
    invariants::await_service(site);
}

/// Each job has a new, empty volume of the plugin.
fn run_job(site: &mut Site, client: Client) {
    site.serial += 1;
    let (name, host) = (format!("job{}", site.serial), site.host(PLUGIN_HOST));
    let remote = site.cluster.dir().join(&name);
    fs::create_dir(&remote).unwrap();
    let create = format!(
        "service create -q --name {name} --mode replicated-job --constraint node.hostname=={} \
         --mount source={name},target=/tmp,volume-driver=rclone,volume-opt=remote={} {IMAGE} busybox cp /start /tmp/",
        host.name,
        remote.display()
    );
    site.run(client, &create).ok();
    eventually("the job's file is in the plugin's storage", || {
        let copied = fs::metadata(remote.join("start")).map_err(|error| error.to_string())?;
        (copied.len() > 0)
            .then_some(())
            .ok_or("it is empty".to_owned())
    });
    site.run(client, &format!("service rm {name}")).ok();
}

fn exhaust_addresses(site: &Site, client: Client) {
    site.run(
        client,
        "network create -d overlay --subnet 10.99.0.0/29 small",
    )
    .ok();
    let create = "service create -d --name many --network small --replicas 12 --stop-signal KILL";
    site.run(client, &format!("{create} {IMAGE} sleep 1000"))
        .ok();
    eventually("the doctor names the service", || {
        let doctor = site.run(Client::Skep(1), "swarm doctor");
        let is_named = doctor.code != 0 && doctor.stdout.contains("many");
        is_named.then_some(()).ok_or(doctor.stdout)
    });
    site.run(client, "service rm many").ok();
    site.run(client, "network rm small").ok();
}
