//! `service`: services of a swarm.

mod create;
mod domains;
mod drain;
mod extras;
mod flags;
mod history;
pub(crate) mod image_digest;
mod inspect;
mod list;
mod log_lines;
mod log_search;
mod logs;
mod move_data;
mod pretty;
mod progress;
mod references;
mod spec;
mod tasks;
mod traffic;
mod update;
mod update_container;
mod update_lists;
mod update_spec;
mod values;

pub(super) use self::create::{is_applied, not_updated, stored_auth, unpinned, warnings};
pub(super) use self::drain::await_drained_data;
pub(super) use self::extras::set_strategy;
pub(super) use self::list::print_services;
pub(super) use self::log_search::print_search;
pub(super) use self::logs::{LOG_FLAGS, print_logs};
pub(super) use self::progress::{Rollback, wait};
pub(super) use self::tasks::{given_filters, print_tasks};
pub(super) use self::values::tagged;
use crate::grammar::{Arity, Command};

pub(super) const COMMANDS: &[Command] = &[
    Command {
        path: "service create",
        aliases: &[],
        usage: "[OPTIONS] IMAGE [COMMAND] [ARG...]",
        about: "Run an image as a service on the swarm",
        arity: Arity::AtLeast(1),
        stops_at_argument: true,
        flags: flags::CREATE,
        run: |context, matches| Box::pin(create::run(context, matches)),
    },
    Command {
        path: "service ls",
        aliases: &["service list"],
        usage: "[OPTIONS]",
        about: "Show the swarm's services",
        arity: Arity::None,
        stops_at_argument: false,
        flags: "-f, --filter filter\n--format string\n-q, --quiet",
        run: |context, matches| Box::pin(list::run(context, matches)),
    },
    Command {
        path: "service ps",
        aliases: &[],
        usage: "[OPTIONS] SERVICE [SERVICE...]",
        about: "Show the tasks of services",
        arity: Arity::AtLeast(1),
        stops_at_argument: false,
        flags: "-f, --filter filter\n--format string\n--no-resolve\n--no-trunc\n-q, --quiet",
        run: |context, matches| Box::pin(tasks::run(context, matches)),
    },
    Command {
        path: "service inspect",
        aliases: &[],
        usage: "[OPTIONS] SERVICE [SERVICE...]",
        about: "Show the details of services",
        arity: Arity::AtLeast(1),
        stops_at_argument: false,
        flags: "-f, --format string\n--pretty",
        run: |context, matches| Box::pin(inspect::run(context, matches)),
    },
    Command {
        path: "service update",
        aliases: &[],
        usage: "[OPTIONS] SERVICE",
        about: "Change a service, and roll the change out",
        arity: Arity::Exactly(1),
        stops_at_argument: false,
        flags: flags::UPDATE,
        run: |context, matches| Box::pin(update::run(context, matches)),
    },
    Command {
        path: "service scale",
        aliases: &[],
        usage: "SERVICE=REPLICAS [SERVICE=REPLICAS...]",
        about: "Set how many replicas services have",
        arity: Arity::AtLeast(1),
        stops_at_argument: false,
        flags: "-d, --detach",
        run: |context, matches| Box::pin(update::scale(context, matches)),
    },
    Command {
        path: "service rollback",
        aliases: &[],
        usage: "[OPTIONS] SERVICE",
        about: "Undo a service's last update",
        arity: Arity::Exactly(1),
        stops_at_argument: false,
        flags: "-d, --detach\n-q, --quiet",
        run: |context, matches| Box::pin(update::rollback(context, matches)),
    },
    Command {
        path: "service promote",
        aliases: &[],
        usage: "[OPTIONS] SERVICE",
        about: "Accept the canary of a service, and continue its update",
        arity: Arity::Exactly(1),
        stops_at_argument: false,
        flags: "-d, --detach\n-q, --quiet",
        run: |context, matches| Box::pin(traffic::promote(context, matches)),
    },
    Command {
        path: "service maintenance",
        aliases: &[],
        usage: "[OPTIONS] SERVICE [MESSAGE]",
        about: "Answer the requests of a service with 503 and a message",
        arity: Arity::Between(1, 2),
        stops_at_argument: false,
        flags: "--off",
        run: |context, matches| Box::pin(traffic::maintenance(context, matches)),
    },
    Command {
        path: "service rebalance",
        aliases: &[],
        usage: "[OPTIONS] SERVICE [SERVICE...]",
        about: "Redistribute the tasks of services across the available nodes",
        arity: Arity::AtLeast(1),
        stops_at_argument: false,
        flags: "-d, --detach\n-q, --quiet",
        run: |context, matches| Box::pin(update::rebalance(context, matches)),
    },
    Command {
        path: "service move",
        aliases: &[],
        usage: "[OPTIONS] SERVICE[.SLOT] NODE",
        about: "Move a service's task to another node, with its local volumes",
        arity: Arity::Exactly(2),
        stops_at_argument: false,
        flags: "-d, --detach\n--no-copy",
        run: |context, matches| Box::pin(move_data::run(context, matches)),
    },
    Command {
        path: "service history",
        aliases: &[],
        usage: "[OPTIONS] SERVICE",
        about: "Show the failures, scheduled runs and pre-deploy hooks of a service",
        arity: Arity::Exactly(1),
        stops_at_argument: false,
        flags: "--format string",
        run: |context, matches| Box::pin(history::run(context, matches)),
    },
    Command {
        path: "service logs",
        aliases: &[],
        usage: "[OPTIONS] SERVICE|TASK",
        about: "Print the output of a service's tasks, or of one",
        arity: Arity::Exactly(1),
        stops_at_argument: false,
        flags: LOG_FLAGS,
        run: |context, matches| Box::pin(logs::run(context, matches)),
    },
    Command {
        path: "service purge-logs",
        aliases: &[],
        usage: "SERVICE",
        about: "Delete the logs that nodes keep of a service",
        arity: Arity::Exactly(1),
        stops_at_argument: false,
        flags: "",
        run: |context, matches| Box::pin(log_search::purge(context, matches)),
    },
    Command {
        path: "service rm",
        aliases: &["service remove"],
        usage: "SERVICE [SERVICE...]",
        about: "Delete services, and stop their tasks",
        arity: Arity::AtLeast(1),
        stops_at_argument: false,
        flags: "",
        run: |context, matches| Box::pin(list::rm(context, matches)),
    },
];
