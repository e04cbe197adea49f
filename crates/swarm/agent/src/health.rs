//! Tells the leader which background services of this node are degraded or have failed, and which objects that concerns.

use std::collections::BTreeSet;
use std::time::{Duration, UNIX_EPOCH};

use skep_objects::skep_v1::{
    EngineAttendance, ServiceReport, UnhealthyServices, service_report::State,
};
use skep_supervisor::{ServiceState, ServiceStatus, StatusParts, Supervisor};
use tokio::sync::mpsc;

/// Services are looked at this often at most, and reported if they are unhealthy twice in a row.
const SETTLE_DELAY: Duration = Duration::from_secs(1);

/// The status of every background service of a daemon.
#[must_use]
pub fn service_reports(supervisor: &Supervisor) -> Vec<ServiceReport> {
    supervisor.statuses().into_iter().map(report).collect()
}

fn report(status: ServiceStatus) -> ServiceReport {
    let (state, cause) = match status.state {
        ServiceState::Running => (State::Running, String::new()),
        ServiceState::Degraded(cause) => (State::Degraded, cause),
        ServiceState::Failed(cause) => (State::Failed, cause),
    };
    let last_success = status
        .last_success
        .and_then(|it| it.duration_since(UNIX_EPOCH).ok());
    ServiceReport {
        name: status.name.to_owned(),
        state: state.into(),
        cause,
        last_success: last_success.map_or(0, |it| it.as_secs().cast_signed()),
        restarts: status.restarts,
        ..ServiceReport::default()
    }
}

/// A report for each unhealthy service, and one for each cause that concerns an object. The latter counts as running
/// until it is due.
fn unhealthy(supervisor: &Supervisor) -> Vec<ServiceReport> {
    let mut reports = Vec::new();
    for StatusParts { own, objects } in supervisor.parts() {
        reports.extend(objects.into_iter().map(|it| {
            ServiceReport {
                name: own.name.to_owned(),
                state: if it.is_due {
                    State::Degraded
                } else {
                    State::Running
                }
                .into(),
                objects: [(it.object, it.cause)].into(),
                ..ServiceReport::default()
            }
        }));
        if own.state != ServiceState::Running {
            // These change without being news.
            reports.push(report(ServiceStatus {
                last_success: None,
                restarts: 0,
                ..own
            }));
        }
    }
    reports
}

/// Sends the unhealthy services, and then each change, until the stream is closed.
pub(crate) async fn send_changes(supervisor: &Supervisor, stream: &mpsc::Sender<EngineAttendance>) {
    let (mut sent, mut before) = (None, BTreeSet::new());
    let key = |it: &ServiceReport| (it.name.clone(), it.objects.keys().next().cloned());
    loop {
        let changed = supervisor.changed();
        let now = unhealthy(supervisor);
        let mut services = now.clone();
        services.retain(|service| before.contains(&key(service)));
        let is_settled = services.len() == now.len();
        before = now.iter().map(key).collect();
        let unhealthy = Some(UnhealthyServices { services });
        if unhealthy != sent && (is_settled || sent.is_some()) {
            sent.clone_from(&unhealthy);
            let message = EngineAttendance {
                unhealthy,
                ..EngineAttendance::default()
            };
            if stream.send(message).await.is_err() {
                return;
            }
        }
        if is_settled {
            changed.await;
        }
        tokio::time::sleep(SETTLE_DELAY).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn lasting_causes_are_sent_once_and_brief_ones_never() {
        let supervisor = Supervisor::default();
        let status = supervisor.register("backups");
        let (stream, mut sent) = mpsc::channel::<EngineAttendance>(8);
        let mut causes_sent = async || {
            tokio::time::sleep(SETTLE_DELAY * 60).await;
            let messages = std::iter::from_fn(|| sent.try_recv().ok()?.unhealthy);
            let causes =
                |it: UnhealthyServices| it.services.into_iter().map(|it| it.cause).collect();
            messages.map(causes).collect::<Vec<String>>()
        };
        let observe = async {
            assert_eq!(causes_sent().await, [""]);
            let brief = status.degrade("brief");
            tokio::time::sleep(SETTLE_DELAY * 3 / 2).await;
            drop(brief);
            assert_eq!(causes_sent().await, [""; 0]);
            let lasting = status.degrade_after(SETTLE_DELAY * 20, "overdue");
            assert_eq!(causes_sent().await, ["overdue"]);
            drop(lasting);
            assert_eq!(causes_sent().await, [""]);
        };
        tokio::select! {
            () = send_changes(&supervisor, &stream) => unreachable!("the stream is open"),
            () = observe => {}
        }
    }
}
