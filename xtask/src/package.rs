//! `cargo xtask package` and `cargo xtask vm`: builds the packages, and tests them in virtual machines. Each has its
//! own crate, which is built on demand.

use std::path::PathBuf;
use std::process::Command;

use anyhow::{Context, Result, bail};

use crate::arm;
use crate::command::run;

/// The default target, as in `.cargo/config.toml`.
const TARGET: &str = "x86_64-unknown-linux-gnu";

struct Build {
    profile: String,
    target: String,
}

impl Build {
    /// Parses `--profile P` and `--target T`. Also returns the remaining arguments.
    fn take(args: &[String]) -> Result<(Self, Vec<String>)> {
        let mut build = Self {
            profile: "dist".to_owned(),
            target: match std::env::var("VM_ARCH").as_deref() {
                Ok("arm64") => arm::TARGET.to_owned(),
                _ => TARGET.to_owned(),
            },
        };
        let mut rest = Vec::new();
        let mut args = args.iter();
        while let Some(arg) = args.next() {
            let field = match arg.as_str() {
                "--profile" => &mut build.profile,
                "--target" => &mut build.target,
                _ => {
                    rest.push(arg.clone());
                    continue;
                }
            };
            field.clone_from(
                args.next()
                    .with_context(|| format!("{arg} needs a value"))?,
            );
        }
        Ok((build, rest))
    }

    /// Builds and packages the program.
    fn run(&self) -> Result<()> {
        let Self { profile, target } = self;
        let mut cargo = Command::new("cargo");
        cargo.args(["build", "--package", "skep"]);
        cargo.args(["--profile", profile, "--target", target]);
        if target.starts_with("aarch64") {
            arm::prepare(&mut cargo)?;
        }
        run(&mut cargo)?;
        let folder = std::env::var_os("CARGO_TARGET_DIR").unwrap_or_else(|| "target".into());
        let folder = PathBuf::from(folder);
        let name = if profile == "dev" { "debug" } else { profile };
        let program = folder.join(target).join(name).join("skep");
        let mut command = Command::new("cargo");
        command
            .args([
                "run",
                "--quiet",
                "--package",
                "skep-packaging",
                "--",
                "--program",
            ])
            .arg(program)
            .arg("--out")
            .arg(folder.join("package"));
        if profile == "dev" {
            command.arg("--quick");
        }
        run(&mut command)
    }
}

/// `cargo xtask package [--profile P] [--target T]`.
pub fn package(args: &[String]) -> Result<()> {
    let (build, rest) = Build::take(args)?;
    if let Some(word) = rest.first() {
        bail!("unexpected argument {word}");
    }
    build.run()
}

/// `cargo xtask vm …`. Without `--deb`, `test` and `bench` build the packages first.
pub fn vm(args: &[String]) -> Result<()> {
    let mut args = args.to_vec();
    let needs_packages = args
        .first()
        .is_some_and(|verb| verb == "test" || verb == "bench");
    if needs_packages && !args.iter().any(|arg| arg == "--deb") {
        let (build, rest) = Build::take(&args)?;
        build.run()?;
        args = rest;
    }
    let mut command = Command::new("cargo");
    command.args(["run", "--quiet", "--package", "skep-vm", "--"]);
    run(command.args(args))
}
