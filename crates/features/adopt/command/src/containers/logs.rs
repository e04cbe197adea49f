//! Migrates container logs: `json-file` logs are renamed, or else copied; others are converted.

use std::fs::{self, File, FileTimes};
use std::io::{self, Read as _, Seek as _, SeekFrom};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};

use skep_engine::adopted::AdoptedContainer;
use skep_files::FileError;

use super::contents::Contents;
use super::docker::DockerContainer;
use super::local_log;
use crate::error::Result;
use crate::host::Host;
use crate::journal::Step;

/// Logs in dockerd's binary form, below a container's folder, and what they are called here. Rotated files have a number
/// and `.gz` behind the name.
const BINARY: [(&str, &str); 2] = [
    ("local-logs/container.log", "local-logs.log"),
    ("container-cached.log", "container-cached.log"),
];

type Work = fn(&Path, &Path) -> Result<()>;

/// Logs of a container that cannot be renamed.
struct Logs {
    /// Their names in dockerd's folder and in skep's, and the converters for both directions.
    all: Vec<(String, String, [Work; 2])>,
}

impl Logs {
    fn of(id: &str, is_same_mount: bool) -> Self {
        let translated = BINARY.map(|(docker, here)| {
            let work: [Work; 2] = [local_log::to_skep, local_log::to_docker];
            (docker.to_owned(), here.to_owned(), work)
        });
        let copied = (!is_same_mount).then(|| {
            let work: [Work; 2] = [copy_more, copy_more];
            (plain(id), plain(id), work)
        });
        Self {
            all: translated.into_iter().chain(copied).collect(),
        }
    }

    /// The files that dockerd has, or that skep has with `from_here`.
    fn files(
        &self,
        host: &Host,
        docker_folder: &Path,
        id: &str,
        from_here: bool,
    ) -> Result<Vec<Translation>> {
        let here_folder = host.skep.join(AdoptedContainer::folder(id));
        let staging = match from_here {
            true => host.docker_staging(),
            false => host.staging(),
        };
        let mut all = Vec::new();
        for (docker, here, [there, back]) in &self.all {
            let (docker, here) = (docker_folder.join(docker), here_folder.join(here));
            let (source, work) = match from_here {
                true => (&here, back),
                false => (&docker, there),
            };
            for suffix in suffixes(source)? {
                let name = here.file_name().unwrap_or_default().to_string_lossy();
                all.push(Translation {
                    docker: with(&docker, &suffix),
                    staged: staging.join(id).join(format!("{name}{suffix}")),
                    here: with(&here, &suffix),
                    work: *work,
                });
            }
        }
        Ok(all)
    }
}

/// A log file, and where it goes.
struct Translation {
    docker: PathBuf,
    /// On the file system to which it goes.
    staged: PathBuf,
    here: PathBuf,
    work: Work,
}

impl Translation {
    /// Converts a file, unless that was done since its last change.
    fn stage(&self, from: &Path) -> Result<()> {
        let written = |path: &Path| fs::metadata(path).and_then(|meta| meta.modified()).ok();
        if written(&self.staged).is_some_and(|at| Some(at) == written(from)) {
            return Ok(());
        }
        if let Some(folder) = self.staged.parent() {
            fs::create_dir_all(folder).map_err(FileError::on("create", folder))?;
        }
        let at = written(from);
        (self.work)(from, &self.staged)?;
        if let Some(at) = at {
            let file = File::options().append(true).open(&self.staged);
            let set = file.and_then(|file| file.set_times(FileTimes::new().set_modified(at)));
            set.map_err(FileError::on("set times of", &self.staged))?;
        }
        Ok(())
    }
}

/// Converts logs while containers run. For large logs this is most of the work.
pub(super) fn prepare(contents: &Contents<'_>, container: &DockerContainer) -> Result<()> {
    let id = &container.record.id;
    let logs = Logs::of(id, contents.is_same_mount);
    for log in logs.files(contents.host, &container.folder, id, false)? {
        log.stage(&log.docker)?;
    }
    Ok(())
}

/// The steps that migrate a stopped container's log.
pub(super) fn steps(contents: &Contents<'_>, container: &DockerContainer) -> Result<Vec<Step>> {
    let (host, id) = (contents.host, &container.record.id);
    let mut steps = Vec::new();
    if contents.is_same_mount {
        let folder = host.skep.join(AdoptedContainer::folder(id));
        for suffix in suffixes(&container.folder.join(plain(id)))? {
            let name = plain(id) + &suffix;
            steps.push(Step::Rename {
                from: container.folder.join(&name),
                to: folder.join(&name),
            });
        }
    }
    let logs = Logs::of(id, contents.is_same_mount);
    for log in logs.files(host, &container.folder, id, false)? {
        log.stage(&log.docker)?;
        steps.push(Step::Rename {
            from: log.staged,
            to: log.here,
        });
    }
    Ok(steps)
}

/// Steps that give dockerd the lines written since, where it does not get the files themselves. Its own files are
/// replaced or moved aside.
pub(super) fn steps_back(
    contents: &Contents<'_>,
    docker_folder: &Path,
    id: &str,
) -> Result<Vec<Step>> {
    let mut steps = Vec::new();
    let host = contents.host;
    let aside = host.docker_staging().join("logs").join(id);
    let logs = Logs::of(id, contents.is_same_mount);
    let given = logs.files(host, docker_folder, id, true)?;
    let is_replaced = |log: &Translation| given.iter().any(|it| it.docker == log.docker);
    let old = logs.files(host, docker_folder, id, false)?;
    for log in old.iter().filter(|log| !is_replaced(log)) {
        let name = log.here.file_name().unwrap_or_default();
        steps.push(Step::Rename {
            from: log.docker.clone(),
            to: aside.join(name),
        });
    }
    for log in given {
        log.stage(&log.here)?;
        // A rename that is repeated after a crash would find both paths taken.
        steps.push(Step::Link {
            from: log.staged,
            to: log.docker,
        });
    }
    Ok(steps)
}

/// The log in JSON, which both engines have.
fn plain(id: &str) -> String {
    format!("{id}-json.log")
}

/// Copies a log incrementally, since logs only grow. A rotated-in file of the same name is recognised by its first
/// timestamp.
fn copy_more(from: &Path, to: &Path) -> Result<()> {
    let mut source = File::open(from).map_err(FileError::on("open", from))?;
    let mut options = File::options();
    let options = options.read(true).write(true).create(true).truncate(false);
    let target = options.mode(0o640).open(to);
    let mut target = target.map_err(FileError::on("open", to))?;
    let mut copy = || -> io::Result<()> {
        let known = target.metadata()?.len();
        let head = |file: &File| {
            let mut head = Vec::new();
            file.take(known.min(4096)).read_to_end(&mut head)?;
            io::Result::Ok(head)
        };
        let goes_on = known <= source.metadata()?.len() && head(&source)? == head(&target)?;
        let known = if goes_on { known } else { 0 };
        target.set_len(known)?;
        source.seek(SeekFrom::Start(known))?;
        target.seek(SeekFrom::Start(known))?;
        io::copy(&mut source, &mut target).map(drop)
    };
    Ok(copy().map_err(FileError::on("copy", from))?)
}

/// The suffixes of a log's files: none, `.1`, `.2.gz`.
fn suffixes(log: &Path) -> Result<Vec<String>> {
    let (Some(folder), Some(name)) = (log.parent(), log.file_name()) else {
        return Ok(Vec::new());
    };
    if !folder.exists() {
        return Ok(Vec::new());
    }
    let mut found = Vec::new();
    for entry in fs::read_dir(folder).map_err(FileError::on("read", folder))? {
        let entry = entry.map_err(FileError::on("read", folder))?.file_name();
        let entry = entry.to_string_lossy();
        let suffix = entry.strip_prefix(&*name.to_string_lossy());
        found.extend(suffix.filter(|it| is_suffix(it)).map(str::to_owned));
    }
    Ok(found)
}

fn is_suffix(text: &str) -> bool {
    let number = text.strip_suffix(".gz").unwrap_or(text);
    let digits = number.strip_prefix('.').unwrap_or_default();
    text.is_empty() || (!digits.is_empty() && digits.bytes().all(|byte| byte.is_ascii_digit()))
}

/// The path with a suffix appended.
pub(super) fn with(path: &Path, suffix: &str) -> PathBuf {
    let mut path = path.as_os_str().to_owned();
    path.push(suffix);
    path.into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_log_that_has_grown_is_copied_from_where_it_ended() {
        let dir = tempfile::tempdir().unwrap();
        let (from, to) = (dir.path().join("from"), dir.path().join("to"));
        let check = |text: &str, there: &str| {
            fs::write(&from, text).unwrap();
            copy_more(&from, &to).unwrap();
            assert_eq!(fs::read_to_string(&to).unwrap(), there);
        };
        check("one\n", "one\n");
        // What was copied before is not read again.
        fs::write(&to, vec![b'x'; 5000]).unwrap();
        let long = "x".repeat(4096) + &"y".repeat(904) + "z";
        check(&long, &("x".repeat(5000) + "z"));
        check("another file\n", "another file\n");
        check(&"another file\n".repeat(2), &"another file\n".repeat(2));
    }

    #[test]
    fn a_log_has_rotated_files() {
        for (text, expect) in [
            ("", true),
            (".1", true),
            (".12.gz", true),
            (".gz", false),
            (".tmp", false),
            (".", false),
        ] {
            assert_eq!(is_suffix(text), expect, "{text}");
        }
    }
}
