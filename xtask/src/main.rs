//! Developer commands. `cargo xtask` alone lists them.

mod arm;
mod bench;
mod checks;
mod command;
mod compiler;
mod debian;
mod fuzz;
mod package;
mod packages;
mod release;
mod released;
mod sim;
mod soak;
mod suite;
mod tools;

use std::process::ExitCode;

use crate::command::{cargo, run};

const HELP: &str = "\
usage: cargo xtask COMMAND

  quick [CRATE] [FILTER]  builds and runs a part of `test`; by default, the crates with uncommitted changes
  test                    what CI runs: installs the test tools, checks the sources, runs the deterministic tests
  full [CRATE] [FILTER]   all tests, with new seeds; FILTER is a part of a test's name, or an area such as proxy
  check                   format, lints, types, documentation and dependencies
  fmt                     formats the Rust code and the dashboard's JavaScript
  bench [NAME...]         the benchmarks of docs/figures.md, compared with the newest dockerd that runs here
  bench latency           the tests that have a latency goal, one at a time
  arm                     the architecture-specific tests for ARM64, run by qemu-user
  sim [N]                 N Raft simulations (5000) with new seeds, on all cores
  soak [MINUTES]          a swarm under faults with new seeds, for 10 minutes; SKEP_SEED replays one,
                          and with --mixed the workers start with the previous release
  fuzz [NAME] [SECONDS]   coverage-guided fuzzing of the parsers in tests/skep-fuzz, 60 seconds each;
                          --keep adds new inputs to the corpus
  package                 a .deb, an .rpm and a .tar.gz in target/package; --profile P (dist), --target T
  release                 signed packages, programs and an install script in target/release-files;
                          --url ADDRESS, --key SSH_KEY, and optionally --profile P and each --target T
  vm COMMAND              tests the packages on servers in QEMU; without COMMAND, lists its commands
  advisories              checks the dependencies against the security advisories, which it fetches from GitHub
  proto                   regenerates the Rust code of the .proto files
  install                 only installs the test tools
  exec PROGRAM [ARG...]   runs a program with the test tools, as a test is run
";

fn main() -> ExitCode {
    if let Some(code) = compiler::as_rustc() {
        return code;
    }
    let args: Vec<String> = std::env::args().skip(1).collect();
    let Some((name, args)) = args.split_first() else {
        print!("{HELP}");
        return ExitCode::SUCCESS;
    };
    let result = match name.as_str() {
        "test" if args.is_empty() => suite::test(),
        "quick" | "test" => suite::quick(args),
        "full" => suite::full(args),
        "check" => checks::all(),
        "fmt" => checks::format(),
        "fuzz" => fuzz::fuzz(args),
        "bench" if args == ["latency"] => suite::latency(),
        "bench" => bench::run(args),
        "sim" => sim::run(args),
        "soak" => soak::run(args),
        "arm" => arm::test(),
        "package" => package::package(args),
        "release" => release::run(args),
        "vm" => package::vm(args),
        "proto" => run(&mut cargo(&["run", "--quiet", "--package", "skep-codegen"])),
        "advisories" => checks::advisories(),
        "install" => tools::install_with_newest(),
        "exec" => tools::exec(args),
        _ => {
            eprint!("{HELP}");
            return ExitCode::FAILURE;
        }
    };
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("xtask: {error:#}");
            ExitCode::FAILURE
        }
    }
}
