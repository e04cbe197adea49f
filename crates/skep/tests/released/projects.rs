//! Compose projects at one path on every machine, and the clients that deploy them.
//!
//! A project's path cannot be replaced in an archive: it is in the encrypted log, and names of records and files have its hash.

use std::fs;
use std::path::{Path, PathBuf};

use nix::mount::{MntFlags, MsFlags, mount, umount2};
use skep_testkit::{Host, Lab};

use crate::command_line::words;

/// An empty folder of the test tools. Each test has its own mount namespace.
pub const PROJECTS: &str = "/etc/opt";

/// The machine on which a client runs.
#[derive(Debug, Clone, Copy)]
pub enum Client {
    /// It has the lab's folder `laptop` at [`PROJECTS`], which no node sees.
    Laptop,
    /// It has the manager's host name, and the nodes' files.
    Manager,
}

/// The nodes have the lab's folder `projects` at [`PROJECTS`] until this is dropped.
#[derive(Debug)]
pub struct Projects {
    lab_dir: PathBuf,
}

impl Projects {
    pub fn mount(lab: &Lab) -> Self {
        let lab_dir = lab.dir().to_owned();
        let source = lab_dir.join("projects");
        fs::create_dir_all(&source).unwrap();
        let none = None::<&str>;
        mount(Some(&source), PROJECTS, none, MsFlags::MS_BIND, none).unwrap();
        Self { lab_dir }
    }

    fn folder(&self, client: Client) -> PathBuf {
        match client {
            Client::Laptop => self.lab_dir.join("laptop"),
            Client::Manager => PathBuf::from(PROJECTS),
        }
    }

    /// Writes a file below the client's [`PROJECTS`], with a final newline.
    pub fn write(&self, client: Client, path: &str, text: &str) {
        let path = self.folder(client).join(path);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, format!("{text}\n")).unwrap();
    }

    /// Deploys `STACK/compose.yml`, and waits for the release.
    pub fn deploy(&self, client: Client, manager: &Host, stack: &str) {
        let hostname = match client {
            Client::Laptop => "laptop",
            Client::Manager => &manager.name,
        };
        let script = format!(
            "echo {hostname} >/proc/sys/kernel/hostname && mount --bind {:?} {PROJECTS} && exec \"$0\" \"$@\"",
            self.folder(client)
        );
        let program = manager.program.to_str().unwrap();
        let wrapper = vec!["--uts", "--mount", "sh", "-c", &script, program];
        let line = format!(
            "stack deploy --detach=false --dialect compose -c {PROJECTS}/{stack}/compose.yml {stack}"
        );
        let arguments = [wrapper, words(&line)].concat();
        manager.run_client("unshare", &arguments).ok();
    }
}

impl Drop for Projects {
    fn drop(&mut self) {
        // The namespace ends with the test anyway.
        let _ = umount2(Path::new(PROJECTS), MntFlags::MNT_DETACH);
    }
}
