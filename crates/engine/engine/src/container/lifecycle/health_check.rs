//! Runs the health checks of containers.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};

use skep_async::boxed;
use skep_objects::api::exec::ExecCreate;
use skep_objects::ids::new_hex_id;
use skep_runtime::shim::protocol::{Attach, Event, Kind, Request};
use tokio_util::sync::CancellationToken;
use tracing::Instrument;

use super::Lifecycle;
use crate::container::Container;
use crate::container::health::{HealthRecord, Output, Probe, ProbePlan, exceeded};
use crate::container::shim::ShimConnection;
use crate::container::streams::exec;
use crate::interface::HealthState;
use crate::metrics::count;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::container) enum ProbeStart {
    ContainerStart,
    /// The start of a daemon that found the container running. Its last health state may be outdated,
    /// so probes follow each other quickly until there is a verdict.
    DaemonStart,
}

impl Lifecycle {
    /// Starts the probes of a container that was started, or that was found running by a new daemon.
    pub(in crate::container) fn begin_health(
        self: &Arc<Self>,
        container: &Arc<Container>,
        since: ProbeStart,
    ) {
        let plan = ProbePlan::of_container(container);
        let mut live = container.live();
        let last = live.health.take();
        live.health = plan.as_ref().map(|_| HealthRecord::begin(last));
        let run = live.run.clone();
        drop(live);
        if let Some(plan) = plan {
            let (lifecycle, container) = (self.clone(), container.clone());
            let span = container.background_span();
            let probes = async move { lifecycle.probe_all(&container, &plan, since, &run).await };
            self.background.tasks.spawn(boxed(probes.instrument(span)));
        }
    }

    async fn probe_all(
        &self,
        container: &Arc<Container>,
        plan: &ProbePlan,
        since: ProbeStart,
        run: &CancellationToken,
    ) {
        let begun = tokio::time::Instant::now();
        let age = match since {
            ProbeStart::ContainerStart => Duration::ZERO,
            ProbeStart::DaemonStart => age(container),
        };
        let in_start_period = || age + begun.elapsed() < plan.start_period;
        loop {
            let starting = container
                .live()
                .health
                .as_ref()
                .is_some_and(|health| health.status == HealthState::Starting);
            let pause = match since {
                _ if !starting => plan.interval,
                _ if in_start_period() => plan.start_interval,
                ProbeStart::ContainerStart => plan.interval,
                ProbeStart::DaemonStart => plan.start_interval.min(plan.interval),
            };
            tokio::select! {
                () = tokio::time::sleep(pause) => {}
                () = run.cancelled() => return,
                () = self.background.stopping.cancelled() => return,
            }
            // A frozen container cannot be probed, and that does not count as a failure.
            if container.state().paused {
                continue;
            }
            let probe = tokio::select! {
                probe = self.probe(container, plan) => probe,
                () = run.cancelled() => return,
                () = self.background.stopping.cancelled() => return,
            };
            self.judge(container, plan, &probe, in_start_period());
        }
    }

    fn judge(&self, container: &Container, plan: &ProbePlan, probe: &Probe, in_start_period: bool) {
        let verdict = {
            let mut live = container.live();
            let Some(health) = live.health.as_mut() else {
                return;
            };
            health
                .take(probe, plan.retries, in_start_period)
                .then(|| health.view().status)
        };
        if let Some(verdict) = verdict {
            container.publish();
            container.publish_event(&format!("health_status: {verdict}"), BTreeMap::new());
        }
    }

    async fn probe(&self, container: &Arc<Container>, plan: &ProbePlan) -> Probe {
        count(&self.metrics.checks);
        let start = SystemTime::now();
        let id = new_hex_id();
        let mut output = Output::default();
        let run = self.run_probe(container, &id, plan, &mut output);
        let ended = tokio::time::timeout(plan.timeout, run).await;
        let (exit_code, output) = match ended {
            Ok(Ok(code)) => (i64::from(code), output.text()),
            Ok(Err(error)) => (-1, error),
            Err(_) => {
                let kill = Request::Signal {
                    signal: crate::signal::KILL,
                    exec: Some(id),
                    all: false,
                };
                if let Ok(mut connection) = ShimConnection::open(&container.bundle).await {
                    let _ = connection.call(&kill).await;
                }
                (-1, exceeded(plan.timeout, &output.text()))
            }
        };
        if exit_code != 0 {
            count(&self.metrics.failed_checks);
        }
        Probe {
            start,
            end: SystemTime::now(),
            exit_code,
            output,
        }
    }

    async fn run_probe(
        &self,
        container: &Arc<Container>,
        id: &str,
        plan: &ProbePlan,
        output: &mut Output,
    ) -> Result<i32, String> {
        let begun = Instant::now();
        let request = ExecCreate {
            cmd: Some(plan.command.clone()),
            ..ExecCreate::default()
        };
        let attach = Attach {
            exec: Some(id.to_owned()),
            stdin: false,
            stdout: true,
            stderr: true,
            lossless: true,
        };
        let message = self
            .streams
            .exec_message(container, id, &request, attach, None)
            .await
            .map_err(|error| error.to_string())?;
        let (connection, _) = exec::run(container, message)
            .await
            .map_err(|error| error.to_string())?;
        self.metrics.check_start.since(begun);
        let (mut frames, _write, mut pending) = connection.split();
        loop {
            let frame = match pending.pop_front() {
                Some(frame) => frame,
                None => frames
                    .next()
                    .await
                    .map_err(|error| error.to_string())?
                    .ok_or("the shim closed the connection")?,
            };
            match frame.kind {
                Kind::Stdout | Kind::Stderr => output.add(&frame.payload),
                Kind::Event => {
                    if let Ok(Event::Exited {
                        exec: Some(ended),
                        exit,
                    }) = frame.event()
                        && ended == id
                    {
                        return Ok(exit.code);
                    }
                }
                Kind::Request | Kind::Reply | Kind::Stdin => {}
            }
        }
    }
}

/// For how long a container has run.
fn age(container: &Container) -> Duration {
    let started = container.with(|_, state| state.started_at);
    started.and_then(|at| at.elapsed().ok()).unwrap_or_default()
}
