//! Writes the packages, and the other files of a release. `cargo xtask package` and `release` run this program.

use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::{Context, Result, bail};
use skep_packaging::Order;
use skep_packaging::release::Release;

const HELP: &str = "\
usage: skep-packaging --out FOLDER --program FILE [--version VERSION] [--quick]
       skep-packaging --out FOLDER --begin-release|--sign-release --url ADDRESS --key SSH_KEY

Writes a .deb, an .rpm and a .tar.gz of a program `skep` into a folder. --quick compresses less.
--begin-release writes the install script and the licences, and --sign-release signs all files in the folder.
";

fn main() -> ExitCode {
    match run(&Vec::from_iter(std::env::args().skip(1))) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("skep-packaging: {error:#}");
            ExitCode::FAILURE
        }
    }
}

fn run(args: &[String]) -> Result<()> {
    let (mut program, mut folder, mut version, mut level) = (None, None, None, 9);
    let (mut url, mut key) = (None, None);
    let mut release_step: Option<fn(&Release) -> Result<()>> = None;
    let mut args = args.iter();
    while let Some(arg) = args.next() {
        let mut value = || args.next().with_context(|| format!("{arg} needs a value"));
        match arg.as_str() {
            "--program" => program = Some(PathBuf::from(value()?)),
            "--out" => folder = Some(PathBuf::from(value()?)),
            "--version" => version = Some(value()?.clone()),
            "--quick" => level = 1,
            "--url" => url = Some(value()?.clone()),
            "--key" => key = Some(PathBuf::from(value()?)),
            "--begin-release" => release_step = Some(Release::begin),
            "--sign-release" => release_step = Some(Release::sign),
            _ => bail!("{arg}?\n\n{HELP}"),
        }
    }
    let folder = folder.context(HELP)?;
    if let Some(step) = release_step {
        let (url, key) = url.zip(key).context(HELP)?;
        return step(&Release { folder, url, key });
    }
    let order = Order {
        program: program.context(HELP)?,
        folder,
        version,
        level,
    };
    for file in skep_packaging::write(&order)? {
        println!("{}", file.display());
    }
    Ok(())
}
