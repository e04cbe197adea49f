//! Generic resources, and nodes that fail or shrink.

use std::time::Duration;

use skep_objects::swarmkit::generic_resource::Resource;
use skep_objects::swarmkit::{
    DiscreteGenericResource, GenericResource, NamedGenericResource, Service, TaskState,
};

use super::{create, error, placed, reserving};
use crate::loops::sim::{Sim, node, service};

fn gpu(name: &str) -> GenericResource {
    GenericResource {
        resource: Some(Resource::NamedResourceSpec(NamedGenericResource {
            kind: "gpu".into(),
            value: name.into(),
        })),
    }
}

/// Creates a node with two GPUs.
fn with_gpus() -> Sim {
    let sim = Sim::new(1);
    sim.write(|tx| {
        tx.edit_node("n1", |node| {
            let description = node.description.get_or_insert_default();
            let resources = description.resources.get_or_insert_default();
            resources.generic = vec![gpu("a"), gpu("b")];
        })
    });
    sim
}

fn reserving_generic(name: &str, replicas: u64, wanted: GenericResource) -> Service {
    let mut service = reserving(name, replicas, 0);
    let task = service.spec.as_mut().unwrap().task.as_mut().unwrap();
    let resources = task.resources.get_or_insert_default();
    resources.reservations.get_or_insert_default().generic = vec![wanted];
    service
}

fn assigned(sim: &Sim, service: &str) -> Vec<GenericResource> {
    let live = sim.live(service);
    let mut assigned: Vec<_> = live
        .iter()
        .flat_map(|task| task.assigned_generic_resources.clone())
        .collect();
    assigned.sort_by_key(|resource| format!("{resource:?}"));
    assigned
}

#[test]
fn generic_resources_are_assigned_by_name() {
    let mut sim = with_gpus();
    let one = DiscreteGenericResource {
        kind: "gpu".into(),
        value: 1,
    };
    let one = GenericResource {
        resource: Some(Resource::DiscreteResourceSpec(one)),
    };
    create(&mut sim, reserving_generic("web", 3, one));
    assert_eq!(assigned(&sim, "web"), [gpu("a"), gpu("b")]);
    assert_eq!(
        error(&sim, "web"),
        "no suitable node (insufficient resources on 1 node)"
    );
}

#[test]
fn who_names_a_generic_resource_gets_that_one() {
    let mut sim = with_gpus();
    create(&mut sim, reserving_generic("first", 1, gpu("b")));
    assert_eq!(assigned(&sim, "first"), [gpu("b")]);
    create(&mut sim, reserving_generic("second", 1, gpu("b")));
    assert_eq!(
        error(&sim, "second"),
        "no suitable node (insufficient resources on 1 node)"
    );
    sim.write(|tx| tx.remove_service("first"));
    sim.settle();
    assert_eq!(assigned(&sim, "second"), [gpu("b")]);
    assert_eq!(sim.count_running("second"), 1);
}

#[test]
fn nodes_where_tasks_keep_failing_are_used_last() {
    let mut sim = Sim::new(2);
    sim.write(|tx| {
        tx.edit_node("n2", |node| {
            node.spec
                .get_or_insert_default()
                .set_availability(skep_objects::swarmkit::node_spec::Availability::Pause)
        })
    });
    create(&mut sim, service("bad", "fails", 1));
    sim.advance(Duration::from_secs(29));
    sim.set_availability(
        "n2",
        skep_objects::swarmkit::node_spec::Availability::Active,
    );
    sim.advance(Duration::from_secs(12));
    let live = sim.live("bad");
    assert_eq!(live[0].node_id, "n2", "{:#?}", sim.summary());
}

#[test]
fn a_node_that_breaks_a_constraint_loses_its_tasks() {
    let mut sim = Sim::new(2);
    sim.set_label("n1", "disk", "ssd");
    create(
        &mut sim,
        placed(2, |placement| {
            placement.constraints = vec!["node.labels.disk==ssd".into()];
        }),
    );
    assert_eq!(sim.running("web")["n1"], 2);
    sim.set_label("n1", "disk", "hdd");
    sim.set_label("n2", "disk", "ssd");
    sim.advance(Duration::from_secs(6));
    assert_eq!(
        sim.running("web").into_iter().collect::<Vec<_>>(),
        [("n2".to_owned(), 2)]
    );
    let rejected = sim
        .tasks("web")
        .into_iter()
        .find(|task| task.node_id == "n1")
        .unwrap();
    let status = rejected.status.as_ref().unwrap();
    assert_eq!(status.state(), TaskState::Rejected);
    assert_eq!(status.err, "assigned node no longer meets constraints");
}

#[test]
fn a_node_that_shrinks_loses_what_no_longer_fits() {
    let mut sim = Sim::new(1);
    create(&mut sim, reserving("a", 3, 1));
    sim.write(|tx| {
        tx.edit_node("n1", |node| {
            let description = node.description.get_or_insert_default();
            description.resources.get_or_insert_default().nano_cpus = 2_000_000_000;
        })
    });
    sim.advance(Duration::from_secs(6));
    assert_eq!(sim.count_running("a"), 2);
    sim.write(|tx| tx.create_node(node("n9")));
    sim.settle();
    assert_eq!(sim.count_running("a"), 3);
}
