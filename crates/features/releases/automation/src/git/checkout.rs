//! Fetches one commit with its submodules into a directory, within limits of size and time.

use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use skep_files::reserve::Space;
use skep_objects::automation::{Commit, GitUrl, Transport};

use super::repository::{GitError, Repository, output_of};

const MAX_BYTES: u64 = 1 << 30;
const MAX_FILES: usize = 200_000;
const MAX_SUBMODULES: usize = 100;
const FETCH_TIMEOUT: Duration = Duration::from_secs(600);
/// No event reports the size of a download.
const SIZE_POLL_INTERVAL: Duration = Duration::from_millis(25);
/// What a fast download writes in that time. It is stopped so much before the disk's reserve.
const BYTES_PER_POLL: u64 = 4 << 20;
/// The mode of a submodule in a tree.
const SUBMODULE_MODE: &str = "160000";

/// A commit of the repository or of a submodule, and where its files go.
struct Part {
    url: GitUrl,
    id: String,
    files: PathBuf,
}

struct Checkout<'a> {
    repository: &'a Repository,
    /// One object store for all parts. It is outside the files, so no stack file or build sees it.
    git_dir: &'a Path,
    bytes: u64,
    files: usize,
}

/// Fills `files`. `commit` has the id, and gets its author and subject as soon as they are known.
pub async fn fetch(
    repository: &Repository,
    commit: &mut Commit,
    git_dir: &Path,
    files: &Path,
) -> Result<(), GitError> {
    let mut checkout = Checkout {
        repository,
        git_dir,
        bytes: 0,
        files: 0,
    };
    check_space(files, BYTES_PER_POLL)?;
    tokio::select! {
        fetched = checkout.fetch_all(commit, files) => fetched?,
        error = wait_until_too_large(git_dir, files) => return Err(error),
        () = tokio::time::sleep(FETCH_TIMEOUT) => {
            return Err(GitError::Failed(format!("the download takes more than {} minutes", FETCH_TIMEOUT.as_secs() / 60)));
        }
    }
    let files = files.to_owned();
    let set = skep_async::spawn_blocking(move || set_modes(files)).await;
    set.unwrap_or_else(|error| Err(io::Error::other(error)))
        .map_err(|error| GitError::Failed(format!("set the permissions of the checkout: {error}")))
}

impl Checkout<'_> {
    async fn fetch_all(&mut self, commit: &mut Commit, files: &Path) -> Result<(), GitError> {
        let root = Part {
            url: self.repository.url.clone(),
            id: commit.id.clone(),
            files: files.to_owned(),
        };
        let format = if root.id.len() > 40 {
            "--object-format=sha256"
        } else {
            "--object-format=sha1"
        };
        self.git(&root, &["init", "--quiet", "--template=", format])
            .await?;
        // Old servers send only what a reference names. If the branch has moved on meanwhile, the next check finds that.
        self.download(&root, &root.url.reference()).await?;
        let described = self
            .git(&root, &["log", "-1", "--format=%an%x00%s", &root.id, "--"])
            .await?;
        let (author, subject) = described.trim_end().split_once('\0').unwrap_or_default();
        commit.author = format!("{author:.100}").replace(char::is_control, " ");
        commit.subject = format!("{subject:.200}").replace(char::is_control, " ");
        let mut pending = self.check_out(&root).await?;
        for _ in 0..MAX_SUBMODULES {
            let Some(submodule) = pending.pop() else {
                break;
            };
            self.download(&submodule, &submodule.id).await?;
            pending.extend(self.check_out(&submodule).await?);
        }
        if !pending.is_empty() {
            return Err(GitError::Refused(format!(
                "the repository has more than {MAX_SUBMODULES} submodules"
            )));
        }
        Ok(())
    }

    async fn download(&self, part: &Part, wanted: &str) -> Result<(), GitError> {
        // With that limit all objects are in packs, whose size is quick to add up.
        let fetch = [
            "-c",
            "fetch.unpackLimit=1",
            "-c",
            "maintenance.auto=false",
            "fetch",
            "--quiet",
            "--no-tags",
            "--no-recurse-submodules",
            "--depth=1",
            "--",
        ];
        let fetched = self
            .git(part, &[&fetch[..], &[&part.url.remote, wanted]].concat())
            .await;
        fetched.map(drop).map_err(|error| match error {
            GitError::Failed(why) => GitError::Failed(format!("fetch {}: {why}", part.url.remote)),
            refused @ GitError::Refused(_) => refused,
        })
    }

    /// Writes the part's files, if they are within the limits. Returns its submodules.
    async fn check_out(&mut self, part: &Part) -> Result<Vec<Part>, GitError> {
        let listing = self
            .git(part, &["ls-tree", "-r", "-l", "-z", &part.id])
            .await?;
        let bytes_before = self.bytes;
        let mut submodules = Vec::new();
        for (fields, path) in listing
            .split_terminator('\0')
            .filter_map(|entry| entry.split_once('\t'))
        {
            self.files += 1;
            match Vec::from_iter(fields.split_whitespace())[..] {
                [SUBMODULE_MODE, _, id, _] => submodules.push((path, id)),
                [_, _, _, size] => self.bytes += size.parse::<u64>().unwrap_or_default(),
                _ => {}
            }
        }
        if self.bytes > MAX_BYTES || self.files > MAX_FILES {
            return Err(too_large());
        }
        check_space(&part.files, self.bytes - bytes_before)?;
        // The index of the part before would have its files removed.
        let _ = fs::remove_file(self.git_dir.join("index"));
        self.git(part, &["read-tree", "-u", "--reset", &part.id])
            .await?;
        let mut parts = Vec::new();
        for (path, id) in submodules {
            parts.push(self.submodule(part, path, id).await?);
        }
        Ok(parts)
    }

    async fn submodule(&self, parent: &Part, path: &str, id: &str) -> Result<Part, GitError> {
        let refused = |why: &str| GitError::Refused(format!("submodule {path}: {why}"));
        let blob = format!("--blob={}:.gitmodules", parent.id);
        let settings = self
            .git(parent, &["config", &blob, "--no-includes", "-z", "--list"])
            .await
            .unwrap_or_default();
        let settings = Vec::from_iter(
            settings
                .split_terminator('\0')
                .filter_map(|entry| entry.split_once('\n')),
        );
        let section = settings
            .iter()
            .find_map(|(key, value)| key.strip_suffix(".path").filter(|_| *value == path));
        let url = settings
            .iter()
            .find(|(key, _)| section.is_some() && key.strip_suffix(".url") == section);
        let (_, url) = url.ok_or_else(|| refused(".gitmodules has no URL for it"))?;
        let url = parent.url.of_submodule(url).map_err(|why| refused(&why))?;
        if url.transport == Transport::Ssh && !self.repository.is_own_server(&url) {
            return Err(refused(
                "skep has no SSH key for its server: give it a relative or an https:// URL",
            ));
        }
        if url.transport == Transport::Plain && self.repository.url.transport != Transport::Plain {
            return Err(refused(
                "its URL is not encrypted: give it a relative or an https:// URL",
            ));
        }
        // A tree can have a link with the name of a submodule, which would lead its files out of the checkout.
        let files = parent.files.join(path);
        if !files.canonicalize().is_ok_and(|real| real == files) {
            return Err(refused("its path is not a directory of the repository"));
        }
        Ok(Part {
            url,
            id: id.to_owned(),
            files,
        })
    }

    async fn git(&self, part: &Part, arguments: &[&str]) -> Result<String, GitError> {
        let mut command = self.repository.command(&part.url);
        command
            .env("GIT_DIR", self.git_dir)
            .env("GIT_WORK_TREE", &part.files)
            .current_dir(&part.files)
            .args(arguments);
        output_of(command).await
    }
}

fn too_large() -> GitError {
    GitError::Refused(format!(
        "the checkout exceeds {} GiB or {MAX_FILES} files",
        MAX_BYTES >> 30
    ))
}

/// The commit is not at fault, so it is tried again.
fn check_space(files: &Path, bytes: u64) -> Result<(), GitError> {
    let checked = Space::of(files).and_then(|space| space.check(bytes));
    checked.map_err(|error| GitError::Failed(format!("write the checkout on the leader: {error}")))
}

/// Returns when the download exceeds its limit, or reaches the disk's reserve.
async fn wait_until_too_large(git_dir: &Path, files: &Path) -> GitError {
    loop {
        tokio::time::sleep(SIZE_POLL_INTERVAL).await;
        let packs = fs::read_dir(git_dir.join("objects/pack"))
            .into_iter()
            .flatten()
            .flatten();
        if packs
            .filter_map(|pack| Some(pack.metadata().ok()?.len()))
            .sum::<u64>()
            > MAX_BYTES
        {
            return too_large();
        }
        if let Err(error) = check_space(files, BYTES_PER_POLL) {
            return error;
        }
    }
}

/// Images and copied files keep their permissions, so these must not depend on the umask of a manager's daemon.
fn set_modes(root: PathBuf) -> io::Result<()> {
    let mut pending = vec![root];
    while let Some(path) = pending.pop() {
        let meta = path.symlink_metadata()?;
        if meta.is_dir() {
            for entry in fs::read_dir(&path)? {
                pending.push(entry?.path());
            }
        }
        let mode = if meta.permissions().mode() & 0o100 == 0 {
            0o644
        } else {
            0o755
        };
        if !meta.is_symlink() && meta.permissions().mode() & 0o7777 != mode {
            fs::set_permissions(&path, Permissions::from_mode(mode))?;
        }
    }
    Ok(())
}
