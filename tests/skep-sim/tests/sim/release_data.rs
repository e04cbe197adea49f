//! The data of releases: their backups, and rollbacks that restore them.

use skep_objects::BACKUP_BEFORE_DEPLOY_LABEL;
use skep_objects::ids::new_id;
use skep_objects::release::State::{Failed, Running, Succeeded};
use skep_objects::release::{Options, Release, RollbackRequest};
use skep_objects::swarmkit::{Mount, mount};
use skep_releases::messages::{Action, Deployment};

use crate::releases::{entry, running};
use crate::swarm::{Swarm, container_of, repository, simulate, with_elections};

/// The first service has the volumes `a` and `b`.
fn deploy(swarm: &mut Swarm, services: &str) -> Result<Release, String> {
    let mut services = Vec::from_iter(services.split(", ").map(entry));
    for volume in ["a", "b"] {
        let mut mount = Mount {
            source: volume.to_owned(),
            target: format!("/{volume}"),
            ..Mount::default()
        };
        mount.set_type(mount::Type::Volume);
        let labels = &mut mount.volume_options.get_or_insert_default().labels;
        labels.insert(BACKUP_BEFORE_DEPLOY_LABEL.to_owned(), "true".to_owned());
        container_of(&mut services[0].0.0).mounts.push(mount);
    }
    swarm.submit(Action::Deploy(Deployment {
        options: Options {
            request_id: new_id(),
            ..Options::default()
        },
        services,
        stack: None,
    }))?;
    Ok(ended(swarm))
}

fn begin_rollback(swarm: &mut Swarm, data: bool, release: Option<u64>) -> Result<u64, String> {
    swarm.submit(Action::RollBack(RollbackRequest {
        request_id: new_id(),
        release,
        data,
        ..RollbackRequest::default()
    }))
}

fn roll_back(swarm: &mut Swarm, data: bool, release: Option<u64>) -> Result<Release, String> {
    begin_rollback(swarm, data, release)?;
    Ok(ended(swarm))
}

fn ended(swarm: &mut Swarm) -> Release {
    swarm.until(|swarm| {
        swarm
            .releases()
            .first()
            .is_some_and(|newest| newest.state != Running)
    });
    swarm.releases().remove(0)
}

fn write(content: &str) {
    repository(|all| all.volumes = ["a", "b"].map(|name| (name.into(), content.into())).into());
}

/// The content of the volumes, and then that of their copies.
fn data() -> String {
    repository(|all| {
        let volumes = Vec::from_iter(all.volumes.values().cloned());
        let copies = Vec::from_iter(all.copies.values().map(|(_, content)| content.clone()));
        format!("{} | {}", volumes.join(" "), copies.join(" "))
    })
}

/// Release 1 runs `v1` on the data `old`, and release 2 `v2` on `new`.
fn upgrade(swarm: &mut Swarm) {
    deploy(swarm, "db=v1").unwrap();
    write("old");
    assert_eq!(deploy(swarm, "db=v2").unwrap().state, Succeeded);
    write("new");
}

fn fail_halfway(swarm: &mut Swarm) -> Release {
    repository(|all| all.refused = Some("b"));
    let failed = roll_back(swarm, true, None).unwrap();
    repository(|all| all.refused = None);
    assert_eq!(failed.state, Failed);
    failed
}

#[test]
fn a_rollback_with_data_makes_one_copy_of_each_volume_despite_elections() {
    with_elections(|swarm| {
        upgrade(swarm);
        repository(|all| all.lost_answers = 1);
        swarm.begin_elections();
        let rollback = roll_back(swarm, true, None).unwrap();
        assert_eq!(rollback.state, Succeeded, "{rollback:?}");
        assert_eq!(data(), "old old | new new");
        assert!(
            rollback
                .log
                .join("\n")
                .contains("set aside as the volume a-1")
        );
        assert_eq!(running(swarm), "v1");
    });
}

#[test]
fn a_half_restored_stack_stays_stopped_until_its_rollback_is_continued() {
    simulate(None, |swarm| {
        upgrade(swarm);
        let warning = fail_halfway(swarm).warnings.concat();
        assert!(
            warning.starts_with(
                "Volume a was restored, and its newer data is in a-1. Volume b has not changed"
            ),
            "{warning}"
        );
        swarm.elect();
        assert_eq!(running(swarm), "");
        let problems = swarm.release_problems();
        assert!(
            problems[0]
                .advice
                .contains("`skep stack rollback --data shop`")
        );
        for refused in [
            deploy(swarm, "db=v3"),
            roll_back(swarm, false, None),
            roll_back(swarm, true, Some(2)),
        ] {
            assert!(refused.unwrap_err().contains("has not finished"));
        }
        // A continuation that fails before its first restore starts nothing either.
        repository(|all| all.free_bytes = Some(0));
        assert_eq!(roll_back(swarm, true, None).unwrap().state, Failed);
        assert_eq!(running(swarm), "");

        repository(|all| all.free_bytes = None);
        assert_eq!(roll_back(swarm, true, None).unwrap().state, Succeeded);
        assert_eq!(data(), "old old | new new");
        assert_eq!(running(swarm), "v1");
        assert!(swarm.release_problems().is_empty());
    });
}

#[test]
fn a_continued_rollback_starts_a_stopped_service_whose_spec_does_not_change() {
    simulate(None, |swarm| {
        deploy(swarm, "db=pg, web=v1 needs:db").unwrap();
        write("old");
        deploy(swarm, "db=pg, web=v2 hook needs:db").unwrap();
        fail_halfway(swarm);
        let continued = roll_back(swarm, true, Some(1)).unwrap();
        assert!(continued.log.contains(&"Service db converged".to_owned()));
        assert_eq!(running(swarm), "pg v1");
    });
}

#[test]
fn an_unfinished_rollback_is_abandoned_by_naming_a_release() {
    simulate(None, |swarm| {
        upgrade(swarm);
        fail_halfway(swarm);
        assert_eq!(roll_back(swarm, false, Some(2)).unwrap().state, Succeeded);
        assert_eq!(running(swarm), "v2");
        assert!(swarm.release_problems().is_empty());
        // The services have run, so the earlier copies are not the newer data any more.
        write("newest");
        roll_back(swarm, true, Some(1)).unwrap();
        assert_eq!(data(), "old old | new newest new newest");
    });
}

#[test]
fn an_abandonment_that_ends_early_starts_no_service_with_its_newer_spec() {
    simulate(None, |swarm| {
        deploy(swarm, "db=v1 needs:cache, cache=c1").unwrap();
        write("old");
        deploy(swarm, "db=v2 needs:cache, cache=c2").unwrap();
        fail_halfway(swarm);
        // The database stays stopped until the cache has converged.
        begin_rollback(swarm, false, Some(1)).unwrap();
        let refusal = deploy(swarm, "db=v3 needs:cache, cache=c3").unwrap_err();
        assert!(refusal.contains("name a release again"), "{refusal}");
        let rollback = roll_back(swarm, true, Some(1)).unwrap();
        assert_eq!(rollback.state, Succeeded);
        assert_eq!(running(swarm), "c1 v1");
        let said = rollback.log.join("\n");
        assert!(said.contains("Only a-1 has what a held"), "{said}");
    });
}

#[test]
fn services_start_again_only_on_proof_that_no_volume_has_changed() {
    simulate(None, |swarm| {
        upgrade(swarm);
        repository(|all| all.refused = Some("a"));
        assert_eq!(roll_back(swarm, true, None).unwrap().state, Failed);
        assert_eq!(running(swarm), "v2");

        repository(|all| (all.refused, all.lost_answers) = (None, usize::MAX));
        let warning = roll_back(swarm, true, None).unwrap().warnings.concat();
        assert!(
            warning.starts_with("Volume a may have been restored"),
            "{warning}"
        );
        assert_eq!(running(swarm), "");
    });
}

#[test]
fn a_deployment_cannot_supersede_a_restore() {
    simulate(None, |swarm| {
        upgrade(swarm);
        begin_rollback(swarm, true, None).unwrap();
        swarm.until(|_| repository(|all| all.restores_begun > 0));
        assert!(
            deploy(swarm, "db=v3")
                .unwrap_err()
                .contains("has not finished")
        );
        assert_eq!(ended(swarm).state, Succeeded);
        assert_eq!(running(swarm), "v1");
    });
}

#[test]
fn nothing_is_stopped_unless_the_node_has_space_for_all_its_volumes() {
    simulate(None, |swarm| {
        upgrade(swarm);
        repository(|all| all.free_bytes = Some(2));
        let error = roll_back(swarm, true, None).unwrap().error;
        assert_eq!(error, "the restore of volume b failed: no space");
        assert_eq!(running(swarm), "v2");
        assert_eq!(swarm.containers().len(), 2);
    });
}

#[test]
fn retries_do_not_evict_the_backup_from_before_a_failed_migration() {
    simulate(None, |swarm| {
        write("old");
        for number in 1..=10 {
            deploy(swarm, &format!("db=v{number}")).unwrap();
        }
        for _ in 0..12 {
            assert_eq!(deploy(swarm, "db=next bad-hook").unwrap().state, Failed);
            write("half");
        }
        assert_eq!(swarm.releases().len(), 10);
        roll_back(swarm, true, None).unwrap();
        assert_eq!(data(), "old old | half half");
    });
}

#[test]
fn an_unreadable_release_does_not_cancel_the_restore_of_another_stack() {
    simulate(None, |swarm| {
        upgrade(swarm);
        begin_rollback(swarm, true, None).unwrap();
        swarm.until(|_| repository(|all| all.restores_begun > 0));
        swarm.damage_running_release_of("other");
        assert_eq!(ended(swarm).state, Succeeded);
        assert_eq!(repository(|all| all.restores_begun), 2);
    });
}
