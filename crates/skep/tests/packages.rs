//! The packages of this program: what is in them, and that the program out of them runs and leaves.

use std::path::{Path, PathBuf};
use std::process::Command;

use skep_testkit::{Host, Lab, LabSpec, eventually, images};

/// What a command prints; it has to succeed.
fn said(command: &mut Command) -> String {
    let output = command.output().unwrap();
    assert!(output.status.success(), "{command:?}: {output:?}");
    String::from_utf8(output.stdout).unwrap()
}

/// Packages of this program, without what debuggers want, as somebody has them who has never built anything
/// else: cargo has to fetch what it describes.
fn packages(dir: &Path) -> Vec<PathBuf> {
    let built = Path::new(env!("CARGO_BIN_EXE_skep"));
    let program = dir.join("skep");
    said(Command::new("strip").arg("-o").arg(&program).arg(built));
    let packer = built.with_file_name("skep-packaging");
    assert!(
        packer.exists(),
        "`cargo build --workspace` makes {packer:?}"
    );
    let home = dir.join("cargo-home");
    std::fs::create_dir(&home).unwrap();
    // Settings of this machine, such as a mirror of crates.io.
    if let Some(settings) = cargo_home().map(|home| home.join("config.toml"))
        && settings.exists()
    {
        std::fs::copy(settings, home.join("config.toml")).unwrap();
    }
    let mut pack = Command::new(packer);
    pack.arg("--program").arg(program);
    pack.arg("--out").arg(dir.join("package")).arg("--quick");
    let files = said(pack.env("CARGO_HOME", &home));
    std::fs::remove_dir_all(home).unwrap();
    files.lines().map(PathBuf::from).collect()
}

fn cargo_home() -> Option<PathBuf> {
    let home = || std::env::home_dir().map(|home| home.join(".cargo"));
    std::env::var_os("CARGO_HOME")
        .map(PathBuf::from)
        .or_else(home)
}

fn of<'a>(files: &'a [PathBuf], beginning: &str, ending: &str) -> &'a Path {
    let is_it = |file: &&PathBuf| {
        let name = file.file_name().unwrap().to_str().unwrap();
        name.starts_with(beginning) && name.ends_with(ending)
    };
    files.iter().find(is_it).unwrap()
}

#[test]
fn packages_have_what_a_server_needs_and_their_program_runs() {
    let temp = tempfile::tempdir().unwrap();
    let files = packages(temp.path());
    assert_eq!(files.len(), 5, "{files:?}");
    let deb = of(&files, "skep_", ".deb");
    let root = temp.path().join("root");
    said(Command::new("dpkg-deb").arg("-x").arg(deb).arg(&root));
    let control = temp.path().join("control");
    said(Command::new("dpkg-deb").arg("-e").arg(deb).arg(&control));
    let conffiles = std::fs::read_to_string(control.join("conffiles")).unwrap();
    assert_eq!(conffiles, "/etc/needrestart/conf.d/skep.conf\n");
    for path in [
        "etc/needrestart/conf.d/skep.conf",
        "usr/lib/systemd/system/skep.service",
        "usr/lib/systemd/system/skep.socket",
        "usr/lib/sysctl.d/50-skep.conf",
        "usr/share/bash-completion/completions/skep",
        "usr/share/doc/skep/copyright",
        "usr/share/man/man1/skep-service-create.1.gz",
        "usr/share/man/man8/skep-daemon.8.gz",
    ] {
        assert!(root.join(path).is_file(), "{path}");
    }
    let page = root.join("usr/share/man/man1/skep-service-create.1.gz");
    let page = said(Command::new("gzip").arg("-dc").arg(page));
    assert!(page.contains("\\-\\-replicas"), "{page}");
    for script in ["postinst", "prerm", "postrm"] {
        said(Command::new("sh").arg("-n").arg(control.join(script)));
    }
    stands_in_for_docker(of(&files, "skep-docker_", ".deb"));
    red_hats_are_alike(of(&files, "skep-0", ".rpm"), &root);
    the_archive_installs(of(&files, "skep-0", ".tar.gz"), temp.path());
    the_program_runs_and_leaves(&root.join("usr/bin/skep"));
}

fn stands_in_for_docker(deb: &Path) {
    let mut fields = Command::new("dpkg-deb");
    let fields = said(fields.arg("-f").arg(deb));
    assert!(fields.contains("Provides: docker.io (= 29"), "{fields}");
    assert!(fields.contains("Conflicts: docker.io"), "{fields}");
    let files = said(Command::new("dpkg-deb").arg("-c").arg(deb));
    assert!(files.contains("usr/bin/docker -> skep"), "{files}");
    let root = deb.with_extension("unpacked");
    said(Command::new("dpkg-deb").arg("-x").arg(deb).arg(&root));
    let unit = root.join("usr/lib/systemd/system/skep.socket.d/skep-docker.conf");
    let unit = std::fs::read_to_string(unit).unwrap();
    assert!(
        unit.contains("[Socket]\nListenStream=/run/docker.sock\n"),
        "{unit}"
    );
}

/// The same program and the same units are in the other package.
fn red_hats_are_alike(package: &Path, root: &Path) {
    let package = rpm::Package::open(package).unwrap();
    let mut seen = 0;
    for file in package.files().unwrap() {
        let file = file.unwrap();
        let path = file.metadata.path();
        let name = path.to_str().unwrap();
        if name.starts_with("/usr/bin/") || name.starts_with("/usr/lib/systemd/") {
            let same = std::fs::read(root.join(&name[1..])).unwrap();
            assert!(file.content() == Some(same.as_slice()), "{name} differs");
            seen += 1;
        }
    }
    assert_eq!(seen, 3);
}

fn the_archive_installs(archive: &Path, dir: &Path) {
    said(
        Command::new("tar")
            .arg("-C")
            .arg(dir)
            .arg("-xzf")
            .arg(archive),
    );
    let name = archive.file_name().unwrap().to_str().unwrap();
    let folder = dir.join(name.trim_end_matches(".tar.gz"));
    said(Command::new("sh").arg("-n").arg(folder.join("install.sh")));
    assert!(folder.join("files/usr/bin/skep").is_file());
    assert!(folder.join("docker/usr/bin/docker").is_symlink());
}

/// What the package's scripts do when it is removed.
fn the_program_runs_and_leaves(program: &Path) {
    let mut lab = Lab::new(&LabSpec::new(program, 1)).unwrap();
    let host = &mut lab.hosts[0];
    host.start().unwrap();
    let image = images::busybox().unwrap();
    host.docker_with_input(&["import", "-", "busybox"], &image)
        .ok();
    host.docker(&["network", "create", "own"]).ok();
    let script = "trap 'exit 0' TERM; while :; do sleep 0.1; done";
    let run = "run -d --name web --restart always --network own -p 80:80 -v data:/data busybox";
    let mut words: Vec<&str> = run.split(' ').collect();
    words.extend(["sh", "-c", script]);
    host.docker(&words).ok();
    host.stop();
    tear_down(host, program);
    let host = &mut lab.hosts[0];
    assert!(host.data_root().join("volumes/data").is_dir());
    assert_eq!(lab.leaks(), Vec::<String>::new());
    // The next daemon goes on where this one was.
    let host = &mut lab.hosts[0];
    host.start().unwrap();
    eventually("the container runs again", || {
        match host.docker(&["ps", "--format", "{{.Names}}"]).ok() {
            names if names == "web" => Ok(()),
            names => Err(names),
        }
    });
}

fn tear_down(host: &Host, program: &Path) {
    let mut command = host.inside(program.to_str().unwrap());
    command
        .args(["daemon", "--tear-down", "--data-root"])
        .arg(host.data_root())
        .arg("--exec-root")
        .arg(host.exec_root())
        .arg("--pidfile")
        .arg(host.dir.join("skep.pid"))
        .args(["--cgroup-parent", host.cgroup()]);
    said(&mut command);
}
