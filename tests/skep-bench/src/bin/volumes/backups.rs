//! The first backup and the restore of a volume with many files, beside restic. Both use a directory on the same disk.

use std::fs;
use std::io::Read as _;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Instant;

use anyhow::{Result, ensure};
use skep_bench::await_rest;
use skep_testkit::{Lab, LabSpec};

use crate::row;

/// Half of each file is random, and half compresses well. Every hundredth is large; the mean is 50 kB.
fn fill(data: &Path, files: usize) -> Result<()> {
    let mut random = fs::File::open("/dev/urandom")?;
    for number in 0..files {
        let folder = data.join((number / 200).to_string());
        fs::create_dir_all(&folder)?;
        let mut content = vec![0; if number % 100 == 0 { 1_510_000 } else { 10_000 }];
        random.read_exact(&mut content)?;
        let text: Vec<u8> = content.iter().map(|byte| b'a' + byte % 4).collect();
        fs::write(folder.join(number.to_string()), [content, text].concat())?;
    }
    Ok(())
}

/// Seconds until a command has ended and all that it wrote is on disk.
pub fn time(command: &mut Command) -> Result<f64> {
    let sync = || Command::new("sync").status();
    sync()?;
    await_rest();
    let begun = Instant::now();
    let command = command.env("RESTIC_PASSWORD", "bench");
    ensure!(
        command.stdout(Stdio::null()).status()?.success(),
        "{command:?}"
    );
    sync()?;
    Ok(begun.elapsed().as_secs_f64())
}

pub fn compare(program: &Path, files: usize) -> Result<()> {
    let mut lab = Lab::new(&LabSpec::new(program, 1))?;
    lab.hosts[0].start()?;
    let (host, repository) = (&lab.hosts[0], lab.dir().join("repository"));
    host.skep(&["volume", "create", "data"]).ok();
    let content = |volume: &str| host.data_root().join(format!("volumes/{volume}/_data"));
    fill(&content("data"), files)?;
    let skep = |words: &str| {
        let mut skep = Command::new(program);
        skep.env("DOCKER_HOST", host.docker_host());
        time(skep.args(words.split(' ')).arg(&repository))
    };
    let restic = |words: &str, path: Option<&Path>| {
        let mut restic = Command::new("restic");
        restic.args(["-q", "--no-cache", "-r"]).arg(&repository);
        time(restic.args(words.split(' ')).args(path))
    };
    let own = [
        skep("volume backup -q data")?,
        skep("volume restore -q --from data copy")?,
    ];
    let mut diff = Command::new("diff");
    time(diff.arg("-rq").args([content("data"), content("copy")]))?;
    fs::remove_dir_all(&repository)?;
    host.skep(&["volume", "rm", "copy"]).ok();
    let peer = [
        restic("init", None)? + restic("backup", Some(&content("data")))?,
        restic("restore latest --target", Some(&lab.dir().join("copy")))?,
    ];
    for (what, (own, peer)) in ["backup", "restore"].iter().zip(own.iter().zip(peer)) {
        row(&format!("{what} of {files} files: skep"), *own, "s");
        row("  restic", peer, "s");
        row("  ratio (goal 1 or less)", own / peer, "");
    }
    Ok(())
}
