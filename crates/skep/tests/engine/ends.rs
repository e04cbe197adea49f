//! How a container ends, and what each client learns of it.

use std::time::Duration;

use futures::StreamExt;
use skep_engine::{AttachOptions, Phase, WaitCondition};
use skep_objects::ErrorKind;
use skep_objects::api::container::{HostConfig, RestartPolicy};

use crate::engine::bench::{Bench, command, none, shell};

/// Longer than anything here takes on a busy machine.
const END_TIMEOUT: Duration = Duration::from_secs(60);

fn always() -> HostConfig {
    HostConfig {
        restart_policy: RestartPolicy {
            name: "always".to_owned(),
            maximum_retry_count: 0,
        },
        ..none()
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_wait_is_over_at_each_end_though_the_container_is_started_again() {
    let bench = Bench::new().await;
    let id = bench
        .start(
            "",
            "test -f /tmp/again; code=$((3 + $?)); touch /tmp/again; sleep 0.5; exit $code",
            always(),
        )
        .await;
    for (condition, code) in [(WaitCondition::NotRunning, 4), (WaitCondition::NextExit, 3)] {
        let end = bench.engine.wait(&id, condition).unwrap();
        let end = tokio::time::timeout(END_TIMEOUT, end)
            .await
            .expect("an end");
        assert_eq!(end.status_code, code, "{condition:?}");
    }
    bench.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_exit_code_is_there_when_the_output_ends() {
    let bench = Bench::new().await;
    for _ in 0..10 {
        let id = bench.create(shell("echo line; exit 7"), none()).await;
        let options = AttachOptions {
            stream: true,
            stdout: true,
            ..AttachOptions::default()
        };
        let attached = bench.engine.attach(&id, &options).await.unwrap();
        bench.engine.start(&id).await.unwrap();
        let pieces: Vec<_> = attached.output.collect().await;
        let state = bench.engine.inspect(&id, false).await.unwrap().state;
        assert_eq!(pieces.len(), 1);
        assert_eq!((state.status.as_str(), state.exit_code), ("exited", 7));
    }
    bench.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_start_that_failed_is_no_run() {
    let bench = Bench::new().await;
    let never = bench.create(command(&["nothing"]), always()).await;
    bench.engine.start(&never).await.unwrap_err();
    let state = bench.engine.inspect(&never, false).await.unwrap().state;
    assert_eq!((state.status.as_str(), state.exit_code), ("created", 127));
    assert_eq!(state.finished_at, "0001-01-01T00:00:00Z");

    let script = "rm /bin/sh";
    let once = bench.start("", script, none()).await;
    bench.phase(&once, Phase::Exited).await;
    bench.engine.start(&once).await.unwrap_err();
    let state = bench.engine.inspect(&once, false).await.unwrap().state;
    assert_eq!((state.status.as_str(), state.exit_code), ("exited", 127));
    bench.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_namespace_that_cannot_be_joined_is_reported_in_full() {
    let bench = Bench::new().await;
    let other = bench.create(command(&["true"]), none()).await;
    let join = |namespace: &str| {
        let mode = format!("container:{other}");
        match namespace {
            "PID" => HostConfig {
                pid_mode: mode,
                ..none()
            },
            _ => HostConfig {
                ipc_mode: mode,
                ..none()
            },
        }
    };
    for namespace in ["PID", "IPC"] {
        let id = bench.create(command(&["true"]), join(namespace)).await;
        let error = bench.engine.start(&id).await.unwrap_err();
        let expect =
            format!("failed to join {namespace} namespace: container {other} is not running");
        assert_eq!(
            (error.kind(), error.to_string()),
            (ErrorKind::Internal, expect)
        );
    }
    let other = bench.start("private", "sleep 100", none()).await;
    let host = HostConfig {
        ipc_mode: "container:private".to_owned(),
        ..none()
    };
    let id = bench.create(command(&["true"]), host).await;
    let error = bench.engine.start(&id).await.unwrap_err().to_string();
    let expect = format!("failed to join IPC namespace: container {other}: non-shareable IPC");
    assert!(error.starts_with(&expect), "{error}");
    bench.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn nobody_knows_the_code_of_what_ended_with_its_host() {
    let bench = Bench::new().await;
    let id = bench.start("", "sleep 100", none()).await;
    let gone = bench.gone().await;
    let bundle = gone.dir.path().join("exec/containers").join(&id);
    let shim = skep_runtime::shim::ShimState::load(&bundle)
        .unwrap()
        .unwrap();
    for pid in [shim.shim_pid, shim.pid] {
        let pid = rustix::process::Pid::from_raw(pid).unwrap();
        // The second ends with the first, by itself.
        let _ = rustix::process::kill_process(pid, rustix::process::Signal::KILL);
    }
    let begun = std::time::Instant::now();
    while shim.is_alive() || shim.has_shim() {
        assert!(begun.elapsed() < END_TIMEOUT, "a killed process lives");
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    let bench = gone.back().await;
    let state = bench.engine.inspect(&id, false).await.unwrap().state;
    assert_eq!((state.status.as_str(), state.exit_code), ("exited", 255));
    bench.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn containers_that_end_with_the_daemon_do_so_after_a_crash_of_it() {
    let bench = Bench::new().await;
    let script = "trap 'exit 5' TERM; while :; do sleep 0.1; done";
    let ends = bench.start("ends", script, none()).await;
    let again = bench.start("again", script, always()).await;
    let first = bench.engine.inspect(&again, false).await.unwrap().state.pid;
    let bench = bench
        .gone()
        .await
        .back_with(|config| config.stop_containers = true)
        .await;
    let inspect = bench.engine.inspect(&ends, false).await.unwrap();
    assert_eq!(
        (inspect.state.status.as_str(), inspect.state.exit_code),
        ("exited", 5)
    );
    assert_eq!(inspect.network_settings.sandbox_id, "");
    bench.phase(&again, Phase::Running).await;
    let second = bench.engine.inspect(&again, false).await.unwrap().state;
    assert!(second.running && second.pid != first, "{second:?}");
    bench.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn only_the_layer_of_an_rm_container_is_volatile_and_it_survives_a_restart() {
    let bench = Bench::new().await;
    let script =
        "echo run >>/runs; echo $(cat /runs) volatile=$(grep -c volatile /proc/mounts); sleep 1000";
    for auto_remove in [false, true] {
        let host_config = HostConfig {
            auto_remove,
            ..none()
        };
        let id = bench.create(shell(script), host_config).await;
        let volatile = u8::from(auto_remove);
        for runs in ["run", "run run"] {
            bench.engine.restart(&id, None, Some(0)).await.unwrap();
            let line = format!("{runs} volatile={volatile}\n");
            let printed = async {
                while !bench.output(&id).await.ends_with(&line) {
                    tokio::time::sleep(Duration::from_millis(10)).await;
                }
            };
            tokio::time::timeout(END_TIMEOUT, printed)
                .await
                .expect(&line);
        }
    }
    bench.end().await;
}
