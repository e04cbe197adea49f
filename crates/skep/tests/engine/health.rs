//! What probes find out, and what becomes of it when the daemon is another.

use std::time::Duration;

use skep_engine::HealthState;
use skep_objects::api::container::{Config, Health, HealthConfig};

use crate::engine::bench::{Bench, none, shell};

const SECOND: i64 = 1_000_000_000;

fn probed(probe: &str, script: &str, health: HealthConfig) -> Config {
    let test = ["CMD-SHELL", probe].map(str::to_owned).into();
    Config {
        healthcheck: Some(HealthConfig {
            test: Some(test),
            ..health
        }),
        ..shell(script)
    }
}

async fn until(bench: &Bench, id: &str, wanted: HealthState) {
    let mut status = bench.engine.watch_container(id).unwrap();
    let reached = status.wait_for(|status| status.health == wanted);
    tokio::time::timeout(Duration::from_secs(60), reached)
        .await
        .expect("in time")
        .unwrap();
}

async fn health(bench: &Bench, id: &str) -> Health {
    let inspect = bench.engine.inspect(id, false).await.unwrap();
    inspect.state.health.unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_daemon_asks_soon_how_a_container_is() {
    let bench = Bench::new().await;
    // Once an hour, but for the beginning.
    let timing = HealthConfig {
        interval: 3600 * SECOND,
        start_period: 3600 * SECOND,
        start_interval: SECOND / 10,
        timeout: 30 * SECOND,
        retries: 1,
        ..HealthConfig::default()
    };
    let config = probed("test -f /tmp/ok", "touch /tmp/ok; sleep 100", timing);
    let id = bench.create(config, none()).await;
    bench.engine.start(&id).await.unwrap();
    until(&bench, &id, HealthState::Healthy).await;
    let bench = bench.again().await;
    let first = health(&bench, &id).await;
    assert!(first.status == "starting" || !first.log.unwrap().is_empty());
    until(&bench, &id, HealthState::Healthy).await;
    bench.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn what_a_probe_wrote_before_its_time_was_over_is_shown() {
    let bench = Bench::new().await;
    let timing = HealthConfig {
        interval: SECOND / 5,
        timeout: 3 * SECOND,
        retries: 1,
        ..HealthConfig::default()
    };
    let config = probed("echo one; sleep 60", "sleep 100", timing);
    let id = bench.create(config, none()).await;
    bench.engine.start(&id).await.unwrap();
    until(&bench, &id, HealthState::Unhealthy).await;
    let log = health(&bench, &id).await.log.unwrap();
    assert_eq!(log[0].output, "Health check exceeded timeout (3s): one\n");
    assert_eq!(log[0].exit_code, -1);
    bench.end().await;
}
