//! A fake S3 server, reachable from every host of a lab.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Stdio;

use anyhow::{Context, Result};
use skep_lab::{get_in, inside};

use crate::child_guard::ChildGuard;
use crate::wait::eventually;

const PORT: u16 = 5010;

/// One bucket in a namespace of the lab. Its secret key is `secret`.
#[derive(Debug)]
pub struct Bucket {
    _process: ChildGuard,
    namespace: PathBuf,
    address: SocketAddr,
    /// The repository URL for `skep` and `restic`.
    pub place: String,
}

impl Bucket {
    pub fn start(namespace: &Path, address: &str) -> Result<Self> {
        let child = inside(namespace, "python3")
            .args(["-c", include_str!("bucket.py")])
            .args([address, &PORT.to_string()])
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .spawn()
            .context("start nsenter (Debian: util-linux)")?;
        let bucket = Self {
            _process: ChildGuard(child),
            namespace: namespace.to_owned(),
            address: format!("{address}:{PORT}").parse()?,
            place: format!("s3:http://{address}:{PORT}/backups"),
        };
        bucket.control("names");
        Ok(bucket)
    }

    /// Removes the bucket and its objects.
    pub fn remove(&self) {
        self.control("remove");
    }

    /// The names of the objects that begin with `prefix`, sorted.
    pub fn names(&self, prefix: &str) -> Vec<String> {
        let names = self.control(&format!("names?prefix={prefix}"));
        names.lines().map(str::to_owned).collect()
    }

    /// Deletes the objects that begin with `prefix`.
    pub fn delete(&self, prefix: &str) {
        self.control(&format!("delete?prefix={prefix}"));
    }

    /// Runs `work`, and `meanwhile` while the first upload of `work` to a folder such as `data/` hangs.
    pub fn holding_upload<T: Send>(
        &self,
        folder: &str,
        work: impl FnOnce() -> T + Send,
        meanwhile: impl FnOnce(),
    ) -> T {
        self.control(&format!("hold?prefix={folder}"));
        std::thread::scope(|scope| {
            let working = scope.spawn(work);
            eventually("the upload has begun", || {
                let is_holding = self.control("holding");
                (is_holding == "True").then_some(()).ok_or(is_holding)
            });
            meanwhile();
            self.control("release");
            let ended = working.join();
            ended.unwrap_or_else(|panic| std::panic::resume_unwind(panic))
        })
    }

    /// From now on, a prune that lists `folder` gets status 200 and `answer`.
    pub fn break_listing(&self, folder: &str, answer: &str) {
        let answer: String = answer.bytes().map(|byte| format!("{byte:02x}")).collect();
        self.control(&format!("listing?prefix={folder}&answer={answer}"));
    }

    fn control(&self, request: &str) -> String {
        eventually("the server answers", || {
            let answer = get_in(&self.namespace, self.address, &format!("/test/{request}"));
            answer.map(|it| it.text()).map_err(|it| it.to_string())
        })
    }
}
