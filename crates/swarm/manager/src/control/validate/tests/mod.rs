mod containers;
mod networks;
mod tasks;

use prost_types::Duration;
use skep_objects::swarmkit::generic_resource::Resource;
use skep_objects::swarmkit::service_spec::Mode;
use skep_objects::swarmkit::task_spec::Runtime;
use skep_objects::swarmkit::{
    Annotations, ContainerSpec, DiscreteGenericResource, GenericResource, GlobalJob,
    NamedGenericResource, ReplicatedJob, ReplicatedService, ResourceRequirements, Resources,
    RestartPolicy, ServiceSpec, TaskSpec, UpdateConfig,
};

use super::*;

fn container() -> ContainerSpec {
    ContainerSpec::with_image("nginx:1.27")
}

fn service() -> ServiceSpec {
    ServiceSpec {
        annotations: Some(Annotations::named("web")),
        task: Some(TaskSpec::with_container(container()).into()),
        mode: Some(Mode::Replicated(ReplicatedService { replicas: 1 })),
        ..Default::default()
    }
}

/// Validates a changed spec. `expect` is the error, or empty if the spec is valid.
fn check(expect: &str, change: impl FnOnce(&mut ServiceSpec)) {
    let mut spec = service();
    change(&mut spec);
    let answer = validate_service_spec(&spec)
        .err()
        .map(|error| error.to_string());
    assert_eq!(answer.unwrap_or_default(), expect, "{spec:?}");
}

fn check_task(expect: &str, change: impl FnOnce(&mut TaskSpec)) {
    check(expect, |spec| change(spec.task.as_mut().unwrap()));
}

fn check_container(expect: &str, change: impl FnOnce(&mut ContainerSpec)) {
    check_task(expect, |task| {
        let mut spec = container();
        change(&mut spec);
        task.runtime = Some(Runtime::Container(spec));
    });
}

fn seconds(seconds: i64) -> Option<Duration> {
    Some(Duration { seconds, nanos: 0 })
}

#[test]
fn service_names_are_dns_names_of_at_most_63_characters() {
    let name = |text: &str| {
        let name = text.to_owned();
        move |spec: &mut ServiceSpec| spec.annotations.as_mut().unwrap().name = name
    };
    check("", name("web"));
    check("", name("a_b--C9"));
    check("", name(&"a".repeat(63)));
    check("meta: name must be provided", name(""));
    check("name must be 63 characters or fewer", name(&"a".repeat(64)));
    for bad in ["-web", "web-", "we b", "web.eu", "wéb", "_"] {
        check("name must be valid as a DNS name component", name(bad));
    }
    check("meta: name must be provided", |spec| {
        spec.annotations = None
    });
}

#[test]
fn secret_and_config_names_have_their_own_alphabet() {
    let long = "a".repeat(65);
    let invalid = "invalid name, only 64 [a-zA-Z0-9-_.] characters allowed, and the start and end \
                   character must be [a-zA-Z0-9]";
    for (name, expect) in [
        ("db.password-1_x", ""),
        (&long[..64], ""),
        ("", "name must be provided"),
        (&long, invalid),
        (".a", invalid),
        ("a.", invalid),
        ("a b", invalid),
    ] {
        let annotations = Annotations::named(name);
        let answer = validate_object_name(Some(&annotations))
            .err()
            .map(|error| error.to_string());
        assert_eq!(answer.unwrap_or_default(), expect, "{name}");
    }
}

#[test]
fn a_service_has_a_mode_and_jobs_have_no_update_config() {
    check("Unrecognized service mode", |spec| spec.mode = None);
    let minus_one = u64::MAX;
    check("Number of replicas must be non-negative", |spec| {
        spec.mode = Some(Mode::Replicated(ReplicatedService {
            replicas: minus_one,
        }));
    });
    check("Maximum concurrent jobs must not be negative", |spec| {
        spec.mode = Some(Mode::ReplicatedJob(ReplicatedJob {
            max_concurrent: minus_one,
            total_completions: 1,
        }));
    });
    check("Total completed jobs must not be negative", |spec| {
        spec.mode = Some(Mode::ReplicatedJob(ReplicatedJob {
            max_concurrent: 1,
            total_completions: minus_one,
        }));
    });
    check("Jobs may not have an update config", |spec| {
        spec.mode = Some(Mode::GlobalJob(GlobalJob {}));
        spec.update = Some(UpdateConfig::default());
    });
    check("", |spec| spec.mode = Some(Mode::GlobalJob(GlobalJob {})));
}

#[test]
fn cpu_and_memory_have_a_least_amount() {
    let limits = |nano_cpus, memory_bytes| {
        Some(ResourceRequirements {
            limits: Some(Resources {
                nano_cpus,
                memory_bytes,
                generic: vec![],
            }),
            ..Default::default()
        })
    };
    check_task("", |task| task.resources = limits(0, 0));
    check_task("", |task| task.resources = limits(1_000_000, 4 << 20));
    check_task("invalid cpu value 0.0005: Must be at least 0.001", |task| {
        task.resources = limits(500_000, 0);
    });
    check_task("invalid memory value 1024: Must be at least 4MiB", |task| {
        task.resources = limits(0, 1024);
    });
}

#[test]
fn generic_resources_are_reserved_by_number_or_by_name() {
    let kind = || "gpu".to_owned();
    let count = |value| {
        let counted = DiscreteGenericResource {
            kind: kind(),
            value,
        };
        Resource::DiscreteResourceSpec(counted)
    };
    let named = NamedGenericResource {
        kind: kind(),
        value: "UUID1".to_owned(),
    };
    for resource in [count(2), count(-1), Resource::NamedResourceSpec(named)] {
        check_task("", |task| {
            let generic = vec![GenericResource {
                resource: Some(resource),
            }];
            let reservations = Some(Resources {
                generic,
                ..Default::default()
            });
            task.resources = Some(ResourceRequirements {
                reservations,
                ..Default::default()
            });
        });
    }
}

#[test]
fn policies_hold_no_negative_durations() {
    let update = |config: UpdateConfig| move |spec: &mut ServiceSpec| spec.update = Some(config);
    check_task("TaskSpec: restart-delay cannot be negative", |task| {
        task.restart = Some(RestartPolicy {
            delay: seconds(-1),
            ..Default::default()
        });
    });
    check_task("TaskSpec: restart-window cannot be negative", |task| {
        task.restart = Some(RestartPolicy {
            window: seconds(-1),
            ..Default::default()
        });
    });
    check(
        "TaskSpec: update-delay cannot be negative",
        update(UpdateConfig {
            delay: seconds(-1),
            ..Default::default()
        }),
    );
    check(
        "TaskSpec: update-monitor cannot be negative",
        update(UpdateConfig {
            monitor: seconds(-1),
            ..Default::default()
        }),
    );
    for ratio in [-0.1, 1.1, f32::NAN] {
        check(
            "TaskSpec: update-maxfailureratio cannot be less than 0 or bigger than 1",
            update(UpdateConfig {
                max_failure_ratio: ratio,
                ..Default::default()
            }),
        );
    }
    check("TaskSpec: update-delay cannot be negative", |spec| {
        spec.rollback = Some(UpdateConfig {
            delay: seconds(-1),
            ..Default::default()
        });
    });
}

#[test]
fn labels_of_scaling_by_load_are_whole_and_fit_the_service() {
    let check = |labels: &[(&str, &str)], expect: &str, change: fn(&mut ServiceSpec)| {
        check(expect, |spec| {
            let own = &mut spec.annotations.get_or_insert_default().labels;
            for (key, value) in [("min", "1"), ("max", "4")].iter().chain(labels) {
                own.insert(format!("skep.autoscale.{key}"), (*value).to_owned());
            }
            change(spec);
        });
    };
    let with_memory = |spec: &mut ServiceSpec| {
        let resources = spec
            .task
            .get_or_insert_default()
            .resources
            .get_or_insert_default();
        resources.limits.get_or_insert_default().memory_bytes = 64 << 20;
    };
    check(&[("cpu", "70")], "", |_| ());
    check(&[("memory", "70")], "", with_memory);
    check(
        &[("memory", "70")],
        "label skep.autoscale.memory: the service has neither a memory limit nor a reservation",
        |_| (),
    );
    check(
        &[("cpu", "70"), ("max", "many")],
        "invalid value \"many\" of label skep.autoscale.max: must be a whole number from 1",
        |_| (),
    );
    check(
        &[("cpu", "70")],
        "label skep.autoscale.min: only replicated services can be autoscaled",
        |spec| spec.mode = Some(Mode::GlobalJob(GlobalJob {})),
    );
}
