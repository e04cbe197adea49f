//! Generated projects have the same mounts, names and ports as under Compose on dockerd, whatever happens to them.
//!
//! `SKEP_PROJECT_SEEDS=FIRST..LAST` runs other seeds.

use std::fs;
use std::path::{Path, PathBuf};

use skep_testkit::{Cluster, DockerdHost as _, Host, eventually, newest_dockerd, tool};

use super::Machine::{Laptop, Server};
use super::generated::Project;
use super::{Checkout, FOLLOWER, Machine, import_box, run_in, skep, start, task_of};

#[test]
fn a_copied_project_behaves_as_under_compose() {
    compare(Laptop, "copy", 0..3);
}

#[test]
fn a_project_in_place_behaves_as_under_compose() {
    compare(Server(FOLLOWER), "in-place", 3..6);
}

/// As in the stacks of 0.2.0, the nodes have copies at the laptop's path.
#[test]
fn a_project_in_place_that_only_a_laptop_has_behaves_as_under_compose() {
    compare(Laptop, "in-place", 0..3);
}

fn compare(machine: Machine, files: &str, default_seeds: std::ops::Range<u64>) {
    let seeds = std::env::var("SKEP_PROJECT_SEEDS").map_or(default_seeds, |text| {
        let (first, last) = text.split_once("..").unwrap();
        first.parse().unwrap()..last.parse().unwrap()
    });
    // Not the standard cluster: Compose uses one host.
    let reference = Cluster::managers(1)
        .started_by(|host, flags| host.start_dockerd_of(&newest_dockerd()?, flags));
    let reference = reference.start(env!("CARGO_BIN_EXE_skep")).unwrap();
    let dockerd = &reference.hosts[0];
    import_box(dockerd);
    let plugins = dockerd.dir.join("docker/cli-plugins");
    fs::create_dir_all(&plugins).unwrap();
    std::os::unix::fs::symlink(
        tool("docker-plugins/cli-plugins/docker-compose"),
        plugins.join("docker-compose"),
    )
    .unwrap();
    let cluster = start();
    for seed in seeds {
        let name = format!("p{seed}");
        let pair = Pair {
            project: Project::new(seed),
            checkout: Checkout::new(&cluster, machine, &name),
            reference: reference.dir().join(&name),
            dockerd,
            name,
        };
        pair.live_through_all(files);
    }
}

/// One project under skep and under Compose.
struct Pair<'a> {
    project: Project,
    name: String,
    checkout: Checkout<'a>,
    dockerd: &'a Host,
    /// The directory that Compose has.
    reference: PathBuf,
}

impl Pair<'_> {
    fn live_through_all(&self, files: &str) {
        let (cluster, name) = (self.checkout.cluster, &self.name);
        let is_synced = self.checkout.machine == Laptop;
        for dir in [&self.reference, &self.checkout.path("")] {
            fs::create_dir_all(dir.join("data")).unwrap();
            fs::write(dir.join("data/seed"), "seed").unwrap();
            fs::write(dir.join(".gitignore"), "/data\n").unwrap();
        }
        self.checkout.run("git init -q").ok();
        for version in [1, 2] {
            self.edit(&self.checkout.path(""), version);
            self.checkout.deploy(&format!("--files {files} {name}"));
            self.compose_up(version);
            self.check_and_write(&format!("v{version}"));
        }

        // On the server the user undoes the edits, because a rollback leaves writable directories.
        if !is_synced {
            self.edit(&self.checkout.path(""), 1);
        }
        skep(cluster, &format!("stack rollback {name}"));
        self.compose_up(1);
        self.check_and_write("rollback");

        // A directory in place holds its tasks.
        if files == "copy" {
            let node = &cluster.hosts[task_of(cluster, &format!("{name}_s0")).0].name;
            skep(cluster, &format!("node update --availability drain {node}"));
            self.check_and_write("drain");
            skep(
                cluster,
                &format!("node update --availability active {node}"),
            );
        }

        let second = Checkout::new(cluster, Laptop, &format!("{name}-again"));
        let version = if is_synced { 3 } else { 1 };
        self.edit(&second.path(""), version);
        second.deploy(name);
        self.compose_up(version);
        self.check_and_write("checkout");

        skep(cluster, &format!("stack rm --detach=false {name}"));
        self.edit(&self.checkout.path(""), 4);
        self.checkout.deploy(name);
        self.compose_up(4);
        self.check_and_write("rm");
        skep(cluster, &format!("stack rm {name}"));
        self.compose("down");
    }

    /// As `git checkout` does, it leaves the files that are the same in all versions.
    fn edit(&self, dir: &Path, version: u32) {
        let files = self.project.files(version);
        let others = (1..=4).flat_map(|other| self.project.files(other).into_keys());
        for path in others.filter(|path| !files.contains_key(path)) {
            let _ = fs::remove_file(dir.join(path));
        }
        for (file, content) in files {
            let path = dir.join(&file);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            if file != "orders.json" || !path.exists() {
                fs::write(path, content).unwrap();
            }
        }
    }

    fn compose_up(&self, version: u32) {
        self.edit(&self.reference, version);
        self.compose("up -d");
    }

    fn compose(&self, line: &str) {
        let dir = self.reference.to_str().unwrap();
        let words = ["compose", "--project-directory", dir]
            .into_iter()
            .chain(line.split(' '));
        self.dockerd.docker(&Vec::from_iter(words)).ok();
    }

    fn check_and_write(&self, step: &str) {
        let in_both = |service: &str, script: &str| {
            let container = format!("{}-{service}-1", self.name);
            let theirs = self
                .dockerd
                .docker(&["exec", &container, "sh", "-c", script]);
            let ours = run_in(
                self.checkout.cluster,
                &format!("{}_{service}", self.name),
                script,
            );
            [theirs, ours]
        };
        for (index, service) in self.project.services.iter().enumerate() {
            let file = &self.project.files(0)["compose.yaml"];
            eventually(
                &format!(
                    "{} is as under Compose after {step}, in\n{file}",
                    service.name
                ),
                || {
                    let [theirs, ours] = in_both(&service.name, &self.project.probe(index));
                    let answer = format!(" {}\n", service.name);
                    let is_same = theirs.stdout.contains(&answer) && theirs.stdout == ours.stdout;
                    is_same.then_some(()).ok_or(format!(
                        "Compose:\n{}{}\nskep:\n{}",
                        theirs.stdout, theirs.stderr, ours.stdout
                    ))
                },
            );
        }
        for service in &self.project.services {
            for output in in_both(&service.name, &service.write_data(step)) {
                output.ok();
            }
        }
    }
}
