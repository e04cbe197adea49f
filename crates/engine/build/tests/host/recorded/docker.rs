//! Has dockerd build a case, to record what is right.

use std::fs::{self, File};
use std::io::Read;
use std::path::Path;
use std::process::Command;

use serde_json::Value;

use super::case::Case;
use super::listing::{self, Files};

/// Docker's command line, which knows the daemon by `DOCKER_HOST`.
pub struct Docker {
    program: String,
    dir: tempfile::TempDir,
}

impl Docker {
    /// The one that `SKEP_RECORD` names.
    pub fn from_env() -> Option<Self> {
        let program = std::env::var("SKEP_RECORD").ok()?;
        let dir = tempfile::tempdir().unwrap();
        let docker = Self { program, dir };
        // What is found there may be of files with other times.
        docker.run(&["builder", "prune", "--all", "--force"]);
        Some(docker)
    }

    fn run(&self, words: &[&str]) {
        self.attempt(words).unwrap();
    }

    fn attempt(&self, words: &[&str]) -> Result<(), String> {
        let output = Command::new(&self.program).args(words).output().unwrap();
        let errors = String::from_utf8_lossy(&output.stderr);
        match output.status.success() {
            true => Ok(()),
            false => Err(format!("docker {words:?}: {errors}")),
        }
    }

    pub fn import(&self, archive: &[u8], name: &str) {
        let file = self.dir.path().join("base.tar");
        fs::write(&file, archive).unwrap();
        self.run(&["import", file.to_str().unwrap(), name]);
    }

    pub fn tag(&self, image: &str, name: &str) {
        self.run(&["tag", image, name]);
    }

    /// What dockerd makes of a case, or why it does not.
    pub fn build(&self, case: &Case, name: &str, base: &Files) -> Result<Vec<String>, String> {
        let path = |name: &str| self.dir.path().join(name).display().to_string();
        // In a folder that it knows dockerd changes only what differs.
        let context = path(&format!("context-{}", case.name));
        let (file, secret) = (path("Dockerfile"), path("secret"));
        let (files, image) = (path("files.tar"), path("image.tar"));
        case.lay_out(Path::new(&context));
        fs::write(&secret, "t0ken").unwrap();
        // The front end is the daemon's own.
        fs::write(&file, case.dockerfile().replace("# syntax=", "# ")).unwrap();
        let mut words = vec!["buildx", "build", "--provenance=false", "-f", &file];
        let secret = format!("id=token,src={secret}");
        words.extend(["--secret", &secret]);
        let options = case
            .options
            .iter()
            .map(|(key, value)| match key == "target" {
                true => format!("--target={value}"),
                false => format!("--build-arg={key}={value}"),
            });
        let options: Vec<String> = options.collect();
        words.extend(options.iter().map(String::as_str));
        let out = format!("type=tar,dest={files}");
        self.attempt(&[&words[..], &["-t", name, &context]].concat())?;
        self.attempt(&[&words[..], &["-o", &out, &context]].concat())?;
        self.run(&["save", "-o", &image, name]);
        let mut listed = listing::changes(base, &listing::of_archive(File::open(files).unwrap()));
        listed.extend(listing::configuration(&configuration(&image)));
        Ok(listed)
    }
}

/// The configuration in an archive of one image.
fn configuration(archive: &str) -> Value {
    let read = |name: &str| -> Value {
        let mut archive = tar::Archive::new(File::open(archive).unwrap());
        let mut entries = archive.entries().unwrap().map(Result::unwrap);
        let is_it = |entry: &tar::Entry<'_, File>| entry.path().unwrap() == Path::new(name);
        let mut bytes = Vec::new();
        let entry = entries.find(is_it);
        entry.unwrap().read_to_end(&mut bytes).unwrap();
        serde_json::from_slice(&bytes).unwrap()
    };
    let manifest = read("manifest.json");
    read(manifest[0]["Config"].as_str().unwrap())
}
