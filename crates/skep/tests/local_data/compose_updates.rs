//! What an update of a Compose project keeps: the volumes of an image, and the node of a loopback port.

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
