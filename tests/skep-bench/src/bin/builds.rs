//! Figures of image builds beside Debian's dockerd with BuildKit in the same run: two hosts of one lab, the
//! same client (`docker buildx`), the same folders. `SKEP_BENCH_QUICK=1` only shows that it runs.

use std::fs;
use std::path::PathBuf;
use std::time::Instant;

use anyhow::{Context as _, Result};
use skep_bench::{Figures, Unit, daemons, pss_mb};
use skep_testkit::{DockerdHost as _, Host, Lab, LabSpec, images};

const BASE: &str = "busybox:bench";

fn main() -> Result<()> {
    let is_quick = std::env::var_os("SKEP_BENCH_QUICK").is_some();
    let mut lab = Lab::new(&LabSpec::new(skep_bench::program()?, 2))?;
    let bench = Bench {
        folder: lab.dir().join("contexts"),
        files: if is_quick { 500 } else { 50_000 },
        megabytes: if is_quick { 10 } else { 1000 },
    };
    bench.write()?;
    lab.hosts[0].start()?;
    let ours = bench.run("skep", &lab.hosts[0])?;
    // Nothing of ours is to run beside the peer.
    lab.hosts[0].stop();
    if let Some(reason) = skep_bench::peer_is_missing() {
        skep_bench::print(&ours, Err(reason));
        return Ok(());
    }
    lab.hosts[1].start_dockerd(&["--bridge="])?;
    let peer = bench.run("dockerd", &lab.hosts[1])?;
    skep_bench::print(&ours, Ok(&peer));
    Ok(())
}

struct Bench {
    folder: PathBuf,
    files: usize,
    megabytes: usize,
}

impl Bench {
    /// Three folders to build from.
    fn write(&self) -> Result<()> {
        let steps: String = (0..10).map(|n| format!("RUN echo {n} > /{n}\n")).collect();
        let folder = |name: &str, text: &str| -> Result<PathBuf> {
            let folder = self.folder.join(name);
            fs::create_dir_all(&folder)?;
            fs::write(folder.join("Dockerfile"), format!("FROM {BASE}\n{text}"))?;
            Ok(folder)
        };
        folder("steps", &steps)?;
        let many = folder("many", "COPY files /files\n")?;
        for number in 0..self.files {
            let inner = many.join(format!("files/{}", number % 250));
            fs::create_dir_all(&inner)?;
            fs::write(inner.join(number.to_string()), number.to_string())?;
        }
        let large = folder("large", "COPY file /file\n")?;
        let mut file = fs::File::create(large.join("file"))?;
        for number in 0..self.megabytes {
            // Nothing that compresses to nothing.
            let mut seed = number as u64 + 1;
            let words = (0..131_072).flat_map(|_| {
                seed ^= seed << 13;
                seed ^= seed >> 7;
                seed ^= seed << 17;
                seed.to_ne_bytes()
            });
            std::io::Write::write_all(&mut file, &words.collect::<Vec<u8>>())?;
        }
        Ok(())
    }

    fn run(&self, side: &'static str, host: &Host) -> Result<Figures> {
        let mut figures = Figures::of(side);
        let config = host.dir.join("docker");
        fs::create_dir_all(&config)?;
        let plugins = skep_testkit::tool("docker-plugins/cli-plugins");
        std::os::unix::fs::symlink(plugins, config.join("cli-plugins"))?;
        host.docker_with_input(&["import", "-", BASE], &images::busybox()?)
            .ok();
        self.build(host, "steps", &[])?;
        let cold = self.build(host, "steps", &["--no-cache"])?;
        figures.add("ten small RUN steps, cold", cold, Unit::Seconds);
        figures.add(
            "  the same, all cached",
            self.build(host, "steps", &[])?,
            Unit::Seconds,
        );
        // Starting Docker's command line takes most of that.
        let own = match side {
            "skep" => {
                let begun = Instant::now();
                host.skep(&["build", "-t", "steps", &self.folder("steps")?])
                    .ok();
                begun.elapsed().as_secs_f64()
            }
            _ => self.build(host, "steps", &[])?,
        };
        figures.add(
            "  the same, with each engine's own command line",
            own,
            Unit::Seconds,
        );
        let first = self.build(host, "many", &[])?;
        let name = format!("context of {} files, new", self.files);
        figures.add(&name, first, Unit::Seconds);
        fs::write(self.folder.join("many/files/7/7"), side)?;
        let changed = self.build(host, "many", &[])?;
        figures.add("  one of them changed", changed, Unit::Seconds);
        let begun = Instant::now();
        let told = self.buildx(host, "large", &[])?;
        figures.add(
            &format!("COPY of {} MB, with its way to the engine", self.megabytes),
            begun.elapsed().as_secs_f64(),
            Unit::Seconds,
        );
        let step = step_seconds(&told, "COPY").context("no COPY step was told")?;
        figures.add("  the step itself, to a tenth", step, Unit::Seconds);
        let (begun, copy) = (Instant::now(), self.folder.join("copy"));
        fs::copy(self.folder.join("large/file"), &copy)?;
        figures.add("  cp of it", begun.elapsed().as_secs_f64(), Unit::Seconds);
        fs::remove_file(copy)?;
        figures.add(
            "daemon after all this (PSS)",
            pss_mb(&daemons(host)),
            Unit::Mb,
        );
        Ok(figures)
    }

    fn folder(&self, name: &str) -> Result<String> {
        let folder = self.folder.join(name);
        Ok(folder.to_str().context("a plain path")?.to_owned())
    }

    /// How long a build takes, with its client.
    fn build(&self, host: &Host, name: &str, flags: &[&str]) -> Result<f64> {
        // What the build before wrote is not to reach the disk meanwhile.
        rustix::fs::sync();
        let begun = Instant::now();
        self.buildx(host, name, flags)?;
        Ok(begun.elapsed().as_secs_f64())
    }

    /// The reported results of a build.
    fn buildx(&self, host: &Host, name: &str, flags: &[&str]) -> Result<String> {
        let folder = self.folder(name)?;
        let mut words = vec!["buildx", "build", "--progress=plain", "-t", name];
        words.extend(flags);
        words.push(&folder);
        let output = host.docker(&words);
        let told = output.stderr.clone();
        output.ok();
        Ok(told)
    }
}

/// How long a step took: `#6 [2/2] COPY file /file`, later `#6 DONE 0.1s`.
fn step_seconds(told: &str, instruction: &str) -> Option<f64> {
    let begins = format!("] {instruction}");
    let step = told.lines().find(|line| line.contains(&begins))?;
    let done = format!("{} DONE ", step.split(' ').next()?);
    let seconds = told.lines().find_map(|line| line.strip_prefix(&done))?;
    seconds.strip_suffix('s')?.parse().ok()
}
