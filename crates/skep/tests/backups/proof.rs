//! A backup or a restore counts as done only on proof, and one that is half done says so.

use std::fs;

use skep_testkit::{Host, own_disk};

use super::shop::Shop;
use super::{Site, back_up, busybox, content, read};
use crate::operations::{assert_has, sh};

/// The image is `busybox:$VERSION`. The volume `b` has a dump, whose load fails while the file `flags/broken` exists.
const STACK: &str = "services:
  app:
    image: busybox:$VERSION
    init: true
    command: [sleep, '1000']
    volumes: ['a:/a', 'b:/b', '$FLAGS:/flags:ro']
    deploy: {update_config: {monitor: 1s}}
volumes:
  a: {labels: {skep.backup.before-deploy: 'true'}}
  b:
    labels:
      skep.backup.before-deploy: 'true'
      skep.backup.dump: cat /b/file
      skep.backup.load: '[ ! -e /flags/broken ] && cat >/b/file'
";

fn deploy(version: u8, more: &str) -> String {
    format!(
        "VERSION={version} FLAGS=$PWD/flags skep stack deploy --detach=false -c stack.yml {more} shop"
    )
}

/// A swarm of one node, because faults of managers are simulated. Release 2 has replaced `old` with `new` in both volumes.
fn upgrade(host: &Host) {
    busybox(host);
    let write = |text: &str| {
        format!("skep service exec shop_app sh -c 'echo {text} | tee /a/file >/b/file'")
    };
    let script = format!(
        "skep swarm init --advertise-addr {}; mkdir flags; cat >stack.yml <<'END'\n{STACK}END
        skep tag busybox busybox:1; echo 'FROM busybox:1\nENV V=2' | skep build -q -t busybox:2 -
        {}; {}; {}; {}",
        host.address,
        deploy(1, ""),
        write("old"),
        deploy(2, ""),
        write("new")
    );
    sh(host, &script).ok();
}

fn files(host: &Host) -> String {
    let volumes = sh(host, "skep volume ls -q").ok();
    let file_of = |volume| fs::read_to_string(content(host, volume).join("file")).unwrap();
    String::from_iter(volumes.lines().map(file_of)).replace('\n', " ")
}

#[test]
fn a_failed_rollback_of_data_never_starts_the_new_release_on_old_data() {
    let mut site = Site::new(1);
    site.lab.hosts[0].stop();
    let volumes = site.host(0).data_root().join("volumes");
    assert!(own_disk::mount_at(site.host(0), &volumes, 100 << 20).unwrap());
    site.start(0);
    let host = site.host(0);
    upgrade(host);
    let rollback = "skep stack rollback --data shop";
    let tasks = "skep ps -q";

    let large = content(host, "shop_b").join("large");
    fs::write(&large, vec![1; 60 << 20]).unwrap();
    let before = sh(host, tasks).ok();
    assert_has(
        &sh(host, rollback).refused(),
        "the restore of volume shop_b failed",
    );
    assert_eq!(sh(host, tasks).ok(), before);
    assert_eq!(files(host), "new new ");
    fs::remove_file(large).unwrap();

    let refused = sh(host, &format!("touch flags/broken; {rollback}")).refused();
    let last = refused.lines().last().unwrap();
    assert_has(
        last,
        "shop_a was restored, and its newer data is in shop_a-of-host1",
    );
    assert_has(last, "shop_b has not changed");
    assert_eq!(sh(host, tasks).ok(), "");
    assert_has(&sh(host, "skep swarm doctor").stdout, rollback);

    sh(host, &format!("rm flags/broken; {rollback}")).ok();
    assert_eq!(files(host), "old new old new ");
    assert_has(&sh(host, "skep service ls").ok(), "busybox:1");
}

#[test]
fn a_stack_that_asks_for_backups_is_never_updated_without_a_release() {
    let site = Site::new(1);
    let host = site.host(0);
    upgrade(host);
    // Their specs are too large for a release.
    let large = "{ echo services:; for n in $(seq 12); do echo \"  s$n: {image: busybox, environment: {A: $(printf %0100000d 1)x}}\"; done; } >large.yml";
    let refused = sh(host, &format!("{large}; {}", deploy(1, "-c large.yml"))).refused();
    assert_has(
        &refused,
        "volume shop_a has the label skep.backup.before-deploy",
    );
    assert_eq!(sh(host, "skep service ls -q | wc -l").ok(), "1");
}

#[test]
fn a_dump_that_lands_outside_its_volume_is_not_restored() {
    let site = Site::new(1);
    let host = site.host(0);
    busybox(host);
    let script = "skep volume create --label 'skep.backup.dump=echo row' --label 'skep.backup.load=cat >/data/inner/rows' data
        skep run -d --init --name db -v data:/data -v /data/inner busybox sleep 1000
        skep exec db sh -c 'echo kept >/data/file'; skep volume backup data; skep stop db";
    sh(host, script).ok();
    assert_has(
        &sh(host, "skep volume restore data").refused(),
        "the mount /data/inner",
    );
    assert_eq!(read(host, "file"), "kept\n");
}

#[test]
fn a_recovery_fills_an_empty_volume_and_overwrites_no_other() {
    let site = Site::new(1);
    let host = site.host(0);
    sh(host, "skep volume create data").ok();
    let id = back_up(host, "data", "saved");
    let recover = || {
        let path = format!("/volumes/data/restore?moment={id}&ifMissing=1&recovery=1");
        host.api("POST", &path, None).unwrap().status
    };
    sh(host, "skep volume rm data; skep volume create data").ok();
    let file = content(host, "data").join("file");
    fs::write(&file, "other").unwrap();
    assert_eq!(recover(), 409);
    fs::remove_file(&file).unwrap();
    assert_eq!(recover(), 200);
    assert_eq!(read(host, "file"), "saved");
    fs::write(&file, "newer").unwrap();
    assert_eq!(recover(), 200);
    assert_eq!(read(host, "file"), "newer");
}

#[test]
fn a_repeated_recovery_does_not_take_a_volume_that_a_task_has_created_for_the_data() {
    let mut shop = Shop::new(4, 0, "");
    shop.import(&["app"]);
    let labels =
        "volume-label=skep.backup.to=$BUCKET/volumes,volume-label=skep.backup.secret=backup-keys";
    let id = shop.run(&format!(
        "skep service create -q --name app --init --mode global --constraint node.hostname==host2 \
            --mount src=data,dst=/d,{labels} app sleep 1000 >/dev/null
        skep service exec app sh -c 'echo kept >/d/file'; skep volume backup -q data"
    ));
    shop.destroy(1);
    shop.await_output("skep node ls", "Down");
    let replace = "skep node replace -y host2 ssh://host4";
    shop.run("echo RESTIC_PASSWORD=wrong | skep secret update backup-keys -");
    let refusal = shop.try_run(replace).refused();
    assert_has(&refusal, "data of app was not restored");
    let availability = shop.run("skep node inspect -f '{{.Spec.Availability}}' host2");
    assert_eq!(availability, "pause");
    let activate = "skep node update --availability active host2";
    assert_has(&refusal, activate);
    shop.run(activate);
    shop.await_output(
        "skep service exec app sh -c 'echo other | tee /d/file'",
        "other",
    );
    shop.run("skep secret update backup-keys backup.env; skep -H ssh://host4 volume backup data");

    let restore = format!("volume restore --force --at {id:.8} data");
    assert_has(&shop.try_run(replace).refused(), &restore);
    shop.run(&format!("skep -H ssh://host4 {restore}; {replace}"));
    assert_eq!(shop.run("skep service exec app cat /d/file"), "kept");
}
