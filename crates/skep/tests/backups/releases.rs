//! Backups and the life of a stack: releases that wait for one, rollbacks with data, moves, and the manual's recipes.

use super::shop::{BACKED_UP, Shop, recipe};
use crate::operations::assert_has;

const COUNT: &str = "skep service exec shop_db psql -U postgres -Atc 'select count(*) from rows'";
const ADD_ROW: &str = "skep service exec shop_db psql -U postgres -c 'insert into rows values (1)'";
const DEPLOY: &str = "skep stack deploy --detach=false -c stack.yml";

/// PostgreSQL on the worker, with one row, and its clients. The variables of the stack file change both.
fn shop() -> Shop {
    let shop = Shop::new(4, 1, "");
    shop.import(&["postgres:17", "postgres:18", "app"]);
    let binds = skep_testkit::database::binds().join(", ");
    let labels = BACKED_UP.replace("$BUCKET", "${TO:-$BUCKET}");
    shop.write(
        "stack.yml",
        &format!(
            "services:
  db:
    image: postgres:${{MAJOR:-17}}
    environment: ['POSTGRES_PASSWORD=${{PASSWORD:-secret://password}}']
    healthcheck: {{test: pg_isready -h 127.0.0.1, interval: 500ms, start_period: 1m}}
    volumes: ['data:/var/lib/postgresql/data', {binds}]
    deploy: {{placement: {{constraints: [node.hostname != host1]}}, update_config: {{monitor: 1s}}}}
  web:
    image: app
    init: true
    command: [sleep, '1000']
    environment: [PGHOST=db, PGUSER=postgres, 'PGPASSWORD=${{PASSWORD:-secret://password}}', 'VERSION=${{VERSION:-1}}']
    depends_on: {{db: {{condition: service_healthy}}}}
    volumes: [{binds}]
    deploy:
      labels: {{skep.pre-deploy: 'psql -c \"${{MIGRATION:-create table if not exists rows (n int)}}\"'}}
      update_config: {{monitor: 1s}}
volumes:
  data: {{labels: {{{labels}, skep.backup.keep: '1', skep.backup.dump: postgres, skep.backup.before-deploy: 'true'}}}}
"
        ),
    );
    shop.run(&format!(
        "{DEPLOY} shop; skep service move shop_db host4; {ADD_ROW}"
    ));
    shop
}

#[test]
fn a_release_is_undone_with_its_data_and_only_on_request() {
    let shop = shop();
    assert_has(
        &shop.try_run("skep stack rollback --data shop").refused(),
        "have made no backup",
    );
    let deployed = shop.run(&format!(
        "VERSION=2 MIGRATION='insert into rows values (2)' {DEPLOY} shop 2>&1"
    ));
    assert!(
        deployed.find("Backed up volume shop_data").unwrap() < deployed.find("hook").unwrap(),
        "{deployed}"
    );
    assert_eq!(shop.run(&format!("{ADD_ROW} >/dev/null; {COUNT}")), "3");

    let undone = shop.run("skep volume backup shop_data; skep stack rollback --data shop 2>&1");
    assert_has(&undone, "Volume shop_data returns to its state of");
    assert_has(&undone, "set aside as the volume shop_data-of-host4");
    assert_eq!(shop.run(COUNT), "1");
    assert_has(&shop.run("skep service inspect shop_web"), "VERSION=1");

    let repeated = shop.try_run("skep stack rollback --data shop").refused();
    assert_has(&repeated, "was rolled back already");
    // The last backup is not that of the undone data.
    shop.run(
        "skep service scale shop_db=0; skep volume restore shop_data; skep service scale shop_db=1",
    );
    assert_eq!(shop.run(COUNT), "1");

    // A failed release is rolled back without its data, and without a backup of its own.
    let migration = "MIGRATION='insert into rows values (2); commit; select broken'";
    shop.try_run(&format!("VERSION=3 {migration} {DEPLOY} --atomic shop"))
        .refused();
    assert_eq!(shop.run(COUNT), "2");
    assert_eq!(
        shop.run("skep volume backups -q --volume shop_data | wc -l"),
        "4"
    );
    shop.run("skep stack rollback --data shop");
    assert_eq!(shop.run(COUNT), "1");

    // The new image cannot read the files, so the earlier one has to load the dump.
    shop.try_run(&format!("MAJOR=18 {DEPLOY} --wait-timeout 15s shop"))
        .refused();
    shop.run("skep stack rollback --data shop");
    assert_eq!(shop.run(COUNT), "1");

    shop.run("echo RESTIC_PASSWORD=wrong | skep secret update backup-keys -");
    let before = shop.state();
    assert_has(
        &shop
            .try_run(&format!(
                "VERSION=4 MIGRATION='drop table rows' {DEPLOY} shop"
            ))
            .refused(),
        "the backup of volume shop_data failed",
    );
    assert_eq!(shop.state(), before);
    // Nothing is stopped for a backup that cannot be read.
    let refused = shop.try_run("skep stack rollback --data shop 1").refused();
    assert_has(&refused, "the restore of volume shop_data failed");
    assert_eq!(shop.state(), before);
    shop.run("skep stack rollback shop 1");
}

#[test]
fn the_recipes_copy_production_to_staging_and_upgrade_postgres() {
    let shop = shop();
    shop.run(&format!(
        "TO=/nowhere PASSWORD=staging {DEPLOY} staging; skep volume backup shop_data"
    ));
    let copy = recipe("Copy production to staging");
    shop.run("skep service scale staging_db=0");
    shop.run_despite_kills("", "volume restore --from shop_data staging_data")
        .ok();
    shop.run(&copy.concat());
    assert_eq!(
        shop.run("skep service exec staging_web psql -Atc 'select count(*) from rows'"),
        "1"
    );
    shop.run("skep volume restore --from shop_data copy");
    assert_eq!(
        shop.run("skep volume inspect -f '{{len .Labels}}' copy"),
        "0"
    );

    shop.run(ADD_ROW);
    shop.run(&recipe("Upgrade PostgreSQL to a new major version").concat());
    assert_eq!(
        shop.run(&format!(
            "{COUNT}; skep service exec shop_db cat /var/lib/postgresql/data/major"
        )),
        "2\n18"
    );
}

#[test]
fn a_volume_keeps_its_history_over_moves_and_a_move_waits_for_its_hooks() {
    let shop = Shop::new(3, 0, "");
    shop.import(&["app"]);
    let hooks = "skep.backup.before: 'touch /d/locked; sleep 4', skep.backup.after: 'rm /d/locked'";
    let service = "{image: app, init: true, command: [sleep, '1000'], volumes: ['data:/d']}";
    shop.write("stack.yml", &format!("services: {{app: {service}}}\nvolumes: {{data: {{labels: {{{BACKED_UP}, {hooks}}}}}}}\n"));
    let write = |text: &str| format!("skep service exec shop_app sh -c 'echo {text} >/d/file'");
    let restore =
        "skep service scale shop_app=0 >/dev/null; skep volume restore -q shop_data >/dev/null
        skep service scale shop_app=1 >/dev/null; skep service exec shop_app cat /d/file";
    shop.run(&format!(
        "{DEPLOY} shop; skep service move shop_app host2; {}",
        write("first")
    ));
    shop.run(
        "skep volume backup shop_data & until skep service exec shop_app ls /d/locked; do sleep 0.1; done
        skep service move shop_app host3; wait $!; skep service exec shop_app sh -c '[ ! -e /d/locked ]'",
    );
    assert_eq!(shop.run(&format!("{}; {restore}", write("lost"))), "first");
    shop.run(&format!(
        "{}; skep volume backup shop_data; skep service move shop_app host2",
        write("second")
    ));
    assert_eq!(shop.run(&format!("{}; {restore}", write("lost"))), "second");
}
