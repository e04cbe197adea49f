//! A host whose Docker shares its data root with the user's files, and whose containers mount paths in it.

use std::fs;

use crate::adopt::docker_host::DockerHost;

const RUN: &str = "run -d --stop-signal KILL --name";

/// Starts a container that mounts a path of Docker's data root at `/d`.
fn mount(host: &DockerHost, name: &str, path: &str) {
    let source = host.at("docker").join(path);
    host.docker(&format!(
        "{RUN} {name} -v {}:/d box sleep 9999",
        source.display()
    ));
}

fn write(host: &DockerHost, file: &str) {
    let path = host.at("docker").join(file);
    fs::create_dir_all(path.parent().unwrap()).unwrap();
    fs::write(path, file).unwrap();
}

#[test]
fn finish_removes_only_what_dockerd_made_and_old_volume_paths_lead_to_the_data() {
    let dockerd = skep_testkit::newest_dockerd().expect("cargo xtask install fetches it");
    let host = DockerHost::start(&dockerd, &["--feature", "containerd-snapshotter=true"]);
    host.docker("volume create vol");
    let kept = [
        "photos/a.jpg",
        "appdata/db/table",
        "containers/shop/compose.yml",
        "containers/notes.txt",
        "tmp/docker-export-mine/table",
        "volumes/archive/_data/table",
        "volumes/vol/_data/table",
    ];
    let (later, before): (Vec<_>, Vec<_>) = kept.into_iter().partition(|it| it.contains("archive"));
    before.iter().for_each(|file| write(&host, file));
    mount(&host, "db", "appdata/db");
    mount(&host, "backup", "volumes/vol/_data");
    mount(&host, "agent", "volumes");
    let said = host.adopt(&["--dry-run"]);
    for (name, is_named) in [("backup", true), ("agent", true), ("db", false)] {
        let line = format!("The container {name} mounts");
        assert_eq!(said.contains(&line), is_named, "{said}");
    }
    host.docker("rm -f agent");
    host.adopt(&[]);
    host.skep("exec backup ls /d/table").ok();
    later.iter().for_each(|file| write(&host, file));

    // Its name is like one of dockerd's: only the volume protects it.
    let device = host.at("docker/tmp/docker-export-mine");
    let options = format!("-o type=none -o o=bind -o device={}", device.display());
    host.skep(&format!("volume create {options} bound")).ok();
    let said = host.adopt(&["--finish", "--force"]);
    for file in kept {
        let text = fs::read_to_string(host.at("docker").join(file));
        assert_eq!(text.ok().as_deref(), Some(file), "{said}");
    }
    let left = ["appdata", "containers", "photos", "tmp", "volumes"];
    assert_eq!(host.entries("docker"), left, "{said}");
    let mut files = host.entries("docker/containers");
    files.retain(|it| !host.at("docker/containers").join(it).is_symlink());
    assert_eq!(files, ["notes.txt", "shop"]);
    for line in [
        "docker/network\n",
        "docker/photos (not known to be dockerd's)",
        "docker/appdata (container db mounts",
        "docker/volumes/archive (a volume that was not migrated)",
    ] {
        assert!(said.contains(line), "{line}: {said}");
    }
    host.skep("restart backup db").ok();
    host.skep("exec backup ls /d/table").ok();
    host.skep("exec db ls /d/table").ok();

    let archive = "tar -cf - -C docker volumes | tar -xOf - volumes/_skep/volumes/vol/_data/table";
    assert_eq!(host.script(archive).trim(), "volumes/vol/_data/table");
    host.script("! rm -r docker 2>/dev/null");
    assert!(
        host.host()
            .data_root()
            .join("volumes/vol/_data/table")
            .exists()
    );
}

#[test]
fn an_undo_that_fails_leaves_an_engine_running_and_can_be_repeated() {
    let host = DockerHost::start(&skep_testkit::dockerd().unwrap(), &[]);
    host.docker("volume create removed");
    host.docker(&format!("{RUN} db -v vol:/d box sleep 9999"));
    host.adopt(&[]);
    host.skep("volume rm removed").ok();
    host.skep("run --rm -v vol:/d -v new:/n box touch /d/table /n/table")
        .ok();

    // Before the stop: Docker seems to have a volume that is new.
    fs::remove_file(host.at("docker/volumes/new")).unwrap();
    write(&host, "volumes/new/_data/stray");
    let said = host.refusal(&["--undo"]);
    assert!(said.contains("volumes/new/_data is in the way"), "{said}");
    assert!(!said.contains("Stopping"), "{said}");
    fs::remove_file(host.at("docker/volumes/new/_data/stray")).unwrap();

    // After the stop: a container writes there when it ends.
    let script = "trap 'touch /d/stray; exit' TERM; touch /ready; sleep 9999 & wait";
    let bind = format!("{}:/d", host.at("docker/volumes/new/_data").display());
    let run = [
        "run", "-d", "--name", "late", "-v", &bind, "box", "sh", "-c", script,
    ];
    host.host().docker(&run).ok();
    skep_testkit::eventually("the trap is set", || {
        match host.skep("exec late ls /ready") {
            listed if listed.stdout.contains("ready") => Ok(()),
            listed => Err(listed.stderr),
        }
    });
    let said = host.refusal(&["--undo"]);
    assert!(said.contains("skep still has everything"), "{said}");
    host.skep("exec db ls /d/table").ok();
    host.skep("rm -f late").ok();
    fs::remove_file(host.at("docker/volumes/new/_data/stray")).unwrap();

    // After the last step: dockerd cannot be started.
    fs::create_dir(host.at("data/dockerd.log")).unwrap();
    let said = host.refusal(&["--undo"]);
    assert!(said.contains("Docker has its data"), "{said}");
    fs::remove_dir(host.at("data/dockerd.log")).unwrap();
    host.adopt(&["--undo"]);
    host.docker("exec db ls /d/table");
    host.docker("run --rm -v new:/n box ls /n/table");
    assert_eq!(host.docker("volume ls -q"), "new\nvol\n");

    // Nothing is migrated into a directory that Docker's packages delete.
    fs::create_dir(host.at("lib")).unwrap();
    std::os::unix::fs::symlink(&host.host().dir, host.at("lib/docker")).unwrap();
    let prelude = format!("mount --bind {} /var/lib", host.at("lib").display());
    let said = host.with_prelude(prelude).refusal(&["--dry-run"]);
    assert!(said.contains("when Docker's packages are purged"), "{said}");
}
