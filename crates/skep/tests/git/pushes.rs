//! What each kind of push does, also when the Git server or the leader fails.

use serde_json::{Value, json};
use skep_testkit::{Host, Load, Repository, eventually, eventually_within, get_in};

use super::{Forge, release_count, running_tasks, stack_file, web};
use crate::command_line::{checked, skep};
use crate::operations::{assert_has, await_text, sh};

fn deployed_shop(forge: &Forge) -> Repository {
    let repository = forge.shop(false);
    let said = checked::skep(
        forge.manager(),
        &format!("stack deploy --git {}#main:deploy shop", repository.https),
    );
    assert_has(&said, "is deployed");
    forge.await_page("one");
    forge.add_webhook(&repository);
    repository
}

fn last_check(manager: &Host) -> Value {
    let status = manager.api("GET", "/stacks/shop/automation", None).unwrap();
    status.json()["Git"]["Check"]["Time"].clone()
}

#[test]
fn a_push_a_bad_commit_its_fix_and_a_forced_push_lose_no_request() {
    let forge = Forge::start();
    let manager = forge.manager();
    let repository = deployed_shop(&forge);
    let push = |subject: &str, file: &str, text: &str, outcome: &str| {
        let commit = repository.push(subject, &[(file, text)]).unwrap();
        forge.await_outcome(&commit, outcome);
        commit
    };
    let mut load = Load::new();
    load.add(&forge.site.client, &[forge.address()]);

    let second = push("Say two", "app/index.html", "two", "deployed, release 2");
    forge.await_page("two");
    let history = checked::skep(manager, "stack history shop");
    assert_has(&history, &format!("{second} by The Author, \"Say two\""));
    assert_has(&history, "Last check:");

    let tasks = running_tasks(manager, "shop");
    push("Add notes", "README", "notes", "unchanged");
    let unhealthy = forge.dockerfile("RUN rm /www/index.html");
    let bad = push(
        "Lose the page",
        "app/Dockerfile",
        &unhealthy,
        "failed, release 3",
    );
    await_text(manager, "skep stack history shop | grep '^4'", "succeeded");
    assert_eq!(running_tasks(manager, "shop"), tasks);
    await_text(
        manager,
        "skep swarm doctor",
        &format!("Commit {bad} of stack shop was not deployed"),
    );

    // A webhook leads to a check, which leaves the failed commit alone.
    let before = last_check(manager);
    eventually("the branch is checked again", || {
        repository
            .shell("git push -q origin main:refs/heads/other-$RANDOM")
            .unwrap();
        let check = last_check(manager);
        (check != before).then_some(()).ok_or(check.to_string())
    });
    let broken = forge.dockerfile("RUN false");
    push("Break the build", "app/Dockerfile", &broken, "failed");
    assert_eq!(release_count(manager, "shop"), 4);
    assert_has(
        &checked::skep(manager, "stack history shop"),
        "Output:      Building image shop-web",
    );
    assert_has(
        &skep(manager, "stack sync shop").refused(),
        "was not deployed",
    );

    repository.shell("echo -n three >app/index.html").unwrap();
    push(
        "Fix it",
        "app/Dockerfile",
        &forge.dockerfile(""),
        "deployed, release 5",
    );
    forge.await_page("three");
    assert!(
        !skep(manager, "swarm doctor")
            .stdout
            .contains("was not deployed")
    );

    repository
        .shell(&format!(
            "git reset -q --hard {second}; git push -q -f origin main"
        ))
        .unwrap();
    forge.await_outcome(&second, "deployed, release 6");
    forge.await_page("two");
    load.stop();
    assert!(load.answered() > 0);
    let failures = load.failures();
    assert!(failures.is_empty(), "{failures:?}");
}

#[test]
fn a_rollback_pauses_and_changes_by_hand_stay_until_a_sync() {
    let forge = Forge::start();
    let manager = forge.manager();
    let repository = deployed_shop(&forge);
    let second = repository
        .push("Say two", &[("app/index.html", "two")])
        .unwrap();
    forge.await_outcome(&second, "deployed");
    let by_hand = format!(
        "cd {}/deploy; skep stack deploy --build -c compose.yaml shop",
        repository.dir.display()
    );
    assert_has(&sh(manager, &by_hand).refused(), "follows Git");

    assert_has(
        &checked::skep(manager, "stack rollback shop"),
        "Pausing stack shop",
    );
    forge.await_page("one");
    assert_has(
        &skep(manager, "stack sync shop").refused(),
        "paused by a rollback",
    );
    let third = repository
        .push("Say three", &[("app/index.html", "three")])
        .unwrap();
    assert_has(
        &checked::skep(manager, "stack history shop"),
        &format!("Last commit: {second}"),
    );
    checked::skep(manager, "stack resume shop");
    forge.await_outcome(&third, "deployed");
    forge.await_page("three");

    let replicas = || {
        checked::skep(
            manager,
            "service inspect -f {{.Spec.Mode.Replicated.Replicas}} shop_web",
        )
    };
    checked::skep(manager, "service scale -d shop_web=2");
    let notes = repository
        .push("Add notes", &[("README", "notes")])
        .unwrap();
    forge.await_outcome(&notes, "unchanged");
    assert_eq!(replicas().trim(), "2");
    checked::skep(manager, "stack sync shop");
    assert_eq!(replicas().trim(), "1");
    assert_has(
        &checked::skep(manager, "stack sync shop"),
        "changes nothing",
    );

    checked::skep(manager, "stack rm shop");
    assert_has(
        &skep(manager, "stack sync shop").refused(),
        "does not follow Git",
    );
}

#[test]
fn an_outage_a_missing_file_and_a_stuck_build_leave_the_stack_running() {
    let mut forge = Forge::start();
    let repository = deployed_shop(&forge);
    let tasks = running_tasks(forge.manager(), "shop");

    forge.gitea.stop();
    assert_has(
        &skep(forge.manager(), "stack sync shop").refused(),
        "Stack shop is unchanged",
    );
    assert_has(
        &checked::skep(forge.manager(), "stack history shop"),
        ", failed: read https://",
    );
    forge.gitea.resume().unwrap();

    repository.shell("git rm -q deploy/compose.yaml").unwrap();
    let emptied = repository
        .push("Lose the file", &[("deploy/notes", "")])
        .unwrap();
    forge.await_outcome(&emptied, "failed");
    assert_has(
        &checked::skep(forge.manager(), "stack history shop"),
        "has no compose.yaml",
    );

    let files = [
        ("deploy/compose.yaml", &*stack_file(&web())),
        ("app/Dockerfile", &forge.dockerfile("RUN sleep 3000")),
    ];
    let stuck = repository.push("Hang", &files).unwrap();
    await_text(
        forge.manager(),
        "skep stack history shop | grep Deploying",
        &stuck,
    );
    assert_eq!(running_tasks(forge.manager(), "shop"), tasks);
    let fixed = repository
        .push(
            "Fix it",
            &[
                ("app/Dockerfile", &forge.dockerfile("")),
                ("app/index.html", "two"),
            ],
        )
        .unwrap();
    forge.await_outcome(&fixed, "deployed, release 2");
    forge.await_page("two");
}

#[test]
fn a_new_leader_repeats_the_build_and_restarts_nothing_for_unchanged_inputs() {
    let mut forge = Forge::start();
    let repository = deployed_shop(&forge);
    let files = [
        (
            "app/Dockerfile",
            &*forge.dockerfile("RUN echo building; sleep 6"),
        ),
        ("app/index.html", "two"),
    ];
    let slow = repository.push("Build slowly", &files).unwrap();
    let log = "curl -s --unix-socket ${DOCKER_HOST#unix://} http://skep/stacks/shop/automation";
    await_text(forge.manager(), log, "sleep 6");
    crate::operations::change_leader(&mut forge.site.cluster);
    forge.await_outcome(&slow, "deployed, release 2");
    forge.await_page("two");

    crate::operations::change_leader(&mut forge.site.cluster);
    let tasks = running_tasks(forge.manager(), "shop");
    forge.webhook_secret("--rotate");
    let notes = repository
        .push("Add notes", &[("README", "notes")])
        .unwrap();
    // Without a webhook for this push, the periodic check finds it.
    eventually_within(
        std::time::Duration::from_secs(120),
        "the commit is checked",
        || {
            let history = skep(forge.manager(), "stack history shop").stdout;
            history
                .contains(&format!("{notes} by The Author, \"Add notes\": unchanged"))
                .then_some(())
                .ok_or(history)
        },
    );
    assert_eq!(running_tasks(forge.manager(), "shop"), tasks);
}

#[test]
fn files_are_copied_and_an_unchanged_image_keeps_its_digest() {
    let forge = Forge::start();
    let manager = forge.manager();
    let repository = forge.gitea.create_repository("shop", false).unwrap();
    let mut web = web();
    web.as_object_mut().unwrap().remove("build");
    web["image"] = json!(super::publish(&forge.site, "app:1", "first"));
    web["volumes"] = json!(["./www:/www:ro"]);
    repository
        .push(
            "Open the shop",
            &[
                ("compose.yaml", &stack_file(&web)),
                ("www/index.html", "one"),
            ],
        )
        .unwrap();
    checked::skep(
        manager,
        &format!("stack deploy --git {} shop", repository.https),
    );
    forge.await_page("one");
    let image = || {
        checked::skep(
            manager,
            "service inspect -f {{.Spec.TaskTemplate.ContainerSpec.Image}} shop_web",
        )
    };
    let first = image();

    super::publish(&forge.site, "app:1", "second");
    repository
        .push("Say two", &[("www/index.html", "two")])
        .unwrap();
    checked::skep(manager, "stack sync shop");
    forge.await_page("two");
    assert_eq!(image(), first);
    assert_has(
        &checked::skep(manager, "stack sync shop"),
        "changes nothing",
    );
}

#[test]
fn a_new_leader_builds_only_the_changed_image_and_the_history_keeps_warnings() {
    let mut forge = Forge::start();
    let repository = forge.shop(false);
    let db = json!({"build": "../db", "command": ["sleep", "1000"], "stop_signal": "KILL", "environment": {"PASSWORD": "${PASSWORD}"}});
    let files = [
        (
            "deploy/compose.yaml",
            &*json!({"services": {"web": web(), "db": db}}).to_string(),
        ),
        (
            "db/Dockerfile",
            &format!(
                "FROM {}\nRUN head -c 9 /dev/urandom >/built",
                forge.site.image
            ),
        ),
    ];
    std::fs::write(
        repository.dir.join("app/Dockerfile"),
        "FROM docker.io/library/shop-db:latest\nCOPY index.html /www/",
    )
    .unwrap();
    repository.push("Add a database", &files).unwrap();
    checked::skep(
        forge.manager(),
        &format!("stack deploy --git {}#main:deploy shop", repository.https),
    );
    let history = |forge: &Forge| checked::skep(forge.manager(), "stack history shop");
    assert_has(
        &history(&forge),
        "Warning:     The \"PASSWORD\" variable is not set",
    );
    let database = |forge: &Forge| checked::skep(forge.manager(), "service ps -q shop_db");
    let tasks = database(&forge);
    forge.add_webhook(&repository);

    crate::operations::change_leader(&mut forge.site.cluster);
    let second = repository
        .push("Say two", &[("app/index.html", "two")])
        .unwrap();
    forge.await_outcome(&second, "deployed");
    forge.await_page("two");
    assert_has(
        &checked::skep(forge.manager(), "stack sync shop"),
        "changes nothing",
    );
    assert_eq!(database(&forge), tasks);

    // A changed base reaches the image that is built from it, and a release undoes an image that was set by hand.
    let base = format!(
        "FROM {}\nRUN mkdir /www; echo new >/www/base",
        forge.site.image
    );
    repository
        .push("Change the base", &[("db/Dockerfile", &base)])
        .unwrap();
    checked::skep(forge.manager(), "stack sync shop");
    assert_eq!(
        get_in(&forge.site.client, forge.address(), "/base")
            .unwrap()
            .text()
            .trim(),
        "new"
    );
    checked::skep(
        forge.manager(),
        &format!("service update -d --image {} shop_db", forge.site.image),
    );
    let third = repository
        .push("Say three", &[("app/index.html", "three")])
        .unwrap();
    forge.await_outcome(&third, "deployed");
    assert_has(
        &checked::skep(forge.manager(), "service ls -f name=shop_db"),
        "shop-db:latest",
    );

    repository
        .push(
            "Drop the database",
            &[("deploy/compose.yaml", &stack_file(&web()))],
        )
        .unwrap();
    checked::skep(forge.manager(), "stack sync shop");
    assert_has(&history(&forge), "service shop_db is not in the stack file");
}
