//! The rules of the manual's `local-data.md`.

mod advice;
mod defaults;
mod kept_data;
mod model;
mod rules;
mod waits;

use skep_objects::swarmkit::service_spec::Mode;
use skep_objects::swarmkit::{
    Mount, ReplicatedService, ResourceRequirements, Resources, ServiceSpec, mount,
};

use crate::swarm::{Container, Swarm, container_of, service};

/// Enough for a move, or for a task to be replaced on a node that has just failed.
const SETTLE_SECONDS: u64 = 40;
/// The labels of a service that may start without its data.
const WAITS_5M: [(&str, &str); 1] = [("skep.lost-after", "5m")];

/// `mounts` has names of volumes and paths, with `:ro` after those that are read-only.
fn spec(name: &str, replicas: u64, mounts: &[&str], labels: &[(&str, &str)]) -> ServiceSpec {
    let mut spec = service(name, labels);
    name.clone_into(&mut spec.annotations.as_mut().unwrap().name);
    scale(&mut spec, replicas);
    for (index, text) in mounts.iter().enumerate() {
        let mut mount = Mount {
            source: text.trim_end_matches(":ro").to_owned(),
            target: format!("/mnt/{index}"),
            readonly: text.ends_with(":ro"),
            ..Mount::default()
        };
        if !text.starts_with('/') {
            mount.set_type(mount::Type::Volume);
        }
        container_of(&mut spec).mounts.push(mount);
    }
    spec
}

/// Returns the node of the first slot.
fn deploy(swarm: &mut Swarm, spec: &ServiceSpec) -> &'static str {
    swarm.create(spec);
    swarm.run_for(SETTLE_SECONDS);
    node_of(
        swarm,
        &format!("{}.1", spec.annotations.as_ref().unwrap().name),
    )
    .unwrap()
}

fn change(swarm: &mut Swarm, name: &str, change: impl Fn(&mut ServiceSpec)) {
    swarm.edit(name, change);
    swarm.run_for(SETTLE_SECONDS);
}

fn scale(spec: &mut ServiceSpec, replicas: u64) {
    spec.mode = Some(Mode::Replicated(ReplicatedService { replicas }));
}

fn force(spec: &mut ServiceSpec) {
    spec.task.as_mut().unwrap().force_update += 1;
}

fn constrain(spec: &mut ServiceSpec, constraint: &str) {
    let placement = spec
        .task
        .as_mut()
        .unwrap()
        .placement
        .get_or_insert_default();
    placement.constraints = vec![constraint.to_owned()];
}

fn reserve(spec: &mut ServiceSpec, cpus: i64) {
    spec.task.as_mut().unwrap().resources = Some(ResourceRequirements {
        reservations: Some(Resources {
            nano_cpus: cpus * 1_000_000_000,
            ..Resources::default()
        }),
        ..ResourceRequirements::default()
    });
}

/// Those of a slot such as `db.1`, the oldest first.
fn containers<'a>(swarm: &'a Swarm, slot: &str) -> Vec<&'a Container> {
    let mut all = swarm.containers();
    all.retain(|container| container.name == slot);
    all
}

/// None unless the slot's latest container runs.
fn node_of(swarm: &Swarm, slot: &str) -> Option<&'static str> {
    let last = containers(swarm, slot).pop()?;
    last.ended.is_none().then_some(last.node)
}

/// Whether `next` has found all that `previous` wrote before `next` started.
fn continues(previous: &Container, next: &Container) -> bool {
    previous.written.iter().all(|(volume, written)| {
        let due = written.last_write.min(
            next.started
                .saturating_sub(std::time::Duration::from_secs(1)),
        );
        let found = next.found.get(volume);
        found.is_some_and(|found| found.origin == written.origin && found.last_write >= due)
    })
}

#[track_caller]
fn assert_runs_with_its_data(swarm: &Swarm, slot: &str) {
    assert!(node_of(swarm, slot).is_some(), "{slot} does not run");
    for pair in containers(swarm, slot).windows(2) {
        assert!(
            continues(pair[0], pair[1]),
            "{slot} has lost data: {pair:#?}"
        );
    }
}

/// The texts of the doctor's problems.
fn problems(swarm: &Swarm) -> Vec<String> {
    let all = swarm.data_problems().into_iter();
    all.map(|problem| problem.text).collect()
}

/// Why the service's pending tasks wait.
fn reasons(swarm: &Swarm, name: &str) -> Vec<String> {
    let view = swarm.view();
    let service = view.service_by_name(name).unwrap();
    let tasks = view.tasks_by_service(&service.id);
    let pending = tasks.filter(|task| task.node_id.is_empty() && !task.has_stopped());
    pending
        .filter_map(|task| Some(task.status.as_ref()?.err.to_string()))
        .collect()
}

/// The `service move` commands in a piece of advice, as their words after `move`.
fn advised_moves(advice: &str) -> Vec<Vec<String>> {
    let commands = advice.split("skep service move ").skip(1);
    let words = |rest: &str| {
        let count = 2 + usize::from(rest.starts_with("--no-copy"));
        let words = rest.split([' ', '`']).take(count);
        words
            .map(|word| word.trim_end_matches('.').to_owned())
            .collect()
    };
    commands.map(words).collect()
}

/// Runs one of [`advised_moves`]. `free_choice` stands for `NODE`.
fn run_advice(swarm: &mut Swarm, words: &[String], free_choice: &str) -> Result<(), String> {
    let [.., name, node] = words else {
        panic!("{words:?} is not a move");
    };
    let node = if node == "NODE" { free_choice } else { node };
    swarm.move_service(name, node, words[0] == "--no-copy")?;
    swarm.run_for(SETTLE_SECONDS);
    Ok(())
}

fn other_than(node: &str) -> &'static str {
    let mut all = crate::swarm::WORKERS.into_iter();
    all.rfind(|other| *other != node).unwrap()
}
