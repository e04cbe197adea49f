//! Tasks with local volumes and directories. The tests play the nodes' part by writing their reports.

mod moves;
mod placement;
mod random;

use std::time::Duration;

use skep_manager::local_data::{self, DataMove, Inventory, NodeVolume};
use skep_objects::local_data::{MoveRequest, SlotData};
use skep_objects::swarmkit::{Mount, ReplicatedService, ServiceSpec, mount, service_spec::Mode};
use skep_objects::volume_moves::{Content, Phase, Progress};
use skep_store::records::{NamedRecord as _, Record as _};

use super::sim::{Sim, placement_mut, service};

const MINUTE: Duration = Duration::from_secs(60);
const NODES: [&str; 3] = ["n1", "n2", "n3"];

/// Three nodes that have reported no volumes.
fn swarm() -> Sim {
    let sim = Sim::new(NODES.len());
    for node in NODES {
        let inventory = Inventory {
            node: node.into(),
            addr: ([192, 0, 2, 1], 1).into(),
            volumes: [].into(),
            is_outdated: false,
            backup_secrets: None,
        };
        sim.write(|tx| {
            inventory.put(tx)?;
            tx.edit_node(node, |it| {
                let engine = it
                    .description
                    .get_or_insert_default()
                    .engine
                    .get_or_insert_default();
                engine
                    .labels
                    .extend(skep_objects::capabilities::own_labels(true));
            })
        });
    }
    sim
}

/// `db` runs on n1 with the volume `data`. The scheduler would prefer the other nodes.
fn database(change: impl FnOnce(&mut ServiceSpec)) -> Sim {
    let mut sim = swarm();
    report_volume(&sim, "n1", 1);
    add_load(&mut sim, "n1");
    create(&mut sim, "db", "data", change);
    assert_eq!(nodes(&sim, "db"), "n1");
    sim
}

fn content(modified: i64) -> Content {
    Content {
        modified,
        ..Content::default()
    }
}

fn report_volume(sim: &Sim, node: &str, modified: i64) {
    let volume = NodeVolume {
        is_awaited: false,
        volume: "data".into(),
        node: node.into(),
        content: content(modified),
    };
    sim.write(|tx| volume.put(tx));
}

fn create(sim: &mut Sim, name: &str, source: &str, change: impl FnOnce(&mut ServiceSpec)) {
    let mut new = service(name, "db:1", 1);
    let spec = new.spec.as_mut().unwrap();
    let mut mount = Mount {
        source: source.into(),
        target: "/data".into(),
        ..Mount::default()
    };
    match source.starts_with('/') {
        true => mount.bind_options.get_or_insert_default().createmountpoint = true,
        false => mount.set_type(mount::Type::Volume),
    }
    spec.task
        .as_mut()
        .unwrap()
        .container_spec_mut()
        .unwrap()
        .mounts
        .push(mount);
    change(spec);
    sim.write(|tx| tx.create_service(new));
    sim.settle();
}

fn add_load(sim: &mut Sim, node: &str) {
    let mut load = service(&format!("load-{node}"), "load:1", 3);
    constrain(load.spec.as_mut().unwrap(), &format!("node.id=={node}"));
    sim.write(|tx| tx.create_service(load));
    sim.settle();
}

fn constrain(spec: &mut ServiceSpec, constraint: &str) {
    placement_mut(spec).constraints = vec![constraint.into()];
}

fn label(spec: &mut ServiceSpec, name: &str, value: &str) {
    spec.annotations
        .get_or_insert_default()
        .labels
        .insert(name.into(), value.into());
}

fn scale(spec: &mut ServiceSpec, replicas: u64) {
    spec.mode = Some(Mode::Replicated(ReplicatedService { replicas }));
}

fn force(spec: &mut ServiceSpec) {
    spec.task.get_or_insert_default().force_update += 1;
}

/// The nodes on which the service runs.
fn nodes(sim: &Sim, service: &str) -> String {
    Vec::from_iter(sim.running(service).into_keys()).join(" ")
}

fn located(sim: &Sim) -> Vec<SlotData> {
    let view = sim.view();
    local_data::locate(&view, view.service("db").unwrap()).unwrap()
}

fn request(sim: &Sim, node: &str, no_copy: bool) -> Result<(), String> {
    let request = MoveRequest {
        node: node.into(),
        slot: None,
        no_copy,
    };
    let begin = |tx: &mut _| local_data::begin(tx, "db", &request).map_err(|it| it.to_string());
    sim.dry_run(begin)?;
    sim.write(|tx| Ok(begin(tx)))
}

fn moves(sim: &Sim) -> Vec<DataMove> {
    DataMove::all(&sim.view()).map(Result::unwrap).collect()
}

/// None in the phases in which the source waits.
fn next_progress(moving: &DataMove) -> Option<Progress> {
    match moving.phase {
        Phase::Copying => Some(Progress::Synced),
        Phase::Finishing => Some(Progress::Installed),
        Phase::Committed => Some(Progress::SetAside),
        Phase::Stopping | Phase::Failed => None,
    }
}

fn report(sim: &Sim, moving: DataMove, progress: Progress) {
    sim.write(|tx| {
        DataMove {
            progress,
            changed: tx.now().seconds,
            ..moving
        }
        .put(tx)
    });
}

/// Completes the only move, with an election before each step.
fn complete_move(sim: &mut Sim) {
    for phase in [Phase::Copying, Phase::Finishing, Phase::Committed] {
        sim.change_leader();
        sim.settle();
        let [moving] = moves(sim).try_into().unwrap();
        assert_eq!(moving.phase, phase, "{moving:?}");
        report(sim, moving.clone(), next_progress(&moving).unwrap());
    }
    sim.advance(MINUTE);
    assert_eq!(moves(sim), []);
}
