//! What a container may and may not do, and what its shim bears. Needs root and busybox-static.

mod clients;
mod execs;
mod files;
mod logs;

use std::fs;

use crate::support::{Bundle, harness, wait_until};
use serde_json::json;
use skep_runtime::cgroup::Cgroup;
use skep_runtime::shim::protocol::{Kind, Refusal, RefusalKind, Request, encode};
use skep_runtime::shim::{ShimError, ShimState};

fn started(bundle: &Bundle) -> ShimState {
    let state = bundle.create().unwrap_or_else(|e| panic!("create: {e}"));
    bundle.connect().call(&Request::Start).unwrap();
    state
}

fn kill(bundle: &Bundle) {
    bundle
        .connect()
        .call(&Request::Signal {
            signal: 9,
            exec: None,
            all: false,
        })
        .unwrap();
}

fn stdin_frame(text: &[u8]) -> Vec<u8> {
    let mut frame = Vec::new();
    encode(Kind::Stdin, text, &mut frame);
    frame
}

#[test]
fn dockers_default_filter_is_in_force() {
    let mut bundle = Bundle::shell(
        "grep Seccomp: /proc/self/status; unshare -U true; umount /proc; mount -t tmpfs x /tmp; ls / > /dev/null && echo fine",
    );
    let caps = bundle.config["process"]["capabilities"]["bounding"].clone();
    let caps: Vec<&str> = caps
        .as_array()
        .unwrap()
        .iter()
        .map(|c| c.as_str().unwrap())
        .collect();
    let dir = bundle.dir.clone();
    bundle.spec.seccomp_filter = Some(skep_runtime::seccomp::default_filter(caps, &dir).unwrap());
    let outcome = bundle.run();
    assert_eq!(outcome.stdout, "Seccomp:\t2\nfine\n");
    assert_eq!(
        outcome.stderr.matches("Operation not permitted").count()
            + outcome.stderr.matches("ermission denied").count(),
        3,
        "{}",
        outcome.stderr
    );
}

#[test]
fn rights_that_the_host_lacks_are_left_out_and_limits_cut_down() {
    // CAP_SYS_RESOURCE may be missing here, and asking for every capability must not fail for it.
    let all = json!([
        "CAP_SYS_ADMIN",
        "CAP_SYS_RESOURCE",
        "CAP_CHOWN",
        "CAP_NET_ADMIN",
        "CAP_CHECKPOINT_RESTORE"
    ]);
    let bundle = Bundle::shell(
        "ulimit -n; ulimit -Hn; cat /proc/self/oom_score_adj > /dev/null && echo ran",
    )
    .set(
        "/process/capabilities",
        json!({ "bounding": all, "effective": all, "permitted": all }),
    )
    .set("/process/oomScoreAdj", json!(-500))
    .set(
        "/process/rlimits",
        json!([{ "type": "RLIMIT_NOFILE", "soft": 5_000_000_000u64, "hard": 5_000_000_000u64 }]),
    );
    let outcome = bundle.run();
    assert_eq!(outcome.exit.code, 0, "{}", outcome.stderr);
    assert!(outcome.stdout.ends_with("ran\n"));
}

#[test]
fn the_init_reaps_orphans_passes_signals_and_keeps_the_code() {
    let with_init = |script: &str| {
        let bundle = Bundle::new(&["/sbin/docker-init", "--", "sh", "-c", script]);
        bundle.add_mount(json!({
            "destination": "/sbin/docker-init", "type": "bind", "source": harness(), "options": ["bind", "ro"]
        }))
    };
    let outcome = with_init("(sleep 0 & exec true) ; echo $$; exit 5").run();
    assert_eq!((outcome.stdout.as_str(), outcome.exit.code), ("2\n", 5));
    let bundle = with_init("trap 'exit 9' TERM; echo up > /tmp/up; while :; do sleep 1; done");
    started(&bundle);
    let attached = bundle.attach();
    wait_until("the trap is set", || {
        bundle.rootfs().join("tmp/up").exists()
    });
    bundle
        .connect()
        .call(&Request::Signal {
            signal: 15,
            exec: None,
            all: false,
        })
        .unwrap();
    assert_eq!(bundle.wait(attached).exit.code, 9);
}

#[test]
fn a_paused_container_stands_still_and_refuses_execs() {
    let bundle = Bundle::new(&["sleep", "1000"]);
    let state = started(&bundle);
    let cgroup = Cgroup::open(state.cgroup.clone());
    cgroup.freeze().unwrap();
    assert!(cgroup.is_frozen());
    let Err(ShimError::Refused(Refusal { kind, message })) = bundle.exec("e", &["true"]) else {
        panic!("ran")
    };
    assert_eq!(
        (kind, message.as_str()),
        (RefusalKind::Conflict, "the container is paused")
    );
    cgroup.thaw().unwrap();
    assert_eq!(
        bundle.wait(bundle.exec("e", &["true"]).unwrap()).exit.code,
        0
    );
    // A kill gets through a pause.
    cgroup.freeze().unwrap();
    let attached = bundle.attach();
    kill(&bundle);
    assert_eq!(bundle.wait(attached).exit.code, 137);
    bundle.wait_for_shim(&state);
    bundle.assert_clean();
}

#[test]
fn limits_change_while_it_runs_and_consumption_is_read() {
    let bundle = Bundle::shell("while :; do :; done");
    let state = started(&bundle);
    let cgroup = Cgroup::open(state.cgroup.clone());
    for limit in [64, 32, 128] {
        let bytes = limit << 20;
        let resources = json!({ "memory": { "limit": bytes, "swap": bytes * 2 }, "pids": { "limit": limit }, "cpu": { "shares": 512 } });
        cgroup
            .apply(&serde_json::from_value(resources).unwrap())
            .unwrap();
        let stats = cgroup.stats().unwrap();
        assert_eq!(stats.memory_limit_bytes, Some(bytes));
        assert_eq!(stats.pids_limit, Some(limit));
        assert!(stats.memory_usage_bytes > 0 && stats.pids_current == 1);
    }
    let before = cgroup.stats().unwrap().cpu_total_ns;
    wait_until("cpu time passes", || {
        cgroup.stats().unwrap().cpu_total_ns > before + 1_000_000
    });
    assert_eq!(cgroup.pids().unwrap(), [state.pid]);
}

#[test]
fn the_out_of_memory_killer_is_noticed() {
    let limit = 16 << 20;
    let mut bundle = Bundle::shell("dd if=/dev/zero of=/dev/shm/x bs=1M count=64");
    bundle.config["linux"]["resources"]["memory"] = json!({ "limit": limit });
    let outcome = bundle.run();
    assert!(outcome.exit.oom_killed && outcome.saw_oom, "{outcome:?}");
}

#[test]
fn lists_of_processes_tell_what_a_shim_is() {
    let bundle = Bundle::new(&["sleep", "1000"]);
    let state = started(&bundle);
    let name = std::fs::read_to_string(format!("/proc/{}/comm", state.shim_pid));
    assert_eq!(name.unwrap(), "skep-shim\n");
}

#[test]
fn processes_outside_the_pid_namespace_end_with_the_container() {
    let namespaces =
        json!([{ "type": "mount" }, { "type": "network" }, { "type": "uts" }, { "type": "ipc" }]);
    let bundle =
        Bundle::shell("sleep 1000 & echo started; exit 6").set("/linux/namespaces", namespaces);
    let outcome = bundle.run();
    assert_eq!(
        (outcome.stdout.as_str(), outcome.exit.code),
        ("started\n", 6)
    );
    bundle.wait_for_shim(&ShimState::load(&bundle.dir).unwrap().unwrap());
    bundle.assert_clean();
}

#[test]
fn a_signal_can_reach_every_process() {
    let bundle = Bundle::shell(
        "(trap 'echo child; exit' USR1; echo c > /tmp/c; while :; do sleep 0.01; done) & trap 'echo parent' USR1; echo p > /tmp/p; wait; wait",
    );
    started(&bundle);
    let attached = bundle.attach();
    wait_until("both are ready", || {
        ["tmp/c", "tmp/p"]
            .iter()
            .all(|f| bundle.rootfs().join(f).exists())
    });
    bundle
        .connect()
        .call(&Request::Signal {
            signal: 10,
            exec: None,
            all: true,
        })
        .unwrap();
    let outcome = bundle.wait(attached);
    let mut lines: Vec<&str> = outcome.stdout.lines().collect();
    lines.sort_unstable();
    assert_eq!(lines, ["child", "parent"]);
}

#[test]
fn a_program_begins_with_no_signal_blocked_or_ignored() {
    // The C library keeps two signals for itself: they are as whoever started the daemon had them.
    const OWN: u64 = 0b11 << 31;
    let script = "exec sed -n 's/^Sig[BI][lg][kn]:\\t//p' /proc/self/status";
    let outcome = Bundle::shell(script).run();
    let sets = outcome.stdout.lines();
    let sets: Vec<u64> = sets
        .map(|set| u64::from_str_radix(set, 16).unwrap() & !OWN)
        .collect();
    assert_eq!(sets, [0, 0], "{}", outcome.stdout);
}

#[test]
fn a_program_that_cannot_be_executed_ends_with_255_and_says_why() {
    let bundle = Bundle::new(&["/garbage"]);
    fs::write(bundle.rootfs().join("garbage"), "\x7fELF nonsense").unwrap();
    fs::set_permissions(
        bundle.rootfs().join("garbage"),
        std::os::unix::fs::PermissionsExt::from_mode(0o755),
    )
    .unwrap();
    let outcome = bundle.run();
    assert_eq!(
        (outcome.stderr.as_str(), outcome.exit.code),
        ("exec /garbage: exec format error\n", 255)
    );
}

#[test]
fn new_namespaces_of_every_kind_are_given() {
    let kinds = ["mnt", "net", "uts", "pid", "ipc", "cgroup"];
    let bundle = Bundle::shell("for n in mnt net uts pid ipc cgroup; do readlink /proc/self/ns/$n; done; cat /proc/self/cgroup | grep -c ':/$'; hostname; cat /proc/sys/kernel/domainname")
        .set("/domainname", "example".into())
        .set(
        "/linux/namespaces",
        json!([
            { "type": "mount" }, { "type": "network" }, { "type": "uts" }, { "type": "pid" }, { "type": "ipc" }, { "type": "cgroup" },
        ]),
    );
    let outcome = bundle.run();
    let lines: Vec<&str> = outcome.stdout.lines().collect();
    for (kind, line) in kinds.iter().zip(&lines) {
        let own = fs::read_link(format!("/proc/self/ns/{kind}")).unwrap();
        assert!(
            line.starts_with(kind) && *line != own.to_str().unwrap(),
            "{line}"
        );
    }
    assert_eq!(lines[6..], ["10", "box", "example"], "{}", outcome.stderr);
}
