//! `cargo xtask release`: writes the files that a publisher uploads. `docs/internals/releasing.md` lists them.

use std::fs;

use anyhow::{Context as _, Result, bail};

use crate::arm;
use crate::command::run as run_command;
use crate::package::{Build, packaging, target_folder};

const USAGE: &str =
    "usage: cargo xtask release --url ADDRESS --key SSH_KEY [--profile P] [--target T]...";
const LINUX: [&str; 2] = ["x86_64-unknown-linux-gnu", arm::TARGET];
/// It gets only the command line. zig compiles its C code, and links it.
const MACOS: &str = "aarch64-apple-darwin";

pub fn run(args: &[String]) -> Result<()> {
    let (mut url, mut key, mut profile, mut targets) = (None, None, "dist", Vec::new());
    for pair in args.chunks(2) {
        match (pair[0].as_str(), pair.get(1).map(String::as_str)) {
            ("--url", Some(value)) => url = Some(value),
            ("--key", Some(value)) => key = Some(value),
            ("--profile", Some(value)) => profile = value,
            ("--target", Some(value)) if LINUX.contains(&value) || value == MACOS => {
                targets.push(value);
            }
            _ => bail!("{USAGE}\ntargets: {}, {MACOS}", LINUX.join(", ")),
        }
    }
    let (url, key) = url.zip(key).context(USAGE)?;
    if targets.is_empty() {
        targets.extend(LINUX);
    }
    // The builds for the other targets take minutes, so this is checked first.
    if targets.contains(&arm::TARGET) {
        arm::require_library()?;
    }
    let folder = target_folder().join("release-files");
    // All that is in the folder gets signed.
    if folder.exists() {
        fs::remove_dir_all(&folder).with_context(|| format!("remove {}", folder.display()))?;
    }
    let release =
        |step: &str| run_command(packaging(&folder).args([step, "--url", url, "--key", key]));
    // First, because it checks the address and the key.
    release("--begin-release")?;
    let public_key = fs::read_to_string(folder.join("release-key.pub"))?;
    let env = [
        ("SKEP_RELEASE_URL", url),
        ("SKEP_RELEASE_KEY", public_key.trim()),
    ];
    for target in targets {
        let build = Build {
            profile: profile.to_owned(),
            target: target.to_owned(),
        };
        let (program, platform) = if target == MACOS {
            (build.compile("zigbuild", "skep-cli", &env)?, "macos")
        } else {
            let program = build.compile("build", "skep", &env)?;
            build.pack(&program, &folder)?;
            (program, "linux")
        };
        let (machine, _) = target.split_once('-').unwrap_or_default();
        let name = format!("skep-{}-{platform}-{machine}", env!("CARGO_PKG_VERSION"));
        fs::copy(&program, folder.join(name))
            .with_context(|| format!("copy {}", program.display()))?;
    }
    release("--sign-release")
}
