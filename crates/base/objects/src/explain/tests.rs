use super::*;

#[track_caller]
fn check(failure: &TaskFailure<'_>, wanted: &str) {
    assert_eq!(failure.why(), wanted, "{failure:?}");
}

fn exit(exit_code: i32, message: &str, memory_limit: i64) -> TaskFailure<'_> {
    let err = "task: non-zero exit (1)";
    TaskFailure {
        err,
        message,
        exit_code,
        memory_limit,
        ..TaskFailure::default()
    }
}

#[test]
fn a_container_ended_by_itself_or_was_killed() {
    check(&exit(1, "started", 0), "ended with exit code 1");
    check(
        &exit(127, "started", 0),
        "ended with exit code 127: a program was not found",
    );
    check(&exit(137, "started", 0), "was killed (exit code 137)");
    let limit = 8 << 20;
    check(
        &exit(137, OUT_OF_MEMORY, limit),
        "was killed: it exceeded its memory limit of 8 MB",
    );
    check(
        &exit(137, "started", limit),
        "was killed, most likely for exceeding its memory limit of 8 MB",
    );
    check(
        &exit(137, OUT_OF_MEMORY, 0),
        "was killed: its node had no memory left",
    );
    check(&TaskFailure::default(), "");
}

#[test]
fn what_a_node_refused_is_named() {
    for (err, wanted) in [
        (
            "task: non-zero exit (137): dockerexec: unhealthy container",
            "was stopped: its health check failed",
        ),
        (
            "No such image: nginx:nosuch",
            "the image `nginx:nosuch` was not found, or its registry requires a login",
        ),
        (
            "starting container failed: failed to create task: exec: \"nope\": executable file not found in $PATH: unknown",
            "the program `nope` is not in its image",
        ),
        (
            "invalid mount config for type \"bind\": bind source path does not exist: /data",
            "its node has no folder `/data`",
        ),
        (
            "starting container failed: Bind for 0.0.0.0:8080 failed: port is already allocated",
            "port 8080 of its node is taken",
        ),
        ("something new", "something new"),
    ] {
        check(
            &TaskFailure {
                err,
                ..TaskFailure::default()
            },
            wanted,
        );
    }
}

#[test]
fn a_task_without_a_node_says_what_is_missing() {
    let constraints = ["node.labels.ssd == yes".to_owned()];
    let with = |err| TaskFailure {
        err,
        constraints: &constraints,
        reserved_memory: 4 << 30,
        reserved_nano_cpus: 1_500_000_000,
        ..TaskFailure::default()
    };
    for (err, wanted) in [
        (
            "no suitable node (scheduling constraints not satisfied on 3 nodes)",
            "no node has `node.labels.ssd==yes`",
        ),
        (
            "no suitable node (insufficient resources on 1 node)",
            "no node has 4 GB of memory and 1.5 processors left to reserve",
        ),
        (
            "no suitable node (scheduling constraints not satisfied on 2 nodes; 1 node not available for new tasks)",
            "no node can take it: 2 nodes lack `node.labels.ssd==yes`, 1 node takes no new tasks",
        ),
        (
            "no suitable node (2 nodes not available for new tasks)",
            "no node takes new tasks: they are down, drained or paused",
        ),
        ("no suitable node", "no node accepts tasks"),
        (
            "no suitable node (missing plugin on 1 node): a detail",
            "no node has the plugin that it needs: a detail",
        ),
    ] {
        check(&with(err), wanted);
    }
}

#[test]
fn a_refusal_says_what_to_do() {
    for (text, wanted) in [
        (
            "rpc error: code = InvalidArgument desc = name must be valid as a DNS name component",
            "A name has letters, digits, `-` and `_`, and begins and ends with a letter or digit.",
        ),
        (
            "rpc error: code = InvalidArgument desc = port '80' is already in use by service 'web' (abc) as an ingress port",
            "web publishes port 80 already.",
        ),
        ("Error response from daemon: something new", "something new"),
    ] {
        assert_eq!(refusal(text), wanted);
    }
}

#[test]
fn sizes_are_those_that_users_gave() {
    for (bytes, wanted) in [
        (8 << 20, "8 MB"),
        (2 << 30, "2 GB"),
        (500_000_000, "500 MB"),
        (7, "7 bytes"),
    ] {
        assert_eq!(size(bytes), wanted);
    }
}
