//! The steps of a real migration and its rollback, killed after each step.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::{FileTypeExt as _, MetadataExt as _};
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::path::Path;

use skep_adopt::journal::{Journal, Step};

use crate::adopt::docker_host::DockerHost;

/// The folder of this host's migration journal.
const JOURNAL: &str = "adopt/moved";

/// Files of both engines, with owners and content.
type Files = BTreeMap<String, (u32, Vec<u8>)>;

/// Simulates a killed process: the next run finds only what is on disk.
struct Killed;

/// Performs or undoes a migration, and calls back before each step.
type Work<'a> = &'a dyn Fn(&mut Journal, &mut dyn FnMut(&Step));

/// Does or undoes until so many steps are done, and dies; the next one goes on. Whether there were so many.
fn killed(folder: &Path, steps: usize, work: Work<'_>) -> bool {
    let mut left = steps;
    let mut die = |_: &Step| match left {
        0 => resume_unwind(Box::new(Killed)),
        _ => left -= 1,
    };
    let mut journal = Journal::open(folder).unwrap();
    let died = catch_unwind(AssertUnwindSafe(|| work(&mut journal, &mut die)));
    let Err(why) = died else { return false };
    if !why.is::<Killed>() {
        resume_unwind(why);
    }
    work(&mut Journal::open(folder).unwrap(), &mut |_| {});
    true
}

/// Migrates a host, stops both engines, and repeats the steps.
pub fn kill_at_each_step(host: &DockerHost) {
    host.adopt(&[]);
    host.end_skep();
    let skep = host.host().data_root();
    let folder = skep.join(JOURNAL);
    let steps = Journal::open(&folder).unwrap().steps().to_vec();
    let files = || files(&[&host.at("docker"), &skep]);
    let undo =
        |journal: &mut Journal, progress: &mut dyn FnMut(&Step)| journal.undo(progress).unwrap();
    undo(&mut Journal::open(&folder).unwrap(), &mut |_| {});
    let of_docker = files();
    let mut of_skep = None;
    let mut count = 0;
    for number in 0.. {
        // To close it would bring everything to the disk, which takes longer than the steps.
        fs::remove_file(folder.join("journal")).unwrap();
        let perform = |journal: &mut Journal, progress: &mut dyn FnMut(&Step)| {
            let begun = journal.is_empty().then(|| steps.clone());
            journal
                .perform(begun.unwrap_or_default(), progress)
                .unwrap();
        };
        let died = killed(&folder, number, &perform);
        let now = files();
        assert!(
            of_skep.get_or_insert_with(|| now.clone()) == &now,
            "{number}"
        );
        killed(&folder, number, &undo);
        assert!(of_docker == files(), "{number} in the rollback");
        if !died {
            break;
        }
        count += 2;
    }
    assert!(count >= 30, "killed {count} times");
}

/// All that is in these folders.
fn files(roots: &[&Path]) -> Files {
    let mut found = Files::new();
    let mut folders: Vec<_> = roots.iter().map(|root| root.to_path_buf()).collect();
    while let Some(folder) = folders.pop() {
        for entry in fs::read_dir(&folder).unwrap() {
            let entry = entry.unwrap();
            let (path, kind) = (entry.path(), entry.file_type().unwrap());
            // The migration's own state, and images, which the journal does not cover.
            if path.ends_with("data/adopt") || path.ends_with("data/image") {
                continue;
            }
            let content = match () {
                () if kind.is_dir() => {
                    folders.push(path.clone());
                    Vec::new()
                }
                () if kind.is_file() => fs::read(&path).unwrap(),
                () if kind.is_char_device() => b"device".to_vec(),
                () => Vec::new(),
            };
            let owner = entry.metadata().unwrap().uid();
            found.insert(path.display().to_string(), (owner, content));
        }
    }
    found
}
