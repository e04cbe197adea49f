//! `skep playground`: a swarm of several hosts on this machine, serving a web page.
//!
//! The hosts are network namespaces (see `skep-lab`). The page's image is this program itself. The
//! process that the user starts only supervises (`parent`). Its child creates the hosts (`hosts`),
//! so that everything is removed even if the child is killed.

mod dashboard;
mod demo;
mod guide;
mod hosts;
mod image;
mod names;
mod options;
mod parent;

use std::process::ExitCode;

pub use demo::main as demo_main;
use options::Options;

/// Runs the playground with the flags in `args`.
pub fn main(args: &[String]) -> ExitCode {
    if args.iter().any(|arg| arg == "--help" || arg == "-h") {
        print!("{}", options::USAGE);
        return ExitCode::SUCCESS;
    }
    let result = Options::parse(args).and_then(|options| match &options.place {
        Some(dir) => hosts::run(&options, dir).map(|()| ExitCode::SUCCESS),
        None => parent::run(args),
    });
    result.unwrap_or_else(|error| {
        eprintln!("skep playground: {error:#}");
        ExitCode::FAILURE
    })
}
