//! Specs of tasks.

use prost_types::Any;
use skep_objects::swarmkit::task_spec::Runtime;
use skep_objects::swarmkit::{GenericRuntimeSpec, NetworkAttachmentSpec, Placement, TaskSpec};

use super::{check, check_task};

#[test]
fn placement_preferences_are_limited() {
    use skep_objects::swarmkit::placement_preference::Preference;
    use skep_objects::swarmkit::{PlacementPreference, SpreadOver};
    let preferences = |count: usize| {
        let preference = Some(Preference::Spread(SpreadOver::default()));
        let placement = Placement {
            preferences: vec![PlacementPreference { preference }; count],
            ..Placement::default()
        };
        move |task: &mut TaskSpec| task.placement = Some(placement)
    };
    check_task("", preferences(64));
    let refusal = "a service can have at most 64 placement preferences";
    check_task(refusal, preferences(65));
    let mut stored = TaskSpec::default();
    preferences(100_000)(&mut stored);
    assert_eq!(crate::scheduler::preferences(&stored).len(), 64);
}

#[test]
fn constraints_are_comparisons() {
    let constraint = |text: &str| {
        let placement = Placement {
            constraints: vec![text.to_owned()],
            ..Default::default()
        };
        move |task: &mut TaskSpec| task.placement = Some(placement)
    };
    check_task("", constraint("node.labels.disk == ssd"));
    check_task(
        "constraint expected one operator from ==, !=",
        constraint("node.role=manager"),
    );
    check_task("key '?' is invalid", constraint("? == 1"));
}

#[test]
fn a_task_runs_a_container_or_a_generic_runtime() {
    let generic = |kind: &str, type_url: &str| {
        let spec = GenericRuntimeSpec {
            kind: kind.to_owned(),
            payload: Some(Any {
                type_url: type_url.to_owned(),
                value: vec![],
            }),
        };
        move |task: &mut TaskSpec| task.runtime = Some(Runtime::Generic(spec))
    };
    check("TaskSpec: missing runtime", |spec| spec.task = None);
    check_task("TaskSpec: missing runtime", |task| task.runtime = None);
    check_task(
        "RuntimeSpec: unimplemented runtime in service spec",
        |task| {
            task.runtime = Some(Runtime::Attachment(NetworkAttachmentSpec::default()));
        },
    );
    check_task("", generic("plugin", "type.googleapis.com/x"));
    check_task("Generic runtime: Invalid name \"p\"", generic("p", "x"));
    check_task(
        "Generic runtime: container is a reserved name",
        generic("container", "x"),
    );
    check_task(
        "Generic runtime is missing payload type",
        generic("plugin", ""),
    );
}
