//! Seeded hosts are migrated and rolled back. Whatever a probe sees differently afterwards was named before.
//!
//! `SKEP_ADOPT_SEEDS=3-8` tries other hosts.

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use crate::adopt::docker_host::DockerHost;

/// A script that adds something to a host, one that looks at it, and the text that excuses a difference.
type Feature = (&'static str, &'static str, Option<&'static str>);

const FEATURES: [Feature; 20] = [
    (
        // dockerd cannot remove a volume's content where `volumes` is a link.
        "rmdir $ROOT/volumes/again/_data; docker volume rm again
         mkdir bound; touch bound/row; docker volume create -o type=none -o o=bind -o device=$PWD/bound again",
        "docker run --rm -v again:/a box ls /a",
        None,
    ),
    (
        "run owner -v /shared; docker exec owner touch /shared/row; run heir --volumes-from owner:ro; docker rm -f owner",
        "docker exec heir sh -c 'ls /shared; ! touch /shared/row'",
        None,
    ),
    (
        "docker rename target renamed",
        "docker exec linked grep -c alias /etc/hosts",
        None,
    ),
    (
        "docker run --name job --restart on-failure:1 box sh -c 'echo ran; exit 1' || true
         timeout 60 sh -c 'until docker inspect -f {{.State.Status}}{{.RestartCount}} job | grep exited1; do sleep 0.1; done'",
        "docker logs job",
        None,
    ),
    ("run named -v data:/d; docker exec named touch /d/row /own", "docker exec named ls /d/row /own; ls $ROOT/volumes/data/_data", None),
    ("run anonymous -v /a --mount dst=/b; docker exec anonymous touch /a/1 /b/2", "docker exec anonymous ls /a /b", None),
    ("run vpn; run sidecar --network container:vpn", "for it in vpn sidecar; do docker exec $it readlink /proc/self/ns/net; done | uniq | wc -l", None),
    (// Today's command line cannot ask dockerd 20.10 for it.
        r#"run mac --mac-address 02:00:00:00:00:07 || curl -f --unix-socket docker.sock http://x/containers/create?name=mac \
           --json '{"Image": "box", "Cmd": ["sleep", "9999"], "StopSignal": "KILL", "MacAddress": "02:00:00:00:00:07"}'
           docker start mac"#, "docker exec mac cat /sys/class/net/eth0/address", None),
    ("docker network rm back; docker network create --subnet 10.71.0.0/24 back; run fixed --network back --ip 10.71.0.9", "docker exec fixed hostname -i; ip route | grep -c 10.71.0.0", None),
    ("docker network create --internal --subnet 10.72.0.0/24 inner; run inside --network inner", "docker network inspect -f {{.Internal}} inner; ip route | grep -c 10.72.0.0", None),
    ("run web -p 8080:80", "docker port web | grep -v ::", None),
    ("run chosen -p 80", "docker port chosen | sed -n '/::/!s/:.*//p'", None),
    ("docker run --name ended box sh -c 'echo last words; exit 3' || true", "docker inspect -f {{.State.ExitCode}} ended", Some("ended gets a new ID, and the status Created")),
    ("run off --restart always; docker stop off", "docker inspect -f {{.State.Running}} off", Some("off is stopped, and will run")),
    ("run frozen; docker pause frozen", "docker inspect -f {{.State.Status}} frozen", Some("frozen is paused, and will run")),
    ("run gone --rm -v /scratch", "docker ps -aq -f name=gone", Some("gone was started with --rm")),
    ("docker run --rm -v seen:/d box touch /d/row; run agent --mount type=bind,src=/$ROOT/volumes,dst=/v", "docker exec agent ls /v/seen/_data", None),
    ("docker run --name talker box echo spoken; run collector -v $ROOT/containers:/c:ro", "docker exec collector sh -c 'cat /c/*/*-json.log' | grep -c spoken; cat $ROOT/containers/*/*-json.log | grep -c spoken", None),
    (
        "build() { docker commit $(docker run -d box sh -c \"echo $1 >/version\" | tee id | xargs docker wait >/dev/null; cat id) app; }
         build 1; docker tag app app:kept; IMAGE=app run app; build 2",
        "docker exec app cat /version; docker run --rm app cat /version", None),
    (
        "echo 'services: {shop: {image: box, command: sleep 9999, stop_signal: KILL, volumes: [/stock]}}' >compose.yml
         $COMPOSE up -d; $COMPOSE exec -T shop touch /own /stock/row",
        "$COMPOSE up -d; $COMPOSE exec -T shop ls /own /stock/row || true", None),
];

/// The release and store of dockerd, the disk of its volumes, and the source of its settings.
fn host(seed: u64, rng: &mut StdRng) -> DockerHost {
    let newest = || skep_testkit::newest_dockerd().expect("cargo xtask install fetches it");
    let (dockerd, mut flags) = match seed % 3 {
        0 => (skep_testkit::dockerd().unwrap(), vec![]),
        1 => (newest(), vec![]),
        _ => (newest(), vec!["--feature=containerd-snapshotter=true"]),
    };
    let settings = [
        "--ip=127.0.0.1",
        "--config-file=private.json",
        "--dns=192.0.2.53",
    ];
    flags.push(settings[rng.random_range(..settings.len())]);
    let disk = match (seed + seed / 3) % 3 {
        0 => "",
        1 => "mount -t tmpfs disk disk; ln -s $PWD/disk docker/volumes",
        // Shared, as under systemd.
        _ => {
            "mkdir docker/volumes; mount --rbind --make-shared $PWD $PWD; mount --bind disk $PWD/docker/volumes"
        }
    };
    println!("seed {seed}: {flags:?} {disk}");
    DockerHost::prepared(&dockerd, &flags, |host| {
        host.script(&format!("mkdir disk docker; {disk}"));
        std::fs::write(
            host.at("private.json"),
            r#"{"ip": "127.0.0.1", "dns": ["192.0.2.54"]}"#,
        )
        .unwrap();
        None
    })
}

/// Runs the probes before and after `change`, which returns what was announced.
fn compare(host: &DockerHost, features: &[Feature], change: impl FnOnce() -> String) {
    let settings = "docker info -f {{.ID}}; docker run --rm box grep nameserver.192.0.2.5 /etc/resolv.conf || true";
    let probes = [features, &[("", settings, None)]].concat();
    let before: Vec<String> = probes.iter().map(|it| host.script(it.1)).collect();
    let announced = change();
    for ((_, probe, excuse), before) in probes.into_iter().zip(before) {
        if !excuse.is_some_and(|it| announced.contains(it)) {
            assert_eq!(host.script(probe), before, "{probe}\n{announced}");
        }
    }
}

fn migrate_and_roll_back(seed: u64) {
    let rng = &mut StdRng::seed_from_u64(seed);
    let host = host(seed, rng);
    host.script("docker network create --subnet 10.70.0.0/24 back; docker volume create removed");
    host.script("docker volume create again; run target; run linked --link target:alias");
    let (early, late): (Vec<_>, Vec<_>) = FEATURES.into_iter().partition(|_| rng.random());
    early.iter().for_each(|it| drop(host.script(it.0)));
    compare(&host, &early, || {
        let announced = host.adopt(&["--dry-run", "--accept-loss=gone"]);
        host.adopt(&["--accept-loss=gone"]);
        announced
    });
    late.iter().for_each(|it| drop(host.script(it.0)));
    host.docker("volume rm removed");
    compare(&host, &FEATURES, || {
        let said = host.adopt(&["--undo"]);
        said.split("Stopping skep").next().unwrap().to_owned()
    });
    assert!(!host.docker("volume ls").contains("removed"));
    // Nothing is left in skep that would block a second migration.
    host.adopt(&["--dry-run", "--accept-loss=gone"]);
}

/// Those of `SKEP_ADOPT_SEEDS`, or else these.
pub fn seeds(default: &str) -> std::ops::RangeInclusive<u64> {
    let seeds = std::env::var("SKEP_ADOPT_SEEDS").unwrap_or_else(|_| default.to_owned());
    let (first, last) = seeds.split_once('-').unwrap();
    first.parse().unwrap()..=last.parse().unwrap()
}

/// Each of three consecutive seeds has another dockerd.
fn try_seeds(dockerd: u64) {
    seeds("0-2")
        .filter(|seed| seed % 3 == dockerd)
        .for_each(migrate_and_roll_back);
}

#[test]
fn hosts_of_dockerd_20_have_no_unnamed_difference() {
    try_seeds(0);
}

#[test]
fn hosts_with_the_classic_store_have_no_unnamed_difference() {
    try_seeds(1);
}

#[test]
fn hosts_with_containerds_store_have_no_unnamed_difference() {
    try_seeds(2);
}
