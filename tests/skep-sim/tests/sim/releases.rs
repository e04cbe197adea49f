//! Releases of a stack: their order, their failures and their rollbacks.

use skep_objects::ids::new_id;
use skep_objects::release::State::{self, Failed, Running, Succeeded, Superseded};
use skep_objects::release::{Condition, Dependencies, Options, RollbackRequest};
use skep_objects::stack::{Dialect, ProjectMount, SurveyRequest};
use skep_objects::swarmkit::ServiceSpec;
use skep_objects::{PRE_DEPLOY_LABEL, SCHEDULE_LABEL, labels};
use skep_releases::messages::{Action, Deployment};
use skep_store::records::Protobuf;

use crate::swarm::{
    LAST_LINES, STACK, Swarm, container_of, job, service, simulate, with_elections,
    with_local_volumes,
};

pub type Entry = (Protobuf<ServiceSpec>, Option<Dependencies>);

/// Reads `NAME=IMAGE`, with the words `hook`, `bad-hook`, `crashes`, `job`, `bad-schedule` and `needs:NAME` after it.
pub fn entry(text: &str) -> Entry {
    let mut words = text.split(' ');
    let (name, image) = words.next().unwrap().split_once('=').unwrap();
    let (mut all, mut needs, mut args) = (
        vec![(labels::STACK, STACK)],
        Dependencies::new(),
        Vec::new(),
    );
    for word in words {
        match word {
            "hook" => all.push((PRE_DEPLOY_LABEL, "2 0")),
            "bad-hook" => all.push((PRE_DEPLOY_LABEL, "4 1")),
            "bad-schedule" => all.push((SCHEDULE_LABEL, "never")),
            "job" => args = vec!["1".to_owned(), "0".to_owned()],
            "crashes" => args = vec!["1".to_owned(); 2],
            _ => needs.extend([(word.replace("needs:", ""), Condition::Healthy)]),
        }
    }
    let mut spec = service(image, &all);
    spec.annotations.as_mut().unwrap().name = name.to_owned();
    container_of(&mut spec).args = args;
    if text.ends_with(" job") {
        spec.mode = job(1, &[]).mode;
    }
    (Protobuf(spec), Some(needs))
}

fn submit(swarm: &mut Swarm, services: &str, options: Options) -> Result<u64, String> {
    swarm.submit(Action::Deploy(Deployment {
        options: Options {
            request_id: new_id(),
            prune: true,
            ..options
        },
        services: services.split(", ").map(entry).collect(),
        stack: None,
    }))
}

/// Waits for the end of the newest release. Returns all states, the oldest first.
fn states(swarm: &mut Swarm) -> Vec<State> {
    swarm.until(|it| it.releases().first().is_some_and(|it| it.state != Running));
    swarm.releases().iter().rev().map(|it| it.state).collect()
}

fn deploy(swarm: &mut Swarm, services: &str) -> Vec<State> {
    submit(swarm, services, Options::default()).unwrap();
    states(swarm)
}

fn deploy_atomically(swarm: &mut Swarm, services: &str) -> Vec<State> {
    submit(
        swarm,
        services,
        Options {
            atomic: true,
            ..Options::default()
        },
    )
    .unwrap();
    states(swarm)
}

/// Returns the images that run afterwards.
fn roll_back(swarm: &mut Swarm) -> Result<String, String> {
    swarm.submit(Action::RollBack(RollbackRequest::default()))?;
    assert_eq!(states(swarm).last(), Some(&Succeeded));
    Ok(running(swarm))
}

pub fn running(swarm: &mut Swarm) -> String {
    swarm.run_for(3);
    let mut images = Vec::from_iter(swarm.running().iter().map(|it| it.image.clone()));
    images.sort();
    images.join(" ")
}

fn started(swarm: &Swarm) -> String {
    let all = swarm.containers().into_iter();
    Vec::from_iter(all.map(|it| if it.is_hook { "hook" } else { &it.image })).join(" ")
}

#[test]
fn a_new_database_starts_before_the_hook_and_the_application_after_it() {
    with_elections(|swarm| {
        swarm.begin_elections();
        assert_eq!(deploy(swarm, "web=v1 hook, worker=v1, db=pg"), [Succeeded]);
        assert_eq!(started(swarm), "pg hook v1 v1");
        assert!(swarm.containers()[1].ended_before(swarm.containers()[2]));
    });
}

#[test]
fn one_failed_hook_releases_and_prunes_nothing() {
    with_elections(|swarm| {
        deploy(swarm, "web=v1, api=v1, worker=v1, old=v1");
        swarm.begin_elections();
        assert_eq!(
            deploy(swarm, "web=v2 hook, api=v2 bad-hook, worker=v2"),
            [Succeeded, Failed]
        );
        let error = swarm.releases().remove(0).error;
        assert!(
            error.starts_with("service api: ") && error.ends_with(LAST_LINES),
            "{error}"
        );
        assert_eq!(running(swarm), "v1 v1 v1 v1");
        assert_eq!(started(swarm), "v1 v1 v1 v1 hook hook");
    });
}

#[test]
fn an_atomic_release_is_rolled_back_without_a_hook() {
    with_elections(|swarm| {
        deploy(swarm, "web=v1 hook");
        swarm.begin_elections();
        // A new leader may not pause the update. Then the timeout ends the release.
        let options = Options {
            atomic: true,
            timeout_seconds: Some(20),
            ..Options::default()
        };
        submit(swarm, "web=v2 hook crashes", options).unwrap();
        assert_eq!(states(swarm), [Succeeded, Failed, Succeeded]);
        assert!(swarm.releases()[1].error.ends_with(LAST_LINES));
        assert_eq!(running(swarm), "v1");
        assert_eq!(started(swarm).matches("hook").count(), 2);
    });
}

#[test]
fn a_newer_release_waits_for_the_hook_of_the_one_that_it_supersedes() {
    simulate(None, |swarm| {
        deploy(swarm, "web=v1, api=v1");
        submit(swarm, "web=v2 hook, api=v2", Options::default()).unwrap();
        swarm.until(|it| it.running().len() == 3);
        assert_eq!(
            deploy(swarm, "web=v3, api=v3 hook"),
            [Succeeded, Superseded, Succeeded]
        );
        assert_eq!(started(swarm), "v1 v1 hook hook v3 v3");
        assert!(swarm.containers()[2].ended_before(swarm.containers()[3]));
    });
}

#[test]
fn an_invalid_release_changes_nothing() {
    simulate(None, |swarm| {
        for (services, cause) in [
            ("a=v1, b=v1 bad-schedule", "failed to create service b"),
            ("a=v1 needs:b, b=v1 needs:a", "cycle"),
            ("a=v1, a=v2", "twice"),
        ] {
            let refusal = submit(swarm, services, Options::default()).unwrap_err();
            assert!(refusal.contains(cause), "{refusal}");
        }
        assert_eq!(
            (swarm.view().services().count(), swarm.releases().len()),
            (0, 0)
        );
    });
}

#[test]
fn a_new_service_that_keeps_crashing_fails_its_release() {
    simulate(None, |swarm| {
        assert_eq!(
            deploy_atomically(swarm, "db=pg, web=v1 crashes"),
            [Failed, Succeeded]
        );
        assert!(
            swarm.releases()[1]
                .error
                .starts_with("service web keeps failing")
        );
        assert_eq!(running(swarm), "");
        submit(
            swarm,
            "web=v1 crashes",
            Options {
                timeout_seconds: Some(3),
                ..Options::default()
            },
        )
        .unwrap();
        states(swarm);
        assert!(swarm.releases()[0].error.contains("within 3s"));
    });
}

#[test]
fn a_rollback_skips_repeated_and_failed_releases() {
    simulate(None, |swarm| {
        deploy(swarm, "web=v1, old=x hook");
        for _ in 0..12 {
            deploy(swarm, "web=v2, new=y");
        }
        deploy(swarm, "web=v3 crashes");
        assert_eq!(deploy(swarm, "web=v4 crashes").len(), 10);
        assert_eq!(roll_back(swarm).unwrap(), "v2 y");
        assert_eq!(roll_back(swarm).unwrap(), "v1 x");
        assert_eq!(started(swarm).matches("hook").count(), 1);
        assert_eq!(
            roll_back(swarm).unwrap_err(),
            "stack shop has no earlier good release"
        );
    });
}

#[test]
fn a_rollback_returns_to_what_another_client_has_deployed() {
    simulate(None, |swarm| {
        swarm.create(&entry("app=v1").0.0);
        swarm.run_for(1);
        deploy_atomically(swarm, "app=v2 crashes");
        assert_eq!(running(swarm), "v1");
        deploy(swarm, "app=v3");
        swarm.update(&entry("app=v4").0.0);
        assert_eq!(roll_back(swarm).unwrap(), "v3");
        let mut changed = entry("app=v3").0.0;
        container_of(&mut changed).read_only = true;
        swarm.update(&changed);
        assert_eq!(roll_back(swarm).unwrap(), "v3");
    });
}

#[test]
fn a_rollback_never_removes_the_whole_stack() {
    simulate(None, |swarm| {
        deploy_atomically(swarm, "web=v1 bad-hook");
        deploy(swarm, "web=v2");
        assert!(roll_back(swarm).is_err());
    });
}

#[test]
fn a_rollback_gives_a_job_its_old_spec_and_does_not_run_it() {
    simulate(None, |swarm| {
        deploy(swarm, "app=v1 job");
        deploy(swarm, "app=v2 job");
        roll_back(swarm).unwrap();
        assert_eq!(started(swarm), "v1 v2");
        assert_eq!(container_of(&mut swarm.inspect().spec.unwrap()).image, "v1");
    });
}

#[test]
fn a_jump_of_the_clock_does_not_time_a_release_out() {
    for timeout_seconds in [None, Some(60)] {
        simulate(None, |swarm| {
            let options = Options {
                timeout_seconds,
                ..Options::default()
            };
            submit(swarm, "db=1 hook, web=1 needs:db", options).unwrap();
            swarm.run_for(1);
            swarm.shift_clocks([2 * 3600; 3]);
            assert_eq!(states(swarm), [Succeeded]);
        });
    }
}

#[test]
fn a_release_that_was_superseded_before_it_had_proven_itself_is_no_target_for_a_rollback() {
    simulate(None, |swarm| {
        deploy(swarm, "web=v1");
        submit(swarm, "web=v2", Options::default()).unwrap();
        swarm.until(|swarm| {
            swarm
                .running()
                .iter()
                .any(|container| container.image == "v2")
        });
        swarm.run_for(1);
        let states = deploy_atomically(swarm, "web=v3 crashes");
        assert_eq!(states, [Succeeded, Superseded, Failed, Succeeded]);
        assert_eq!(running(swarm), "v1");
    });
}

#[test]
fn a_node_that_does_not_answer_is_not_taken_for_one_without_the_files() {
    with_local_volumes(&["w1", "w2"], |swarm| {
        swarm.volumes_of("w2").ignores_searches = true;
        let refusal = swarm.submit(survey()).unwrap_err();
        assert!(refusal.contains("have not answered: w2."), "{refusal}");
    });
}

#[test]
fn a_node_that_is_down_is_not_taken_for_one_without_the_files() {
    with_local_volumes(&["w1", "w2"], |swarm| {
        swarm.power_off("w2");
        swarm.run_for(60);
        let refusal = swarm.submit(survey()).unwrap_err();
        assert!(refusal.contains("because w2 is down"), "{refusal}");
    });
}

fn survey() -> Action {
    Action::Survey(SurveyRequest {
        dialect: Dialect::Compose,
        checkout: "/srv/shop".into(),
        mounts: vec![ProjectMount {
            path: "data".into(),
            ..ProjectMount::default()
        }],
        ..SurveyRequest::default()
    })
}
