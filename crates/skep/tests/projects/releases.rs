//! What a release owns, and what it tells about itself.

use skep_testkit::{Cluster, eventually};

use super::Machine::Laptop;
use super::{Checkout, FOLLOWER, assert_has, run_in, skep, start};
use crate::command_line::words;

const BUILT: &str =
    "  base: {command: sleep 10000, stop_signal: KILL, build: {context: base, secrets: [token]}}
  app:
    build: app
    command: sh -c 'test $$PW != bad && exec sleep 10000'
    stop_signal: KILL
    environment: {PW: 'secret://pw'}
    volumes: ['./page:/page:ro']
    deploy: {update_config: {monitor: 2s}}
    networks: [NETWORK]
networks: {NETWORK: {}}
secrets: {pw: {file: pw}, users: {file: users}, token: {environment: TOKEN}, NETWORK: {file: pw}}";

/// Its lists have every version of a secret.
fn docker(cluster: &Cluster, line: &str) -> String {
    cluster.hosts[FOLLOWER].docker(&words(line)).ok()
}

/// All that a deployment can change, except the versions of services.
fn objects(cluster: &Cluster) -> String {
    let lists = [
        "secret ls --format {{.Name}}",
        "network ls --format {{.Name}}",
        "image ls --filter reference=s* --format {{.Repository}}:{{.Tag}}={{.ID}}",
    ];
    let all = lists.map(|line| docker(cluster, line)).join("\n");
    let mut lines = Vec::from_iter(all.lines());
    lines.sort_unstable();
    lines.join("\n")
}

#[test]
fn a_refused_or_undone_deployment_leaves_every_object_as_it_was() {
    let cluster = start();
    let checkout = Checkout::new(&cluster, Laptop, "shop");
    let write = |version: &str, password: &str, more: &str| {
        let services = BUILT.replace("NETWORK", &format!("net{version}"));
        checkout.write_services(&format!("{more}{services}"));
        checkout.write("base/Dockerfile", &format!("FROM box\nRUN --mount=type=secret,id=token cp /run/secrets/token /token && echo {version} >/base\n"));
        checkout.write("app/Dockerfile", "FROM shop-base\n");
        checkout.write("pw", password);
        for file in ["page", "users"] {
            checkout.write(file, version);
        }
    };
    let state = || run_in(&cluster, "shop_app", "echo $(cat /token /base /page) $PW").ok();
    write("1", "first", "");
    assert_has(
        &checkout.try_deploy("shop").refused(),
        &["has not been built yet"],
    );
    checkout.write(".env", "TOKEN=t");
    checkout.deploy("--build shop");
    assert_eq!(state(), "t1 1 first");
    let before = objects(&cluster);
    assert!(!before.contains("token"), "{before}");

    write("2", "bad", "");
    assert_has(
        &checkout.try_deploy("--build --atomic shop").refused(),
        &["It was rolled back"],
    );
    assert_eq!(objects(&cluster), before);
    write("2", "second", "  broken: {build: missing}\n");
    checkout.try_deploy("--build shop").refused();
    assert_eq!(objects(&cluster), before);

    write("2", "second", "");
    checkout.write(".env", "");
    checkout.deploy("shop");
    assert_eq!(state(), "t1 2 second");
    assert_has(
        &checkout.run("skep stack rollback shop").refused(),
        &["--keep-secrets"],
    );
    skep(&cluster, "stack rollback --keep-secrets shop");
    assert_eq!(state(), "t1 1 second");
}

#[test]
fn a_secret_that_no_container_mounts_belongs_to_the_release() {
    let cluster = start();
    let checkout = Checkout::new(&cluster, Laptop, "shop");
    let deploy = |users: &str, hook: &str| {
        checkout.write_services(&format!(
            "  app: {{image: box, command: sleep 10000, stop_signal: KILL, environment: [HOOK={hook}], \
             deploy: {{update_config: {{monitor: 500ms}}, labels: {{skep.pre-deploy: '{hook}'}}}}}}
secrets: {{users: {{file: users}}}}"
        ));
        checkout.write("users", users);
        checkout.try_deploy("shop")
    };
    let numbers = || docker(&cluster, "secret ls --format {{.Name}}={{.Labels}}");
    let number_of = |name: &str| {
        let all = numbers();
        let line = all
            .lines()
            .find(|line| line.starts_with(&format!("{name}=")))
            .unwrap();
        let label = line
            .split(['=', ','])
            .skip_while(|word| *word != "skep.version")
            .nth(1);
        label.map_or(1, |number| number.parse::<u32>().unwrap())
    };
    deploy("one", "true").ok();
    deploy("two", "false").refused();
    assert_eq!(["shop_users", "shop_users.v2"].map(number_of), [1, 0]);
    deploy("two", "true").ok();
    assert_eq!(["shop_users", "shop_users.v2"].map(number_of), [1, 2]);
    let refusal = checkout.run("skep stack rollback shop").refused();
    assert_has(
        &refusal,
        &["the rollback to 1 would replace the secret shop_users.v2"],
    );
    skep(&cluster, "stack rollback shop 1");
    assert_eq!(["shop_users", "shop_users.v2"].map(number_of), [3, 2]);
}

#[test]
fn a_second_deployment_supersedes_the_first_or_waits_for_it() {
    let cluster = start();
    let [first, second] = ["first", "second"].map(|name| Checkout::new(&cluster, Laptop, name));
    for (flag, expected) in [
        ("--queue", "Waiting for release 1 by ann"),
        ("", "Superseding release 3 by ann"),
    ] {
        let hook = format!(
            "deploy: {{update_config: {{monitor: 500ms}}, labels: {{skep.pre-deploy: sleep 4}}}}, environment: [A={flag}]"
        );
        first.write_services(&format!(
            "  app: {{image: box, command: sleep 10000, stop_signal: KILL, {hook}}}"
        ));
        second.write_services("  app: {<<: *box}");
        std::thread::scope(|scope| {
            let slow = scope.spawn(|| {
                first.run("SKEP_USER=ann skep stack deploy --detach=false -m 'add a column' shop")
            });
            eventually("the first release runs", || {
                let history = second.run("skep stack history shop").stdout;
                history.contains("running").then_some(()).ok_or(history)
            });
            let output = second
                .run(&format!(
                    "SKEP_USER=bob skep stack deploy --detach=false {flag} shop"
                ))
                .ok();
            assert_has(&output, &[expected, "add a column"]);
            let slow = slow.join().unwrap();
            if flag.is_empty() {
                assert_has(
                    &slow.refused(),
                    &["a newer release by bob has superseded it"],
                );
            } else {
                slow.ok();
            }
        });
    }
    assert_has(
        &skep(&cluster, "stack inspect --source shop"),
        &["app: {<<: *box}"],
    );
}
