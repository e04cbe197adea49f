//! Which actions change a service's digest.

use std::fs;

use skep_objects::service_image::IMAGE_CHANGES;
use skep_testkit::{Cluster, Host, Registry, eventually};

use crate::stack::image_names::{CREATE, build, run, runs, service};

/// Runs `service update`, and checks whether the digest changes and whether that is printed. Returns what it printed.
#[track_caller]
fn update(host: &Host, name: &str, flags: &str, changes: bool) -> String {
    let image = || {
        let read = service(host, name);
        ["/ImageDigest", "/Spec/TaskTemplate/ContainerSpec/Image"]
            .map(|it| read.pointer(it).cloned())
    };
    let before = image();
    let said = run(
        Host::skep,
        host,
        &format!("service update -d {flags} {name}"),
    );
    assert_eq!(image() != before, changes, "{flags}: {said}");
    assert_eq!(said.contains(IMAGE_CHANGES), changes, "{flags}: {said}");
    said
}

#[test]
fn an_image_changes_only_on_request() {
    let builder = Cluster::standard().daemon_flag("--insecure-registry=198.18.0.0/24");
    let cluster = builder.start(env!("CARGO_BIN_EXE_skep")).unwrap();
    let (client, address) = cluster.make_client().unwrap();
    let registry = Registry::start(&client, &address.to_string(), cluster.dir()).unwrap();
    let host = &cluster.hosts[0];
    let [app, db] = ["app", "db"].map(|it| format!("{}/{it}:latest", registry.name));
    let skep = |line: &str| run(Host::skep, host, line);
    let publish = |version| {
        build(host, &app, version);
        build(host, &db, version + 10);
        run(Host::docker, host, &format!("push -q {db}"));
    };
    publish(1);
    skep(&format!("{CREATE} db --replicas 0 {db}"));
    skep(&format!("{CREATE} app --replicas 0 {app}"));
    skep(&format!("{CREATE} hooked --replicas 0 {app}"));
    skep(&format!(
        "{CREATE} by-name --replicas 0 --no-resolve-image {db}"
    ));
    publish(2);
    update(host, "by-name", "--force", false);
    update(host, "db", "--limit-memory 64m", false);
    update(host, "db", "--force --no-resolve-image", false);
    update(host, "db", "--force", false);
    skep("swarm update --keep-digests false");
    let said = update(host, "db", "--force", true);
    assert!(said.contains("--keep-digests"), "{said}");
    update(host, "app", "--env-add A=1", true);
    update(host, "app", "--rollback", true);
    update(host, "app", "--env-add A=2", false);
    update(host, "app", "--force", false);
    update(host, "app", &format!("--image {app}"), true);
    update(host, "app", "--rollback", true);
    run(Host::docker, host, &format!("tag {app} {app}-again"));
    run(Host::docker, host, &format!("rmi -f {app}"));
    run(Host::docker, host, &format!("tag {app}-again {app}"));
    update(host, "app", "--force", true);

    skep(&format!(
        "service update -d --label-add skep.pre-deploy=false --image {app} hooked"
    ));
    eventually("the hook has failed", || {
        let status = service(host, "hooked")["UpdateStatus"].to_string();
        status.contains("not applied").then_some(()).ok_or(status)
    });
    update(host, "hooked", "--force", false);

    // The registry has version 12 under the tag that is built.
    let project = cluster.dir().join("project");
    fs::create_dir(&project).unwrap();
    fs::write(
        project.join("Dockerfile"),
        format!("FROM {app}\nLABEL version=3\n"),
    )
    .unwrap();
    let settings = "build: ., deploy: {placement: {constraints: [node.role==worker]}}";
    let file = project.join("stack.yml");
    fs::write(
        &file,
        format!("services: {{db: {{image: '{db}', {settings}}}}}\n"),
    )
    .unwrap();
    skep(&format!("stack deploy --build -c {} s", file.display()));
    runs(&cluster, "s_db", &[3]);
    update(host, "s_db", "--env-add A=1", false);
}
