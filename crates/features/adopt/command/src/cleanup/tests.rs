//! Data roots that dockerd shares with other files.

use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

use super::*;

const DOCKERD: [&str; 9] = [
    "buildkit/cache.db",
    "containers/ID/config.v2.json",
    "engine-id",
    "image/overlay2/repositories.json",
    "network/files/local-kv.db",
    "overlay2/ID-init/diff/etc/hosts",
    "plugins/ID/rootfs/bin/plugin",
    "swarm/certificates/swarm-node.key",
    "volumes/metadata.db",
];
const USER: [&str; 14] = [
    "photos/a.jpg",
    ".hidden",
    "runtimes",
    "containers/shop/compose.yml",
    "image/disk.iso",
    "image/overlay2/notes",
    "network/files/plan.txt",
    "overlay2/notes",
    "plugins/ID/propagated-mount/vol/table",
    "plugins/editor/config.json",
    "swarm/worker/join.sh",
    "tmp/upload",
    "volumes/archive/_data/table",
    "volumes/backup.tar",
];

struct Root(tempfile::TempDir);

impl Root {
    fn with(files: &[&str]) -> Self {
        let root = Self(tempfile::tempdir().unwrap());
        files.iter().for_each(|file| root.write(file));
        root
    }

    fn at(&self, path: &str) -> PathBuf {
        self.0.path().join(path.replace("ID", &"0f".repeat(32)))
    }

    fn write(&self, file: &str) {
        fs::create_dir_all(self.at(file).parent().unwrap()).unwrap();
        fs::write(self.at(file), file).unwrap();
    }

    fn finish(&self, steps: &[Step], binds: &[&str]) -> Cleanup {
        let bind = |source: &&str| Bind {
            user: "container db".to_owned(),
            source: self.at(source),
        };
        let binds: Vec<Bind> = binds.iter().map(bind).collect();
        let cleanup = Cleanup::plan(self.0.path(), &self.at("skep"), steps, &binds).unwrap();
        cleanup.perform().unwrap();
        cleanup
    }

    /// The steps that have moved the volume `db`, with or without a link from its old path.
    fn moved(&self, is_copied: bool, is_linked: bool) -> Vec<Step> {
        self.write("skep/volumes/db/_data/table");
        self.write("volumes/db/opts.json");
        let (from, to) = (
            self.at("volumes/db/_data"),
            self.at("skep/volumes/db/_data"),
        );
        let copy = self.at("skep/adopt/copies/volumes/db");
        let mut steps = match is_copied {
            true => vec![Step::Place { copy, to }],
            false => vec![Step::Rename { from, to }],
        };
        if is_linked {
            let link = Step::redirect(self.at("volumes/db"), self.at("skep/volumes/db")).unwrap();
            step::perform(&link).unwrap();
            steps.push(link);
        }
        steps
    }
}

#[test]
fn any_mix_of_files_loses_dockerds_and_keeps_and_names_the_others() {
    for seed in 0..40 {
        let mut random = StdRng::seed_from_u64(seed);
        let mut some = |all: &[&'static str], share: f64| -> Vec<&str> {
            let all = all.iter().copied();
            all.filter(|_| random.random_bool(share)).collect()
        };
        let (user, bound) = (some(&USER, 0.4), some(&DOCKERD, 0.2));
        let root = Root::with(&[&DOCKERD[..], &user].concat());
        // The data root itself is mounted too.
        let cleanup = root.finish(&[], &[&bound[..], &[""]].concat());
        for file in DOCKERD.iter().chain(&user) {
            let is_kept = user.contains(file) || bound.contains(file);
            let path = root.at(file);
            assert_eq!(path.exists(), is_kept, "seed {seed}: {file}");
            let is_named = cleanup.keep.iter().any(|(it, _)| path.starts_with(it));
            assert_eq!(is_named, is_kept, "seed {seed}: {file}");
        }
    }
}

#[test]
fn a_directory_that_is_mounted_by_way_of_a_link_is_kept_whole() {
    let root = Root::with(&DOCKERD);
    std::os::unix::fs::symlink(root.at("containers"), root.at("logs")).unwrap();
    root.finish(&[], &["logs"]);
    assert!(root.at("containers/ID/config.v2.json").exists());
    assert!(!root.at("overlay2").exists());
}

#[test]
fn the_old_path_of_a_volume_leads_to_its_data_afterwards() {
    for (is_copied, is_linked) in [(false, false), (false, true), (true, false), (true, true)] {
        let root = Root::with(&DOCKERD);
        if is_copied {
            root.write("volumes/db/_data/table");
        }
        let steps = root.moved(is_copied, is_linked);
        for _ in 0..2 {
            let cleanup = root.finish(&steps, &[]);
            assert_eq!(cleanup.keep, [(root.at("skep"), "skep's data".to_owned())]);
            let table = fs::read_to_string(root.at("volumes/db/_data/table")).unwrap();
            assert_eq!(table, "skep/volumes/db/_data/table");
            assert_eq!(fs::read_dir(root.at("volumes")).unwrap().count(), 1);
        }
    }
}

#[test]
fn what_was_written_to_the_old_path_of_a_volume_is_kept() {
    for (is_copied, is_linked) in [(false, false), (false, true), (true, true)] {
        let root = Root::with(&DOCKERD);
        let steps = root.moved(is_copied, is_linked);
        if is_linked {
            fs::remove_file(root.at("volumes/db")).unwrap();
        }
        root.write("volumes/db/_data/later");
        root.finish(&steps, &[]);
        assert!(root.at("volumes/db/_data/later").exists());
    }
}
