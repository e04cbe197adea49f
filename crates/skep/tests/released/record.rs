//! Records the archive of [`crate::released::features`] with a released program. Needs `gcc`.

use std::fs;
use std::io::{BufRead as _, BufReader};
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::process::{Command, Stdio};

use serde_json::{Value, json};
use skep_testkit::csi::{DRIVER, Storage};
use skep_testkit::{ChildGuard, Cluster, Host, Lab, eventually};

use crate::released::features::{
    ANSWERS, DOMAIN, PASSWORD, await_primary, certificate, docker, flags, metrics, replace_path,
    start,
};
use crate::released::kinds::{await_kinds, stored_kinds};
use crate::released::store::get;
use crate::released::{RECORDED_AT, RELEASES, tar};

/// Its registry refuses connections, so the name resolves to the local image at once.
pub const IMAGE: &str = "127.0.0.1:1/say:1";
/// The kinds of records that the archive of [`crate::released::store`] lacks. The replicated volume has `skep.copies`.
const KINDS: [&str; 4] = [
    "skep.acme-account",
    "skep.acme-budget",
    "skep.backup-run",
    "skep.registry-tag",
];

fn run(command: &mut Command) {
    let output = command.output().unwrap();
    assert!(output.status.success(), "{command:?}: {output:?}");
}

pub fn record(program: &Path, archive: &str) {
    // Not the standard cluster: a replicated volume needs two hosts, and each one makes the archive larger.
    let mut cluster = Cluster::managers(1).workers(1).start(program).unwrap();
    let dir = cluster.dir().to_owned();
    fs::write(
        dir.join("backup.env"),
        format!("RESTIC_PASSWORD={PASSWORD}\n"),
    )
    .unwrap();
    fs::set_permissions(dir.join("backup.env"), fs::Permissions::from_mode(0o600)).unwrap();
    certify_for_a_century(&mut cluster, &flags(&dir));
    let manager = &cluster.hosts[0];
    images_and_plugin(&cluster);
    add_user(manager, program);
    keep(&cluster, "pushed", &push(manager));
    keep(&cluster, "backup", &replicated_volume(&cluster));
    let secret = ["secret", "create", "storage", "-"];
    manager.docker_with_input(&secret, b"let me in").ok();
    let storage = Storage::new(&dir.join("storage")).unwrap();
    storage
        .listen("host1", &manager.exec_root().join("csi/folders.sock"))
        .unwrap();
    docker(
        manager,
        &format!("volume create -d {DRIVER} --type mount --secret password=storage block"),
    );
    eventually("the driver has made the volume", || {
        let shown = docker(manager, "volume inspect block");
        shown.contains("VolumeID").then_some(()).ok_or(shown)
    });
    keep(&cluster, "certificate", &order_certificate(&cluster));
    for (path, name) in ANSWERS {
        keep(
            &cluster,
            &format!("{name}.json"),
            &manager.api("GET", path, None).unwrap().text(),
        );
    }
    for host in &cluster.hosts {
        keep(
            &cluster,
            &format!("metrics-{}", host.name),
            &metrics(host).join("\n"),
        );
    }
    await_kinds(manager, &KINDS, true);
    pack(&mut cluster, archive, &["backups", "backup.env"]);
}

/// Stops all hosts, and archives the data of those that have any, the answers, the list of stored kinds and the `further` paths.
pub fn pack(cluster: &mut Lab, archive: &str, further: &[&str]) {
    let dir = cluster.dir().to_owned();
    let kinds = Vec::from_iter(stored_kinds(&cluster.hosts[0]));
    fs::write(dir.join("answers/kinds"), kinds.join("\n")).unwrap();
    // The manager stops first, so that work in progress is not recorded as failed.
    cluster.hosts.iter_mut().for_each(Host::stop);
    cluster.hosts.iter_mut().for_each(Host::lose_power);
    replace_path(&dir, dir.to_str().unwrap(), RECORDED_AT);
    // The name server of the machine that this ran on is nobody's concern.
    let forget = "find host*/data/containers -maxdepth 2 -name resolv.conf \
        -exec sed -i 's/^nameserver .*/nameserver 192.0.2.53/' {} +";
    run(Command::new("sh").args(["-c", forget]).current_dir(&dir));
    let hosts = cluster
        .hosts
        .iter()
        .filter(|host| host.data_root().exists());
    let roots = Vec::from_iter(hosts.map(|host| format!("{}/data", host.name)));
    let mut args = vec!["--sparse", "-czf", archive, "answers"];
    args.extend(roots.iter().map(String::as_str));
    args.extend(further);
    tar(&args, &dir);
}

/// Stores the manager's answers for these paths in `answers/all.json`.
pub fn keep_answers<'a>(lab: &Lab, paths: impl IntoIterator<Item = &'a str>) {
    let answers = paths
        .into_iter()
        .map(|path| (path, get(&lab.hosts[0], path)));
    keep(lab, "all.json", &Value::from_iter(answers).to_string());
}

pub fn keep(lab: &Lab, name: &str, text: &str) {
    let answers = lab.dir().join("answers");
    fs::create_dir_all(&answers).unwrap();
    fs::write(answers.join(name), text).unwrap();
}

pub fn add_user(manager: &Host, program: &Path) {
    let dir = &manager.dir;
    let add = [
        "dashboard",
        "user",
        "add",
        "ann",
        "--role=operator",
        "--password-stdin",
    ];
    let mut add_user = manager.inside(program.to_str().unwrap());
    fs::write(dir.join("password"), PASSWORD).unwrap();
    add_user.stdin(fs::File::open(dir.join("password")).unwrap());
    run(add_user.env("DOCKER_HOST", manager.docker_host()).args(add));
}

pub fn certify(dir: &Path, args: &[&str]) {
    run(Command::new(format!("{RELEASES}/certify"))
        .args(args)
        .current_dir(dir));
}

/// Restarts the daemons with node certificates that are valid on any day that the test runs.
pub fn certify_for_a_century(cluster: &mut Lab, flags: &[String]) {
    let dir = cluster.dir().to_owned();
    certify(&dir, &["root"]);
    let files = format!(
        "--ca-cert {0}/ca/root.crt --ca-key {0}/ca/root.key",
        dir.display()
    );
    docker(
        &cluster.hosts[0],
        &format!("swarm ca --rotate --quiet {files}"),
    );
    let root = fs::read(dir.join("ca/root.crt")).unwrap();
    for host in &cluster.hosts {
        let file = host
            .data_root()
            .join("swarm/certificates/swarm-root-ca.crt");
        eventually("the node has the root", || {
            (fs::read(&file).unwrap() == root)
                .then_some(())
                .ok_or("another".to_owned())
        });
    }
    cluster.hosts.iter_mut().rev().for_each(Host::stop);
    for host in &mut cluster.hosts {
        certify(&dir, &["node", host.data_root().to_str().unwrap()]);
        start(host, flags);
    }
}

/// Imports `say` on all hosts, also as [`IMAGE`].
pub fn images(cluster: &Lab) {
    let plugin = cluster.dir().join("plugin");
    fs::create_dir_all(plugin.join("rootfs")).unwrap();
    let mut gcc = Command::new("gcc");
    gcc.args("-Os -static -nostdlib -ffreestanding -fno-stack-protector -Wl,-n -s -o".split(' '));
    run(gcc
        .arg(plugin.join("rootfs/say"))
        .arg(format!("{RELEASES}/say.c")));
    tar(&["-cf", "../say.tar", "say"], &plugin.join("rootfs"));
    let image = fs::read(plugin.join("say.tar")).unwrap();
    for host in &cluster.hosts {
        let import = ["import", "-c", "ENTRYPOINT [\"/say\"]", "-", "say"];
        host.docker_with_input(&import, &image).ok();
        docker(host, &format!("tag say {IMAGE}"));
    }
}

fn images_and_plugin(cluster: &Cluster) {
    images(cluster);
    let plugin = cluster.dir().join("plugin");
    let config = json!({
        "description": "never enabled",
        "entrypoint": ["/say"],
        "env": [{"name": "LEVEL", "settable": ["value"], "value": "low"}],
        "interface": {"types": ["docker.volumedriver/1.0"], "socket": "say.sock"},
    });
    fs::write(plugin.join("config.json"), config.to_string()).unwrap();
    docker(
        &cluster.hosts[0],
        &format!("plugin create say:1 {}", plugin.display()),
    );
    docker(&cluster.hosts[0], "plugin set say:1 LEVEL=high");
}

/// Pushes an image to the manager's registry. Returns its digest.
pub fn push(manager: &Host) -> String {
    let registry = format!("{}:5000", manager.address);
    eventually("the registry answers", || {
        let login = ["login", "-u", "ann", "--password-stdin", &registry];
        let login = manager.docker_with_input(&login, PASSWORD.as_bytes());
        (login.code == 0).then_some(()).ok_or(login.stderr)
    });
    docker(manager, &format!("tag say {registry}/say:pushed"));
    let pushed = docker(manager, &format!("push {registry}/say:pushed"));
    let mut words = pushed.split_whitespace();
    words
        .rfind(|it| it.starts_with("sha256:"))
        .unwrap()
        .to_owned()
}

/// Makes a replicated volume with a file and a backup. Returns the backup's id.
fn replicated_volume(cluster: &Cluster) -> String {
    let manager = &cluster.hosts[0];
    let labels = "--label skep.backup=@yearly --label skep.backup.keep=7";
    docker(
        manager,
        &format!("volume create -d skep -o copies=2 -o size=32m {labels} notes"),
    );
    docker(
        manager,
        &format!("service create -q --name db --mount source=notes,target=/n {IMAGE} /n/file"),
    );
    let primary = await_primary(cluster);
    let file = cluster.dir().join("file");
    fs::write(&file, "written before\n").unwrap();
    let task = docker(primary, "ps -q --filter name=db");
    docker(primary, &format!("cp {} {task}:/n/file", file.display()));
    let printed = primary.skep(&["volume", "backup", "notes"]).ok();
    printed.lines().last().unwrap().to_owned()
}

/// Has the tests' authority issue a certificate for 25,000 days, and returns it.
fn order_certificate(cluster: &Cluster) -> String {
    let (manager, folder) = (&cluster.hosts[0], cluster.dir().join("authority"));
    let tests = Path::new(env!("CARGO_MANIFEST_DIR"));
    let script = fs::read_to_string(tests.join("tests/proxy/acme_server.py")).unwrap();
    let script = script.replace("cert_validity_days: 30", "cert_validity_days: 25000");
    fs::create_dir(&folder).unwrap();
    let address = manager.address.to_string();
    let mut python = manager.inside(skep_testkit::tool("clients/bin/python").to_str().unwrap());
    python
        .args(["-c", &script])
        .arg(&folder)
        .args([&address, &address]);
    let mut authority = ChildGuard(python.stdout(Stdio::piped()).spawn().unwrap());
    let mut lines = BufReader::new(authority.0.stdout.take().unwrap()).lines();
    assert!(lines.any(|line| line.unwrap() == "ready"));
    let key = [
        "secret",
        "create",
        "--label",
        "skep.acme.key-id=kid-1",
        "key",
        "-",
    ];
    manager
        .docker_with_input(&key, b"YSBrZXkgdGhhdCB0aGUgYXV0aG9yaXR5IGtub3dzIHVzIGJ5")
        .ok();
    let server = format!("--acme-server=http://{address}:14000/directory");
    manager
        .skep(&["swarm", "update", "--acme-email=me@example.com", &server])
        .ok();
    docker(
        manager,
        &format!("service create -q --name web --label skep.http={DOMAIN}:80 {IMAGE}"),
    );
    eventually("the certificate is served", || {
        let shown = certificate(manager);
        shown
            .contains("Test Authority")
            .then(|| shown.clone())
            .ok_or(shown)
    })
}
