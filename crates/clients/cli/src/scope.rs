//! Decides which of a context's managers may serve a command.

use skep_client::Scope;

use crate::grammar::Matches;

/// A command that is not listed stays on the first manager, where it cannot change the wrong host's objects.
pub(crate) fn of(path: &str, matches: &Matches) -> Scope {
    match path.split_once(' ').unwrap_or((path, "")) {
        ("swarm", "init" | "join" | "leave" | "move" | "restore") => Scope::FirstHost,
        ("node", _) if matches.args().iter().any(|it| it == "self") => Scope::FirstHost,
        ("image", _) if matches.given("swarm") && matches.flag("swarm") => Scope::Swarm,
        ("volume", _) if matches.given("node") => Scope::Swarm,
        (
            "swarm" | "node" | "service" | "stack" | "secret" | "config" | "certificate"
            | "dashboard" | "login" | "search",
            _,
        )
        | ("volume", "promote" | "update" | "backups" | "backup check" | "test-restore") => {
            Scope::Swarm
        }
        // They read, or add what the whole swarm can use. A network holds no data.
        ("inspect" | "version", _)
        | (_, "ls" | "inspect" | "info" | "events" | "df" | "history" | "logs" | "stats" | "top")
        | ("image", "build" | "pull" | "load" | "import")
        | ("network", "create" | "rm") => Scope::AnyHost,
        _ => Scope::FirstHost,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cmd::commands;
    use crate::grammar::{find, parse};

    #[test]
    fn commands_that_change_a_host_never_go_to_another() {
        for (scope, lines) in [
            (
                Scope::FirstHost,
                "volume rm v,volume restore v,volume prune,system prune,rm c,rmi i,push i,run i,exec c ls,swarm leave,node update self",
            ),
            (
                Scope::AnyHost,
                "ps,volume ls,info,inspect x,build .,network create n",
            ),
            (
                Scope::Swarm,
                "service ls,stack rm s,node rm n,swarm doctor,rmi --swarm i,volume promote v,volume restore --node n v",
            ),
        ] {
            let all = commands();
            for line in lines.split(',') {
                let words: Vec<String> = line.split(' ').map(str::to_owned).collect();
                let (command, used) = find(&all, &words).unwrap();
                let matches = parse(command, "", &words[used..]).unwrap();
                assert_eq!(of(command.path, &matches), scope, "{line}");
            }
        }
    }
}
