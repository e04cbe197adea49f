//! `cargo xtask package` and `cargo xtask vm`: builds the packages, and tests them in virtual machines. Each has its
//! own crate, which is built on demand.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, bail};

use crate::arm;
use crate::command::run;

pub struct Build {
    pub profile: String,
    pub target: String,
}

impl Build {
    /// Parses `--profile P` and `--target T`. Also returns the remaining arguments.
    fn take(args: &[String]) -> Result<(Self, Vec<String>)> {
        let mut build = Self {
            profile: "dist".to_owned(),
            target: match std::env::var("VM_ARCH").as_deref() {
                Ok("arm64") => arm::TARGET.to_owned(),
                _ => format!("{}-unknown-linux-gnu", std::env::consts::ARCH),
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

    /// Builds the program of a package with `cargo VERB` and these variables. Returns its path.
    pub fn compile(&self, verb: &str, package: &str, env: &[(&str, &str)]) -> Result<PathBuf> {
        let Self { profile, target } = self;
        let mut cargo = Command::new("cargo");
        cargo.args([verb, "--locked", "--package", package]);
        cargo.args(["--profile", profile, "--target", target]);
        if target == arm::TARGET {
            arm::prepare(&mut cargo)?;
        }
        run(cargo.envs(env.iter().copied()))?;
        let name = if profile == "dev" { "debug" } else { profile };
        Ok(target_folder().join(target).join(name).join(package))
    }

    /// Writes the packages of a program into a folder.
    pub fn pack(&self, program: &Path, folder: &Path) -> Result<()> {
        let mut command = packaging(folder);
        command.arg("--program").arg(program);
        if self.profile == "dev" {
            command.arg("--quick");
        }
        run(&mut command)
    }

    fn run(&self) -> Result<()> {
        let program = self.compile("build", "skep", &[])?;
        self.pack(&program, &target_folder().join("package"))
    }
}

pub fn target_folder() -> PathBuf {
    std::env::var_os("CARGO_TARGET_DIR").map_or_else(|| "target".into(), PathBuf::from)
}

/// The program that writes packages into `folder`.
pub fn packaging(folder: &Path) -> Command {
    let mut command = Command::new("cargo");
    command.args([
        "run",
        "--quiet",
        "--package",
        "skep-packaging",
        "--",
        "--out",
    ]);
    command.arg(folder);
    command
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
