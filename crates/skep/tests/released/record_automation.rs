//! Records the archive of [`crate::released::automation`] with a released program. Needs `gcc`.

use std::fs;
use std::path::Path;
use std::time::Duration;

use serde_json::{Value, json};
use skep_testkit::{Cluster, Host, Lab, eventually, eventually_within, tool};

use crate::released::automation::{
    ANSWERS, FOLLOWED, GRAPH, MAINTENANCE_TEXT, Servers, await_logs, commit, deploy, git,
};
use crate::released::features::{docker, skep};
use crate::released::kinds::{await_kinds, stored};
use crate::released::record::{IMAGE, certify_for_a_century, images, keep, keep_answers, pack};
use crate::released::record_store::{PRINT_VARIABLES, create};
use crate::released::store::{await_task, get};

const KINDS: [&str; 13] = [
    "skep.canary",
    "skep.git-stack",
    "skep.image-candidate",
    "skep.log-purge",
    "skep.maintenance",
    "skep.notice",
    "skep.pending-lookup",
    "skep.preview",
    "skep.stack",
    "skep.stack-key",
    "skep.stack-pause",
    "skep.stack-source",
    "skep.stack-timeline",
];
/// For all that would otherwise expire before a test opens the archive.
const DECADES: &str = "30000d";
/// A node learns its retention with a reading of its metrics, twice a minute.
const RETENTION_TIMEOUT: Duration = Duration::from_secs(120);

pub fn record(program: &Path, archive: &str) {
    // Not the standard cluster: the leader does all of this, and each host makes the archive larger.
    let mut cluster = Cluster::managers(1).start(program).unwrap();
    images(&cluster);
    certify_for_a_century(&mut cluster, &[]);
    fs::create_dir_all(cluster.dir().join("git/shop")).unwrap();
    let servers = Servers::start(&cluster);
    let manager = &cluster.hosts[0];
    kept_logs(&cluster);
    paused_git_stack(&cluster);
    waiting_image(&cluster);
    preview_with_a_long_history(&cluster);
    maintenance(manager);
    await_stored_retention(manager);
    keep_answers(&cluster, ANSWERS.into_iter().chain(["/services", GRAPH]));
    // After the answers, because the next start changes these two services.
    canary(manager);
    keep_records(&cluster, &["skep.canary", "skep.notice"]);
    servers.registry.hanging(|| {
        let line = format!("service create -d --no-resolve-image --name late {FOLLOWED}");
        skep(&cluster.hosts[0], &line);
        await_kinds(&cluster.hosts[0], &KINDS, true);
        pack(&mut cluster, archive, &["git", "registry/data", "stacks"]);
    });
}

/// Stores a record of each kind among the answers.
fn keep_records(lab: &Lab, kinds: &[&str]) {
    let (records, _) = stored(&lab.hosts[0]);
    for &kind in kinds {
        let record = records.iter().find(|record| record.kind == kind).unwrap();
        let payload = &record.payload.as_ref().unwrap().value;
        keep(lab, kind, str::from_utf8(payload).unwrap());
    }
}

/// Writes the file that [`deploy`] reads.
fn write_stack(lab: &Lab, stack: &str, file: &Value) {
    let folder = lab.dir().join("stacks").join(stack);
    fs::create_dir_all(&folder).unwrap();
    fs::write(folder.join("stack.yml"), file.to_string()).unwrap();
}

fn quick_service(image: &str) -> Value {
    let deploy = json!({"restart_policy": {"delay": "1s"}, "update_config": {"monitor": "100ms"}});
    json!({"image": image, "deploy": deploy})
}

/// Each task prints its id. The first task of `talker` is gone, and that of `purged` has run since before a purge.
fn kept_logs(lab: &Lab) {
    let manager = &lab.hosts[0];
    skep(
        manager,
        &format!("swarm update --task-history-limit 1 --logs-keep {DECADES}"),
    );
    for service in ["talker", "purged"] {
        let flags = format!("{service} --update-monitor 100ms -e TASK={{{{.Task.ID}}}}");
        create(manager, &flags, PRINT_VARIABLES);
        await_task(manager, service, "TASK=");
        let task = docker(manager, &format!("service ps -q --no-trunc {service}"));
        keep(lab, service, &task);
    }
    let first = await_task(manager, "talker", "TASK=");
    skep(manager, "service update -q --force talker");
    eventually("the first container is removed", || {
        let all = docker(manager, "ps -aq");
        (!all.contains(&first)).then_some(()).ok_or(all)
    });
    await_logs(manager, "talker", "TASK=");
    skep(manager, "service purge-logs purged");
}

/// Until the leader answers, a restarted node applies what it has stored.
fn await_stored_retention(manager: &Host) {
    let file = manager.data_root().join("kept-logs/policy.json");
    let talker = docker(manager, "service inspect -f {{.ID}} talker");
    eventually_within(RETENTION_TIMEOUT, "the node has its retention", || {
        let policy = fs::read_to_string(&file).unwrap_or_default();
        policy.contains(&talker).then_some(()).ok_or(policy)
    });
}

/// Its task prints an encrypted variable, and a copied file that is too large for the store.
fn paused_git_stack(lab: &Lab) {
    let manager = &lab.hosts[0];
    let repository = lab.dir().join("git/shop");
    git(lab, "init --quiet --template= --initial-branch=main");
    let mut app = quick_service(IMAGE);
    app["command"] = json!("/proc/self/environ /conf/app /large/name");
    app["env_file"] = json!("prod.env");
    app["volumes"] = json!(["./conf:/conf:ro", "./large:/large:ro"]);
    let key = skep(manager, "stack key shop");
    keep(lab, "stack-key", &key);
    for (path, text) in [
        (
            "compose.yaml",
            json!({"services": {"app": app}}).to_string(),
        ),
        ("prod.env", "PASSWORD=encrypted\n".to_owned()),
        ("large/name", "large\n".to_owned()),
        ("large/padding", "\n".repeat(600 << 10)),
    ] {
        let path = repository.join(path);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, text).unwrap();
    }
    let variables = repository.join("prod.env");
    let sops = tool("conda/bin/sops");
    let encrypt = [
        "encrypt",
        "--age",
        &key,
        "--in-place",
        variables.to_str().unwrap(),
    ];
    manager.run_client(sops.to_str().unwrap(), &encrypt).ok();
    fs::create_dir(repository.join("conf")).unwrap();
    commit(lab, "first commit");
    // Nothing listens there, so the notice of the release stays unsent.
    skep(manager, "swarm update --webhook http://127.0.0.1:1/");
    let address = format!("git://{}/shop", manager.address);
    skep(
        manager,
        &format!("stack deploy --detach=false --notify --dialect compose --git {address} shop"),
    );
    await_task(manager, "shop_app", "first commit\nlarge");
    keep(lab, "webhook", &skep(manager, "stack webhook shop"));
    skep(manager, "stack pause shop");
}

/// The tag has moved to a new image, which waits.
fn waiting_image(lab: &Lab) {
    let manager = &lab.hosts[0];
    let publish = |version: u32| {
        docker(manager, "create --name source say");
        docker(
            manager,
            &format!("commit -c ENV~VERSION={version} source {FOLLOWED}"),
        );
        docker(manager, "rm source");
        docker(manager, &format!("push -q {FOLLOWED}"));
        docker(manager, &format!("rmi {FOLLOWED}"));
    };
    publish(1);
    let mut app = quick_service(FOLLOWED);
    app["command"] = json!(PRINT_VARIABLES);
    app["deploy"]["labels"] =
        json!({"skep.follow": "tag", "skep.follow.every": "5s", "skep.follow.after": DECADES});
    write_stack(lab, "follower", &json!({"services": {"app": app}}));
    deploy(lab, "follower", "");
    publish(2);
    eventually("the new image waits", || {
        let images = get(manager, "/stacks/follower/automation")["Images"].to_string();
        images.contains("waits for").then_some(()).ok_or(images)
    });
}

/// It has more releases than a history keeps, its own volume `data`, and the volume `earlier` that it has not created.
fn preview_with_a_long_history(lab: &Lab) {
    docker(&lab.hosts[0], "volume create preview_earlier");
    let mut app = quick_service(IMAGE);
    app["volumes"] = json!(["data:/data", "earlier:/earlier"]);
    for release in 1..=11 {
        app["deploy"]["labels"] = json!({"release": release.to_string()});
        let volumes = json!({"data": {}, "earlier": {}});
        let file = json!({"services": {"app": app}, "volumes": volumes});
        write_stack(lab, "preview", &file);
        deploy(lab, "preview", &format!("--expires {DECADES}"));
    }
}

fn maintenance(manager: &Host) {
    let flags = "closed --replicas 0 -l skep.http=closed.test:80";
    create(manager, flags, "");
    let maintenance = ["service", "maintenance", "closed", MAINTENANCE_TEXT];
    manager.skep(&maintenance).ok();
}

/// It runs, and waits for its promotion.
fn canary(manager: &Host) {
    let flags = "tried -e STEP=1 -l skep.http=tried.test:80 -l skep.canary=manual";
    create(manager, flags, PRINT_VARIABLES);
    await_task(manager, "tried", "STEP=1");
    skep(manager, "service update -d --env-add STEP=2 tried");
    await_kinds(manager, &["skep.canary"], true);
}
