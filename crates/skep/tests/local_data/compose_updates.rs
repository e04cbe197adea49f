//! Updates of Compose projects: the volumes and nodes that they keep, and the order in which a new password arrives.

use std::fs;

use skep_testkit::database::{self, IMAGE};
use skep_testkit::{Cluster, eventually};

use super::compose::start_with_own_project;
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

/// `replicas` keeps it in Docker's format.
const SCALED_PROJECT: &str = "version: '3.8'
services:
  db: {image: 'declares:1', command: sleep 1000REVISION, stop_signal: KILL}
  web:
    image: 'IMAGE'
    command: sh -c 'cat /conf >>/uploads/log; exec sleep 1000REVISION'
    stop_signal: KILL
    volumes: ['./conf:/conf:ro', './uploads:/uploads']
    deploy: {replicas: 2}
";

#[test]
fn a_project_in_docker_s_format_keeps_its_data_and_gets_its_files() {
    let builder = Cluster::standard().started_by(start_with_own_project);
    let cluster = builder.start(env!("CARGO_BIN_EXE_skep")).unwrap();
    database::import(&cluster).unwrap();
    let (manager, project) = (&cluster.hosts[0], cluster.dir().join("project"));
    docker(manager, &format!("create --name base {IMAGE}"));
    manager
        .docker(&["commit", "-c", "VOLUME /declared", "base", "declares:1"])
        .ok();
    let file = project.join("compose.yml");
    let line = |name: &str| format!("stack deploy --detach=false -c {} {name}", file.display());
    for revision in ["1", "2"] {
        let text = SCALED_PROJECT.replace("IMAGE", IMAGE);
        fs::write(&file, text.replace("REVISION", revision)).unwrap();
        fs::write(project.join("conf"), revision).unwrap();
        skep(manager, &line("--files in-place shop"));
        skep(
            manager,
            &format!("service exec shop_db touch /declared/{revision}"),
        );
    }
    let rows = || skep(manager, "service exec shop_db ls /declared");
    assert_eq!(rows(), "1\n2");
    let log = skep(manager, "service exec shop_web cat /uploads/log");
    assert_eq!(log, "1122");

    // The second is a setting for a swarm, so that file is no Compose project.
    for setting in ["replicas: 2", "update_config: {delay: 1s}"] {
        let text = fs::read_to_string(&file).unwrap();
        fs::write(&file, text.replace("replicas: 2", setting)).unwrap();
        let is_project = setting.starts_with("replicas");
        let second = line(if is_project {
            "--files in-place staging"
        } else {
            "staging"
        });
        let refusal = manager.skep(&Vec::from_iter(second.split(' '))).refused();
        assert!(refusal.contains("the data of shop_web"), "{refusal}");
    }
    std::os::unix::fs::symlink(&project, cluster.dir().join("link")).unwrap();
    let second = line("staging").replace("/project/", "/link/");
    let refusal = manager.skep(&Vec::from_iter(second.split(' '))).refused();
    assert!(refusal.contains("the data of shop_web"), "{refusal}");

    let db = "{image: 'declares:1', command: sleep 10003, stop_signal: KILL}";
    fs::write(&file, format!("version: '3.8'\nservices: {{db: {db}}}")).unwrap();
    docker(manager, &line("shop"));
    assert_eq!(rows(), "1\n2");

    // Docker's CLI has removed the labels of both services, and the copies of their files.
    fs::write(
        &file,
        SCALED_PROJECT
            .replace("IMAGE", IMAGE)
            .replace("REVISION", "3"),
    )
    .unwrap();
    docker(manager, &line("shop").replace("=false", ""));
    skep(manager, &line("shop"));
    assert_eq!(rows(), "1\n2");
    let labels = docker(manager, "service inspect -f {{.Spec.Labels}} shop_web");
    for label in ["skep.data:", "skep.compose:true", "dialect:compose-v3"] {
        assert!(labels.contains(label), "{labels}");
    }
}

/// `seed` becomes healthy only when `init` has reached it. `worker` and `app` fail if they start before `db` listens,
/// which takes longer than its monitoring period.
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
    command: sh -c 'echo $$PW >/data/pw; sleep 10; exec httpd -f -h /data'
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
    docker(manager, "commit -m app base app:1");
    manager
        .docker(&["commit", "-c", "EXPOSE 80", "base", "db:1"])
        .ok();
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

#[test]
fn a_hook_waits_until_a_new_database_without_a_health_check_listens() {
    let cluster = Cluster::standard()
        .start(env!("CARGO_BIN_EXE_skep"))
        .unwrap();
    database::import(&cluster).unwrap();
    let (manager, file) = (&cluster.hosts[0], cluster.dir().join("compose.yml"));
    docker(manager, &format!("create --name base {IMAGE}"));
    manager
        .docker(&["commit", "-c", "EXPOSE 80", "base", "db:1"])
        .ok();
    let text = format!(
        "services:
  db:
    image: 'db:1'
    command: sh -c 'touch /data/row; sleep 10; exec httpd -f -h /data'
    volumes: ['data:/data']
  web:
    image: '{IMAGE}'
    command: sleep 1000
    deploy: {{labels: {{skep.pre-deploy: 'wget -O- http://db/row'}}}}
volumes: {{data: {{}}}}
"
    );
    fs::write(&file, text).unwrap();
    let line = format!("stack deploy --detach=false -c {} s", file.display());
    skep(manager, &line);
    let replicas = docker(manager, "stack services --format {{.Replicas}} s");
    assert_eq!(replicas, "1/1\n1/1");
}
