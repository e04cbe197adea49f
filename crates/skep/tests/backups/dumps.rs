//! Dumps of real databases on one host: their restore, and the tests that have to notice a bad one.

use std::fs;

use skep_testkit::{Host, database, eventually, own_disk};

use super::{Site, status};
use crate::operations::{assert_has, await_text, sh};

const POSTGRES: &str = "-v data:/var/lib/postgresql/data -e POSTGRES_PASSWORD=secret postgres:17";
const PSQL: &str = "skep exec db psql -h 127.0.0.1 -U postgres -qAtc";

/// Starts the container `db` on the volume `data`, which has these labels after `skep.backup.`.
fn start(host: &Host, labels: &[&str], arguments: &str) {
    let image = arguments
        .split(' ')
        .find(|word| ["postgres:17", "mariadb", "redis", "app"].contains(word));
    database::stand_ins::import(host, image.unwrap()).unwrap();
    let labels = Vec::from_iter(
        labels
            .iter()
            .map(|label| format!("--label=skep.backup{label}")),
    );
    let mut create = vec!["volume", "create", "data"];
    create.extend(labels.iter().map(String::as_str));
    host.skep(&create).ok();
    let binds = database::binds().join(" -v ");
    sh(
        host,
        &format!("skep run -d --name db -v {binds} {arguments}"),
    )
    .ok();
}

fn start_postgres(host: &Host, labels: &[&str]) {
    start(host, labels, POSTGRES);
    await_text(host, &format!("{PSQL} 'select 1'"), "1");
}

fn add_rows(host: &Host) {
    let create = "create table rows as select n, md5(n::text) from generate_series(1, 20000) n";
    sh(host, &format!("{PSQL} '{create}'")).ok();
}

/// Backs the volume up, tests that, restores it after `damage`, and waits until `read` prints `expected` again.
fn round_trip(host: &Host, damage: &str, read: &str, expected: &str) {
    let tested = sh(
        host,
        "skep volume backup data; skep volume test-restore data",
    )
    .ok();
    assert_has(&tested, "has passed the restore test");
    sh(
        host,
        &format!("{damage}; skep stop db; skep volume restore data; skep start db"),
    )
    .ok();
    await_text(host, read, expected);
    assert_eq!(
        sh(host, "skep volume ls -q; skep ps -a --format '{{.Names}}'").ok(),
        "data\ndb"
    );
}

fn assert_empty_database_fails(host: &Host) {
    let refused = sh(
        host,
        "skep volume backup -q data; skep volume test-restore data",
    )
    .refused();
    assert_has(&refused, "the database is empty");
    assert_has(
        status(host, "data")["Error"].as_str().unwrap(),
        "the restore test failed",
    );
}

#[test]
fn postgres_is_restored_from_its_dump_and_a_bad_backup_fails_the_test() {
    let site = Site::new(1);
    let host = site.host(0);
    start_postgres(host, &[".dump=postgres"]);
    assert_empty_database_fails(host);
    add_rows(host);
    sh(
        host,
        &format!("{PSQL} 'create role shop' -c 'create database shop owner shop'"),
    )
    .ok();
    let read = format!(
        "{PSQL} \"select count(*) || (select datdba::regrole::text from pg_database where datname = 'shop') from rows\""
    );
    round_trip(
        host,
        &format!("{PSQL} 'drop table rows'"),
        &read,
        "20000shop",
    );
    assert!(status(host, "data")["Error"].is_null());
    assert_has(
        &sh(host, "skep volume backups").ok(),
        "complete, test passed in",
    );

    site.bucket.delete("data/");
    assert_has(
        &sh(host, "skep volume test-restore data").refused(),
        "the restore test failed",
    );
    sh(host, "skep stop db; skep volume restore data").refused();
    await_text(host, &format!("skep start db; {read}"), "20000shop");
}

#[test]
fn a_dump_counts_only_if_it_is_whole() {
    let site = Site::new(1);
    let host = site.host(0);
    start_postgres(
        host,
        &[
            ".dump=pg_dumpall -U postgres | sh /tmp/filter",
            ".load=postgres",
        ],
    );
    add_rows(host);
    let back_up = |filter: &str| {
        sh(
            host,
            &format!(
                "skep exec db sh -c 'echo \"{filter}\" >/tmp/filter'; skep volume backup -q data"
            ),
        )
    };
    assert_has(
        &back_up("cat; echo broken >&2; exit 3").refused(),
        "the dump failed in db: it ended with code 3: broken",
    );
    assert_has(&back_up("head -n 5000").refused(), "the dump is truncated");
    assert_has(&back_up("true").refused(), "the dump is empty");
    assert_eq!(site.bucket.names("snapshots/"), [""; 0]);

    // It has its last line, and lacks half of a row.
    back_up("sed 5000s/.[0-9a-f]*\\$//").ok();
    assert_has(
        &sh(host, "skep volume test-restore data").refused(),
        "loading the dump failed",
    );
    assert!(
        !status(host, "data").to_string().contains("COPY"),
        "it quotes no row"
    );
    sh(host, "skep stop db; skep volume restore data").refused();
    await_text(
        host,
        &format!("skep start db; {PSQL} 'select count(*) from rows'"),
        "20000",
    );
}

#[test]
fn mariadb_is_restored_with_a_health_check_that_still_logs_in() {
    let site = Site::new(1);
    let host = site.host(0);
    start(
        host,
        &[".dump=mariadb"],
        "-v data:/var/lib/mysql -e MARIADB_ROOT_PASSWORD=secret mariadb",
    );
    let sql = "skep exec db mariadb -psecret -NBe";
    await_text(host, &format!("{sql} 'select 1'"), "1");
    assert_empty_database_fails(host);
    sh(
        host,
        &format!(
            "{sql} 'create database shop; use shop; create table t as select * from seq_1_to_5000'"
        ),
    )
    .ok();
    round_trip(
        host,
        &format!("{sql} 'drop database shop'"),
        &format!("{sql} 'select count(*) from shop.t'"),
        "5000",
    );
    sh(
        host,
        "skep exec db mariadb --defaults-file=/var/lib/mysql/.my-healthcheck.cnf -e 'select 1'",
    )
    .ok();
}

#[test]
fn redis_is_restored_with_and_without_an_append_only_file() {
    for append in ["no", "yes"] {
        let site = Site::new(1);
        let host = site.host(0);
        let arguments = format!(
            "-v data:/data -e REDIS_PASSWORD=secret redis --requirepass secret --appendonly {append}"
        );
        start(host, &[".dump=redis"], &arguments);
        let cli = "skep exec -e REDISCLI_AUTH=secret db redis-cli";
        await_text(host, &format!("{cli} ping"), "PONG");
        assert_empty_database_fails(host);
        sh(host, &format!("{cli} set key kept")).ok();
        round_trip(
            host,
            &format!("{cli} flushall"),
            &format!("{cli} get key"),
            "kept",
        );
    }
}

#[test]
fn sqlite_is_restored_with_the_other_files_of_its_volume() {
    let site = Site::new(1);
    let host = site.host(0);
    start(
        host,
        &[".dump=sqlite"],
        "--init -v data:/data app sleep 1000",
    );
    let sql = "skep exec db sqlite3 '/data/a b/app.db'";
    let create = "skep exec db sh -c 'mkdir /data/a\\ b; echo upload >/data/file'";
    sh(
        host,
        &format!("{create}; {sql} 'pragma journal_mode = wal; create table t (n)'"),
    )
    .ok();
    assert_empty_database_fails(host);
    sh(host, &format!("{sql} 'insert into t values (42)'")).ok();
    let read = format!("{sql} 'select * from t'; skep exec db cat /data/file");
    round_trip(
        host,
        "skep exec db sh -c 'rm -r /data/*'",
        &read,
        "42\nupload",
    );
}

#[test]
fn a_scheduled_test_reaches_neither_the_network_nor_a_live_mount() {
    let site = Site::new(1);
    let host = site.host(0);
    let check = ".test=grep -q row /data/loaded && touch /live/touched && ! ip route | grep -q .";
    let labels = [
        "=@every 1m",
        ".dump=echo row",
        ".load=cat >$SKEP_VOLUME/loaded",
        check,
    ];
    start(
        host,
        &labels,
        "--init -v data:/data -v live:/live app sleep 1000",
    );
    let test = skep_testkit::eventually_within(
        std::time::Duration::from_secs(150),
        "a test has run",
        || {
            let test = status(host, "data")["LastTest"].clone();
            test.is_object().then_some(test).ok_or(String::new())
        },
    );
    assert!(test["Error"].is_null(), "{test}");
    assert_eq!(sh(host, "skep exec db find /data /live -type f").ok(), "");
}

#[test]
fn a_test_never_fills_the_disk() {
    let mut site = Site::new(1);
    site.lab.hosts[0].stop();
    let volumes = site.host(0).data_root().join("volumes");
    assert!(own_disk::mount_at(site.host(0), &volumes, 900 << 20).unwrap());
    site.start(0);
    let host = site.host(0);
    let grow =
        ".load=cat; while dd if=/dev/zero bs=1M count=8 >>/data/grows; do usleep 50000; done";
    start(
        host,
        &[".dump=echo row", grow, ".test=false || true"],
        "--init -v data:/data app sleep 1000",
    );
    let refused = sh(
        host,
        "skep volume backup -q data; skep volume test-restore data",
    )
    .refused();
    assert_has(&refused, "the restore test was skipped");
    assert_eq!(sh(host, "skep volume ls -q").ok(), "data");
    // Only half of the reserve is left.
    let space = skep_files::reserve::Space::of(&volumes).unwrap();
    let bytes = space.free_bytes - space.reserve_bytes() / 2;
    let large = fs::File::create(super::content(host, "data").join("large")).unwrap();
    rustix::fs::fallocate(large, rustix::fs::FallocateFlags::empty(), 0, bytes).unwrap();
    let refused = sh(host, "skep volume test-restore data").refused();
    assert!(
        refused.contains("skipped") && !refused.contains("Loading"),
        "{refused}"
    );
    assert_has(status(host, "data")["Error"].as_str().unwrap(), "skipped");
}

#[test]
fn a_daemon_that_is_killed_during_a_load_leaves_no_part_of_the_volume() {
    let mut site = Site::new(1);
    let load = ".load=cat >/data/loaded; touch /data/half; sleep 3; mv /data/half /data/whole";
    start(
        site.host(0),
        &[".dump=echo row", load],
        "--init -v data:/data app sleep 1000",
    );
    let restore = "skep volume restore --from data copy";
    sh(
        site.host(0),
        &format!("skep volume backup data; {restore} >/dev/null 2>&1 &"),
    )
    .ok();
    await_text(
        site.host(0),
        "ls ../host1/data/volumes/restoring-*/_data",
        "half",
    );
    site.lab.hosts[0].kill();
    site.start(0);
    let host = site.host(0);
    eventually("the leftovers are gone", || {
        let left = sh(host, "skep volume ls -q; skep ps -a --format '{{.Names}}'").ok();
        (left == "data\ndb").then_some(()).ok_or(left)
    });
    sh(host, restore).ok();
    assert!(super::content(host, "copy").join("whole").exists());
}
