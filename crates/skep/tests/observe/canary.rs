//! Updates with `skep.canary`, and `service maintenance`.

use serde_json::{Value, json};
use skep_testkit::Site;

use super::app::{ask, await_answer, clients, deploy, site, web};
use crate::command_line::{checked, docker, skep};
use crate::operations::{assert_has, await_text, sh};

const MESSAGE: &str = "skep service inspect -f {{.UpdateStatus.Message}} shop_web";

fn with_canary(site: &Site, canary: &str, code: &str, says: &str) -> Value {
    let mut web = web(site, code, says);
    web["deploy"]["labels"]["skep.canary"] = json!(canary);
    web["deploy"]["replicas"] = json!(2);
    web
}

fn running_tasks(site: &Site) -> Vec<String> {
    let listed = checked::skep(
        &site.cluster.hosts[0],
        "service ps -q -f desired-state=running shop_web",
    );
    listed.lines().map(str::to_owned).collect()
}

#[test]
fn a_release_that_answers_500_undoes_itself_and_a_good_one_passes() {
    let site = site();
    let (manager, worker) = (&site.cluster.hosts[0], &site.cluster.hosts[3]);
    deploy(&site, &with_canary(&site, "5s", "200", "one"), "").ok();
    await_answer(worker, "one", "200");
    let first_tasks = running_tasks(&site);

    let load = clients(worker);
    let failed = deploy(&site, &with_canary(&site, "5s", "500", "two"), "--atomic");
    assert_has(&failed.refused(), "because its canary failed");
    await_answer(worker, "one", "200");
    assert_eq!(running_tasks(&site), first_tasks);
    drop(load);

    let quiet = deploy(&site, &with_canary(&site, "1s", "200", "three"), "").ok();
    assert_has(&quiet, "too little traffic to compare");
    await_answer(worker, "three", "200");

    assert_has(
        &skep(manager, "service maintenance --off shop_web text").refused(),
        "takes no message",
    );
    manager
        .skep(&["service", "maintenance", "shop_web", "<b>Back at 5</b>"])
        .ok();
    for host in &site.cluster.hosts {
        assert_eq!(ask(host, 1), "<b>Back at 5</b>\n503\n");
    }
    let errors = || {
        worker
            .api("GET", "/routes/traffic", None)
            .unwrap()
            .json()
            .to_string()
    };
    let before = errors();
    ask(worker, 5);
    assert_eq!(errors(), before);
    await_text(
        manager,
        "skep swarm doctor",
        "shop_web is under maintenance",
    );
    checked::skep(manager, "service maintenance --off shop_web");
    assert_eq!(ask(worker, 1), "three\n200\n");
}

#[test]
fn a_failed_canary_is_stopped_whatever_the_failure_action_is() {
    let site = site();
    let (manager, worker) = (&site.cluster.hosts[0], &site.cluster.hosts[3]);
    deploy(&site, &with_canary(&site, "25s", "200", "one"), "").ok();
    await_answer(worker, "one", "200");
    let first_tasks = running_tasks(&site);
    let _load = [clients(worker), clients(manager)];
    let update = |flags: &str| docker(manager, &format!("service update -q {flags} shop_web"));

    // The proxy retries at an old task, so no client sees these errors.
    let refusing = update("--env-add CODE=none --update-failure-action continue");
    assert_has(
        &refusing.refused(),
        "update paused because its canary failed",
    );
    assert_eq!(running_tasks(&site), first_tasks);

    // The verdict stays, so no new period begins.
    assert_has(
        &update("--label-add skep.canary=1h").refused(),
        "because its canary failed",
    );
    docker(manager, "service rollback -q shop_web").ok();
    update("--env-add CODE=500 --label-add skep.canary=5s --update-failure-action rollback -d")
        .ok();
    await_text(
        manager,
        MESSAGE,
        "rollback completed; update rolled back because its canary failed",
    );
    deploy(&site, &with_canary(&site, "5s", "200", "two"), "").ok();
    assert_has(
        &sh(manager, MESSAGE).ok(),
        "update completed; canary: passed (0 of its",
    );

    let last_tasks = running_tasks(&site);
    let crashing =
        update("--label-add skep.canary=manual --args sleep~8 --update-max-failure-ratio 1");
    assert_has(&crashing.refused(), "early termination");
    assert_eq!(running_tasks(&site), last_tasks);
}

#[test]
fn a_manual_canary_waits_for_its_promotion_and_a_rollback_skips_it() {
    let mut site = site();
    deploy(&site, &with_canary(&site, "manual", "200", "one"), "").ok();
    assert_has(
        &skep(&site.cluster.hosts[0], "service promote shop_web").refused(),
        "has no running canary",
    );
    deploy(
        &site,
        &with_canary(&site, "manual", "200", "two"),
        "--detach",
    )
    .ok();
    await_text(
        &site.cluster.hosts[0],
        MESSAGE,
        "waiting for `skep service promote shop_web`",
    );
    let leader = site.cluster.leader().unwrap();
    site.cluster.hosts[leader].kill();
    site.cluster.hosts[leader].start().unwrap();

    let (manager, worker) = (&site.cluster.hosts[0], &site.cluster.hosts[3]);
    await_text(manager, MESSAGE, "waiting for");
    assert_eq!(running_tasks(&site).len(), 3);
    checked::skep(manager, "service promote -q shop_web");
    await_answer(worker, "two", "200");
    await_text(manager, "skep stack history shop 2", "succeeded");
    assert_has(
        &checked::skep(manager, "stack rollback shop"),
        "skipped in a rollback",
    );
    await_answer(worker, "one", "200");
    checked::docker(manager, "service update -d --rollback shop_web");
    await_answer(worker, "two", "200");
}

#[test]
fn nothing_but_its_verdict_or_a_promotion_lets_a_canary_through() {
    let mut site = site();
    let (manager, worker) = (&site.cluster.hosts[0], &site.cluster.hosts[3]);
    let broken = |canary, says| with_canary(&site, canary, "500", says);
    deploy(&site, &with_canary(&site, "manual", "200", "one"), "").ok();

    // Scaling does not make the untried version the one to return to.
    deploy(&site, &broken("manual", "two"), "--detach").ok();
    await_text(manager, MESSAGE, "waiting for");
    checked::skep(manager, "service scale -d shop_web=3");
    assert_has(
        &docker(manager, "service scale -d shop_web=0").refused(),
        "cannot be scaled to 0",
    );
    checked::docker(manager, "service rollback -q shop_web");
    await_answer(worker, "one", "200");
    assert_has(
        &docker(manager, "service rollback shop_web").refused(),
        "does not have a previous spec",
    );
    await_text(manager, "skep stack history shop 2", "failed");

    // An earlier canary is no old task.
    deploy(&site, &broken("manual", "three"), "--detach").ok();
    await_text(manager, MESSAGE, "waiting for");
    let load = clients(worker);
    let failed = deploy(&site, &broken("5s", "four"), "--atomic").refused();
    assert_has(&failed, "requests failed, and 0 of");
    await_answer(worker, "one", "200");
    drop(load);

    let mut moved = with_canary(&site, "5s", "200", "five");
    for route in ["shop.test:81", "shop.test"] {
        moved["deploy"]["labels"]["skep.http"] = json!(route);
        assert_has(&deploy(&site, &moved, "").refused(), "route's port changes");
    }

    // The end of the old tasks is no promotion.
    let old_tasks = running_tasks(&site);
    deploy(&site, &broken("manual", "six"), "--detach").ok();
    await_text(manager, MESSAGE, "waiting for");
    for host in &site.cluster.hosts {
        for task in &old_tasks {
            let found = checked::skep(host, &format!("ps -q -f name={task}"));
            if !found.trim().is_empty() {
                checked::skep(host, &format!("kill {found}"));
            }
        }
    }
    await_answer(worker, "six", "500");
    assert_has(&sh(manager, MESSAGE).ok(), "waiting for");
    checked::skep(manager, "service rollback -q shop_web");
    await_answer(worker, "one", "200");

    site.cluster.hosts[3].kill();
    let begun = skep(&site.cluster.hosts[0], "service maintenance shop_web");
    assert_has(&begun.stderr, "host4 was not reached");
}

#[test]
fn what_cannot_work_is_refused() {
    let site = site();
    let manager = &site.cluster.hosts[0];
    let routed = "--label skep.http=a.test:80 --label skep.canary=1m";
    for (flags, why) in [
        ("--label skep.canary=1m".to_owned(), "it has no route"),
        (
            format!("{routed} --mount src=data,dst=/d"),
            "data in data would get a second writer",
        ),
        (
            format!("{routed} --mount src=db,dst=/d,volume-driver=skep,volume-opt=copies=2"),
            "data in db would get a second writer",
        ),
        (
            format!("{routed} --mount type=bind,src=/srv/db,dst=/d"),
            "data in /srv/db would get a second writer",
        ),
        (
            format!("{routed} --publish mode=host,published=81,target=80"),
            "could not have its port",
        ),
        (
            format!("{routed} --label skep.canary=soon"),
            "invalid value of label skep.canary",
        ),
        (
            "--label skep.alert.memory=90".to_owned(),
            "invalid value of label skep.alert.memory",
        ),
        (
            "--label skep.logs.keep=0".to_owned(),
            "invalid value of label skep.logs.keep",
        ),
    ] {
        let created = docker(
            manager,
            &format!(
                "service create -d --name web {flags} {} sleep 100",
                site.image
            ),
        );
        assert_has(&created.refused(), why);
    }
    let mut with_data = with_canary(&site, "1m", "200", "one");
    with_data["deploy"]["labels"]["skep.data"] = json!("/srv/shop");
    assert_has(
        &deploy(&site, &with_data, "").refused(),
        "would get a second writer",
    );
    checked::docker(
        manager,
        &format!("service create -d --name worker {} sleep 100", site.image),
    );
    assert_has(
        &skep(manager, "service maintenance worker").refused(),
        "has no HTTP route",
    );
}
