//! Docker's command line over the Engine API: the grammar, and what each command prints. It knows HTTP and nouns only, so that Docker's own command line stays an equal client.
//!
//! - `root`: finds the command that the words name, with the help of `grammar`.
//! - `cmd`: the commands, one file per verb or noun.
//! - `opts`: values of flags with a grammar of their own: mounts, ports, networks.
//! - `compose`: stack files.
//! - `output`: tables, templates, durations and sizes as Docker prints them.
//!
//! Other crates add commands of their own ([`main_with`], [`Command`]), which use [`Context`], [`prompt`] and
//! [`table`], and deploy stack files without a command line ([`StackText`], [`GitDeployment`]).

mod caller;
mod cmd;
mod completion;
mod compose;
mod config;
mod context;
mod credentials;
mod daemon_support;
mod error;
#[doc(hidden)]
pub mod fuzz;
mod grammar;
mod json;
mod manual;
mod opts;
mod output;
mod plugin;
mod program;
mod prompt;
mod root;
mod root_flags;
mod scope;
mod stored_context;
#[doc(hidden)]
pub mod surface;

use std::process::ExitCode;

use skep_client::BROKEN_PIPE;

pub use cmd::stack::{GitDeployment, StackText};
pub use context::Context;
pub use grammar::{Arity, Command, Matches};
pub use opts::registry_auth;
pub use output::table;
pub use prompt::{Echo, prompt};

/// Exits silently when the reader of the output is gone (`docker ps | head`). Otherwise printing would
/// panic.
fn end_on_broken_pipe() {
    let before = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        let payload = panic.payload();
        let text = payload.downcast_ref::<String>().map_or("", String::as_str);
        if text.starts_with("failed printing to std") && text.contains("Broken pipe") {
            #[allow(clippy::exit, clippy::disallowed_methods)]
            // printing cannot return an error
            std::process::exit(i32::from(BROKEN_PIPE));
        }
        before(panic);
    }));
}

/// Runs the command line; `args` begins with the program's name.
pub fn main(args: &[String]) -> ExitCode {
    main_with(args, &[])
}

/// The same in a program that has no daemon, and so cannot be installed on servers.
pub fn main_without_daemon(args: &[String]) -> ExitCode {
    program::set_without_daemon();
    main(args)
}

/// The same with commands of other crates, unless the program is called as `docker`.
pub fn main_with(args: &[String], more: &'static [&'static [Command]]) -> ExitCode {
    end_on_broken_pipe();
    program::set_name(args.first().map_or("", String::as_str));
    if program::is_skep() {
        cmd::add(more);
    }
    let runtime = match tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
    {
        Ok(runtime) => runtime,
        Err(error) => {
            eprintln!("start the runtime: {error}");
            return ExitCode::FAILURE;
        }
    };
    let result = runtime.block_on(root::run(args.get(1..).unwrap_or_default()));
    // A pending read of the terminal must not delay the exit.
    runtime.shutdown_background();
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            if !error.message.is_empty() {
                eprintln!("{}", error.message);
            }
            ExitCode::from(error.code)
        }
    }
}
