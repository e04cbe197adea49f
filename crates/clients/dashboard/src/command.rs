//! `skep dashboard`, and what belongs to it on the command line.

use skep_cli::{Arity, Command};

use crate::{key_commands, own_page, user_commands};

/// What the command line has for the dashboard.
pub const COMMANDS: &[Command] = &[
    Command {
        path: "dashboard",
        aliases: &[],
        usage: "[OPTIONS]",
        about: "Manage the swarm or this host in a browser",
        arity: Arity::None,
        stops_at_argument: false,
        flags: "--no-open\n-p, --port uint",
        run: |context, matches| Box::pin(own_page::run(context, matches)),
    },
    Command {
        path: "dashboard key create",
        aliases: &["dashboard key add"],
        usage: "[OPTIONS] NAME",
        about: "Create an API key and print it",
        arity: Arity::Exactly(1),
        stops_at_argument: false,
        flags: "--role string=viewer\n--stack string",
        run: |context, matches| Box::pin(key_commands::create(context, matches)),
    },
    Command {
        path: "dashboard key ls",
        aliases: &["dashboard key list"],
        usage: "",
        about: "List API keys and their roles",
        arity: Arity::None,
        stops_at_argument: false,
        flags: "",
        run: |context, matches| Box::pin(key_commands::ls(context, matches)),
    },
    Command {
        path: "dashboard key rm",
        aliases: &["dashboard key remove"],
        usage: "NAME [NAME...]",
        about: "Revoke API keys",
        arity: Arity::AtLeast(1),
        stops_at_argument: false,
        flags: "",
        run: |context, matches| Box::pin(key_commands::rm(context, matches)),
    },
    Command {
        path: "dashboard user add",
        aliases: &[],
        usage: "[OPTIONS] NAME",
        about: "Create a dashboard user",
        arity: Arity::Exactly(1),
        stops_at_argument: false,
        flags: "--no-password\n--password-stdin\n--role string=viewer",
        run: |context, matches| Box::pin(user_commands::add(context, matches)),
    },
    Command {
        path: "dashboard user ls",
        aliases: &["dashboard user list"],
        usage: "",
        about: "List dashboard users and their roles",
        arity: Arity::None,
        stops_at_argument: false,
        flags: "",
        run: |context, matches| Box::pin(user_commands::ls(context, matches)),
    },
    Command {
        path: "dashboard user passwd",
        aliases: &[],
        usage: "[OPTIONS] NAME",
        about: "Change a user's password and end their sessions",
        arity: Arity::Exactly(1),
        stops_at_argument: false,
        flags: "--password-stdin",
        run: |context, matches| Box::pin(user_commands::passwd(context, matches)),
    },
    Command {
        path: "dashboard user rm",
        aliases: &["dashboard user remove"],
        usage: "NAME [NAME...]",
        about: "Remove dashboard users and end their sessions",
        arity: Arity::AtLeast(1),
        stops_at_argument: false,
        flags: "",
        run: |context, matches| Box::pin(user_commands::rm(context, matches)),
    },
];
