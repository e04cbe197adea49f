//! The loss of one server and of all, with real databases. The recovery is killed at random points, and repeated.

use super::shop::{BACKED_UP, Shop};
use crate::operations::assert_has;

const WRITE: &str = "skep service exec shop_pg psql -U postgres -c 'create table t as select 11 as n'
    skep service exec shop_maria mariadb -psecret -e 'create database shop; create table shop.t as select 22 as n'
    skep service exec shop_redis redis-cli set key 33
    skep service exec shop_app sh -c 'echo 44 >/files/n'
    skep service exec shop_mirror sh -c 'echo 55 >/data/n; sync'";
const READ: &str = "echo $(skep service exec shop_pg psql -U postgres -Atc 'select n from t'
    skep service exec shop_maria mariadb -psecret -NBe 'select n from shop.t'
    skep service exec shop_redis redis-cli get key
    skep service exec shop_app cat /files/n /built
    skep service exec shop_mirror cat /data/n)";
const ALL_DATA: &str = "11 22 33 44 built 55";
const VOLUMES: &str = "shop_pg shop_maria shop_redis shop_files shop_empty shop_mirror";

/// Three databases, a built application with files and an empty volume, and a replicated volume with so many copies. All
/// are on the node with the label, and backed up.
fn deploy(shop: &Shop, node: &str, copies: u8) {
    shop.import(&["postgres:17", "mariadb", "redis", "app"]);
    let place = "deploy: {placement: {constraints: [node.labels.data == yes]}}";
    let binds = skep_testkit::database::binds().join(", ");
    shop.write("Dockerfile", "FROM app\nRUN echo built >/built\n");
    shop.write(
        "stack.yml",
        &format!(
            "services:
  pg: {{image: 'postgres:17', environment: [POSTGRES_PASSWORD=secret://password], volumes: ['pg:/var/lib/postgresql/data', {binds}], {place}}}
  maria: {{image: mariadb, environment: [MARIADB_ROOT_PASSWORD=secret://password], volumes: ['maria:/var/lib/mysql', {binds}], {place}}}
  redis: {{image: redis, command: [--appendonly, 'yes'], volumes: ['redis:/data', {binds}], {place}}}
  app: {{build: ., init: true, command: [sleep, '1000'], volumes: ['files:/files', 'empty:/empty'], {place}}}
  mirror: {{image: app, init: true, command: [sleep, '1000'], volumes: ['mirror:/data'], {place}}}
volumes:
  pg: {{labels: {{{BACKED_UP}, skep.backup.dump: postgres}}}}
  maria: {{labels: {{{BACKED_UP}, skep.backup.dump: mariadb}}}}
  redis: {{labels: {{{BACKED_UP}, skep.backup.dump: redis}}}}
  files: {{labels: {{{BACKED_UP}}}}}
  empty: {{labels: {{{BACKED_UP}}}}}
  mirror: {{driver: skep, driver_opts: {{copies: '{copies}', size: 32m, sync: 'true'}}, labels: {{{BACKED_UP}}}}}
"
        ),
    );
    shop.run(&format!("skep node update --label-add data=yes {node}; skep stack deploy --build --detach=false -c stack.yml shop"));
    shop.await_output(
        "skep service exec shop_maria mariadb -psecret -NBe 'select 7'",
        "7",
    );
    shop.await_output(
        "skep service exec shop_pg pg_isready -h 127.0.0.1",
        "accepting",
    );
    shop.run(&format!(
        "{WRITE}\nfor volume in {VOLUMES}; do skep volume backup $volume; done"
    ));
}

#[test]
fn a_lost_server_is_replaced_by_one_command() {
    let mut shop = Shop::new(4, 0, "");
    deploy(&shop, "host2", 2);
    shop.run(
        "skep service create --name lone --init --constraint node.hostname==host2 --mount src=lone,dst=/d app sh -c 'date >/d/f; sleep 1000'",
    );
    let replace = "node replace --yes host2 ssh://host4";
    assert_has(
        &shop.try_run(&format!("skep {replace}")).refused(),
        "is not down",
    );

    shop.destroy(1);
    shop.await_output("skep swarm doctor", "skep node replace host2 ssh://HOST");
    shop.await_output("skep node ls", "Down");
    let declined = shop.try_run("echo n | skep node replace host2 ssh://host4");
    assert_has(&declined.stdout, "host4 replaces the manager host2");
    assert_has(&declined.stdout, "shop_pg is restored on host2 as of");
    assert_has(&declined.stdout, "shop_mirror continues with its replica");
    assert_has(&declined.refused(), "cancelled");
    assert_has(&shop.run("skep node ls"), "Down");

    let refused = shop.run_despite_kills("", replace).refused();
    assert_has(&refused, "lone of lone was not restored: it has no backups");
    assert_eq!(refused.matches("not restored").count(), 1, "{refused}");
    shop.await_output(READ, ALL_DATA);
    let shown = "skep node inspect -f '{{.Spec.Role}} {{.Spec.Availability}} {{.Spec.Labels}}' host2; skep node ls -q | wc -l";
    assert_eq!(shop.run(shown), "manager active map[data:yes]\n3");
    assert_has(
        &shop.run("skep service ps --no-trunc lone"),
        "waiting for the former host2",
    );

    shop.run("skep service move --no-copy lone host2; skep service exec shop_redis redis-cli set key newer");
    shop.run(&format!("skep {replace}"));
    let before = shop.state();
    assert_has(
        &shop.run(&format!("skep {replace}")),
        "nothing is left to do",
    );
    assert_eq!(shop.state(), before);
    assert_has(&shop.run(READ), "newer");
    // The history continues on the new server.
    shop.run("skep volume backup shop_redis; skep volume test-restore shop_redis; skep volume restore --from shop_redis copy");
}

#[test]
fn a_lost_swarm_is_restored_by_one_command() {
    let mut shop = Shop::new(8, 1, "--encrypt");
    deploy(&shop, "host4", 2);
    shop.run(
        "skep swarm update --backup @daily --backup-to $BUCKET/swarm --backup-secret swarm-keys",
    );
    let credentials = "set -a; . ./swarm.env; set +a";
    shop.await_output(
        &format!("{credentials}; skep -H ssh://host1 volume backups $BUCKET/swarm"),
        "_swarm",
    );
    // Volumes get their last backups, also those that the swarm's backup knows nothing of.
    shop.run("skep service exec shop_redis redis-cli set key 66; skep volume backup shop_redis");
    (0..4).for_each(|index| shop.destroy(index));

    let restore = "swarm restore --yes ssh://host5 ssh://host6 ssh://host7 ssh://host8 --repository $BUCKET/swarm";
    shop.run_despite_kills(credentials, restore).ok();
    shop.await_output(READ, &ALL_DATA.replace("33", "66"));
    let nodes = shop.run("skep node ls --format '{{.Hostname}} {{.Status}} {{.Availability}} {{len .ManagerStatus | lt 0}}'");
    assert_eq!(
        nodes,
        "host1 Ready Active true\nhost2 Ready Active true\nhost3 Ready Active true\nhost4 Ready Active false"
    );
    let before = shop.state();
    shop.run(&format!("{credentials}; skep {restore}"));
    assert_eq!(shop.state(), before);
    shop.run(&format!(
        "for volume in {VOLUMES}; do skep volume backup $volume; done"
    ));
    assert!(
        !shop
            .run("skep -H ssh://host8 volume ls -q")
            .contains("-of-lost")
    );
    shop.await_output("skep swarm doctor && echo healthy", "healthy");
}

#[test]
fn a_task_that_has_started_without_its_data_keeps_the_new_data() {
    let mut shop = Shop::new(5, 1, "");
    shop.import(&["app"]);
    let labels =
        "volume-label=skep.backup.to=$BUCKET/volumes,volume-label=skep.backup.secret=backup-keys";
    let read = "skep service exec app cat /d/starts | wc -l";
    shop.run(&format!(
        "skep service create --name app --init --label skep.lost-after=1s --mount src=data,dst=/d,{labels} app sh -c 'date >>/d/starts; sleep 1000'
        skep service move app host3; skep volume backup data; skep service move app host4"
    ));
    shop.destroy(3);
    shop.await_output("skep service ps --no-trunc app", "started without");
    shop.await_output(read, "1");
    let refused = shop
        .try_run("skep node replace -y host4 ssh://host5")
        .refused();
    assert_has(&refused, "skep service move --no-copy app host4");
    assert_eq!(shop.run(read), "1");
    shop.run("skep service move --no-copy app host4");
    // The name means the volume that the service uses, also on the manager with the one that it has left.
    for manager in ["host1", "host2", "host3"] {
        let id = shop.run(&format!("skep -H ssh://{manager} volume backup -q data"));
        let listed =
            shop.run("skep volume backups --volume data --no-trunc --format '{{.ID}} {{.Host}}'");
        assert_has(&listed, &format!("{id} host4"));
    }
    shop.await_output(&format!("[ $({read}) -gt 1 ] && echo restored"), "restored");
}

#[test]
fn a_swarm_is_restored_on_fewer_servers_and_gets_the_others_later() {
    let mut shop = Shop::new(6, 0, "");
    shop.import(&["app"]);
    let labels =
        "volume-label=skep.backup.to=$BUCKET/volumes,volume-label=skep.backup.secret=backup-keys";
    let credentials = "set -a; . ./swarm.env; set +a";
    shop.run(&format!(
        "skep node update --label-add data=yes host3
        skep service create --name app --init --constraint node.labels.data==yes --mount src=data,dst=/d,{labels} app sleep 1000
        skep service exec app sh -c 'echo kept >/d/file'; skep volume backup data
        {credentials}; skep swarm backup --repository $BUCKET/swarm"
    ));
    (0..3).for_each(|index| shop.destroy(index));
    let restore = |servers: &str| {
        shop.try_run(&format!(
            "{credentials}; skep swarm restore -y {servers} --repository $BUCKET/swarm"
        ))
    };
    assert_has(
        &restore("ssh://host4").refused(),
        "app has its data, but does not run",
    );
    restore("ssh://host5 ssh://host4").ok();
    shop.run("skep node replace -y host3 ssh://host6");
    shop.await_output("skep service exec app cat /d/file", "kept");
    let shown =
        "skep node inspect -f '{{.Spec.Role}} {{.Spec.Availability}}' host1 host2 host3 | uniq";
    assert_eq!(shop.run(shown), "manager active");
}
