//! Updates of Compose projects: the volumes and nodes that they keep, and the order in which a new password arrives.

use std::fs;

use skep_testkit::database::{self, IMAGE};
use skep_testkit::{Cluster, eventually};

use super::{add_load, containers, docker, skep};

#[test]
fn an_update_keeps_image_volumes_and_the_node_of_a_loopback_port() {
    let cluster = Cluster::standard()
        .start(env!("CARGO_BIN_EXE_skep"))
        .unwrap();
    database::import(&cluster).unwrap();
    let (manager, file) = (&cluster.hosts[0], cluster.dir().join("compose.yml"));
    docker(manager, &format!("create --name base {IMAGE}"));
    manager
        .docker(&["commit", "-c", "VOLUME /declared", "base", "declares:1"])
        .ok();
    let deploy = |revision: u32, volumes: &str| {
        let common = format!("command: sleep 1000{revision}, stop_signal: KILL, restart: always");
        let text = format!(
            "services:
  db: {{image: 'declares:1', {common}, volumes: [{volumes}]}}
  web: {{image: '{IMAGE}', {common}, ports: ['127.0.0.1:8080:80']}}
"
        );
        fs::write(&file, text).unwrap();
        let line = format!("stack deploy --detach=false -c {} shop", file.display());
        skep(manager, &line);
        ["shop_db", "shop_web"].map(|service| {
            eventually(&format!("{service} runs"), || {
                let mut hosts = cluster.hosts.iter().enumerate();
                let found = hosts.find_map(|(at, it)| Some((at, containers(it, service).pop()?)));
                found.ok_or_else(|| "no container".to_owned())
            })
        })
    };
    let run = |(at, id): &(usize, String), line: &str| {
        docker(&cluster.hosts[*at], &format!("exec {id} {line}"))
    };

    let [db, web] = deploy(1, "");
    run(&db, "touch /declared/row");
    assert_eq!(deploy(1, "")[0], db);
    add_load(&cluster, web.0);
    for (revision, volumes) in [(2, ""), (3, "/declared")] {
        let [new_db, new_web] = deploy(revision, volumes);
        assert_ne!(new_db, db);
        run(&new_db, "cat /declared/row");
        assert_eq!(new_web.0, web.0);
    }
    let tasks = skep(manager, "service ps shop_web");
    assert!(tasks.contains("127.0.0.1:8080->80/tcp"), "{tasks}");
}

/// `seed` becomes healthy only when `init` has reached it. `worker` and `app` fail if they start before `db` listens.
const OLD_PROJECT: &str = "version: '3.8'
x-common: &common {image: 'IMAGE', stop_signal: KILL}
services:
  seed:
    <<: *common
    command: sh -c 'nc -l -p 80 >/tmp/got; exec sleep 1000'
    healthcheck: {test: test -s /tmp/got, interval: 200ms, retries: 1000}
  init:
    <<: *common
    command: sh -c 'until nc seed 80 </seed.txt; do sleep 1; done; exec sleep 1000'
    volumes: ['./seed.txt:/seed.txt:ro']
    depends_on: [seed]
  db:
    image: 'db:1'
    stop_signal: KILL
    command: sh -c 'echo $$PW >/data/pw; sleep 3; exec httpd -f -h /data'
    environment: {PW: 'secret://pw'}
    volumes: ['data:/data']
  worker:
    <<: *common
    command: sh -c 'wget -qO- http://db/pw | grep -x $$PW && exec sleep 1000'
    environment: {PW: 'secret://pw'}
    restart: always
  app:
    image: 'app:1'
    stop_signal: KILL
    command: sh -c 'wget -qO- http://db/pw && exec sleep 1000'
    environment: {PW: 'secret://pw'}
    volumes: ['uploads:/uploads']
volumes: {data: {}, uploads: {}}
";

#[test]
fn a_project_with_a_version_starts_and_its_database_gets_a_new_password_first() {
    let cluster = Cluster::standard()
        .start(env!("CARGO_BIN_EXE_skep"))
        .unwrap();
    database::import(&cluster).unwrap();
    let manager = &cluster.hosts[0];
    docker(manager, &format!("create --name base {IMAGE}"));
    for name in ["db", "app"] {
        docker(manager, &format!("commit -m {name} base {name}:1"));
    }
    let write = |name: &str, text: &str| {
        let path = cluster.dir().join(name);
        fs::write(&path, text).unwrap();
        path.display().to_string()
    };
    write("seed.txt", "row\n");
    skep(manager, &format!("secret create pw {}", write("pw", "old")));
    let file = write("compose.yml", &OLD_PROJECT.replace("IMAGE", IMAGE));
    skep(
        manager,
        &format!("stack deploy --detach=false -c {file} old"),
    );
    skep(manager, &format!("secret update pw {}", write("pw", "new")));
    assert!(skep(manager, "service logs --raw old_worker").contains("new"));
}

#[test]
fn a_renamed_or_redeployed_service_starts_when_its_predecessor_has_stopped() {
    let cluster = Cluster::standard()
        .start(env!("CARGO_BIN_EXE_skep"))
        .unwrap();
    database::import(&cluster).unwrap();
    let (manager, file) = (&cluster.hosts[0], cluster.dir().join("compose.yml"));
    let script = "trap 'sleep 3; echo stop >>/data/log; exit' INT; echo start >>/data/log; sleep 1000 & wait";
    let deploy = |name: &str| {
        let service = format!(
            r#"image: '{IMAGE}', command: [sh, -c, "{script}"], volumes: ['data:/data'], deploy: {{update_config: {{monitor: 1s}}}}"#
        );
        let text = format!("services: {{{name}: {{{service}}}}}\nvolumes: {{data: {{}}}}");
        fs::write(&file, text).unwrap();
        let line = format!(
            "stack deploy --prune --detach=false -c {} s",
            file.display()
        );
        skep(manager, &line);
    };
    deploy("db");
    deploy("pg");
    skep(manager, "service rm s_pg");
    deploy("pg");
    let log = skep(manager, "service exec s_pg cat /data/log");
    assert_eq!(log.replace('\n', " "), "start stop start stop start");
}
