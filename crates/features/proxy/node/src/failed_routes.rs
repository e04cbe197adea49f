//! Reports the routes on which requests have failed, for as long as the proxy cannot connect to their tasks.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use skep_supervisor::{Degradation, StatusHandle};

/// Longer than it takes to replace the tasks of a node that has died.
const UNREACHABLE_GRACE: Duration = Duration::from_secs(8);

#[derive(Debug, Default)]
pub(super) struct FailedRoutes {
    /// The ids of the services behind each backend.
    pub services: BTreeMap<String, Vec<String>>,
    /// By cause.
    reported: BTreeMap<String, Degradation>,
}

impl FailedRoutes {
    /// Ends all reports. The services stay: those of the first route arrive before its table.
    pub fn clear(&mut self) {
        self.reported.clear();
    }

    /// Takes the backends that refuse connections on a port, those that do not answer, and failing auth servers.
    pub fn set(
        &mut self,
        status: &StatusHandle,
        refusing: &BTreeMap<String, u16>,
        unreachable: &BTreeSet<String>,
        auth_failures: &BTreeMap<String, String>,
    ) {
        let refusing = refusing.iter().map(|(backend, port)| {
            (
                backend,
                Duration::ZERO,
                no_listener(*port, name_of(backend)),
            )
        });
        let unreachable = unreachable.iter().map(|backend| {
            let name = name_of(backend);
            let cause = format!("requests do not reach the tasks of {name}: run `skep swarm doctor`, which tests the overlay network");
            (backend, UNREACHABLE_GRACE, cause)
        });
        let auth = auth_failures.iter().map(|(host, cause)| {
            (
                host,
                Duration::ZERO,
                format!("the last forward auth at {host} failed: {cause}"),
            )
        });
        let mut before = std::mem::take(&mut self.reported);
        for (backend, delay, cause) in refusing.chain(unreachable).chain(auth) {
            let report = before.remove(&cause).unwrap_or_else(|| {
                let ids = self.services.get(backend).into_iter().flatten();
                ids.fold(status.degrade_after(delay, &cause), |it, id| {
                    it.about("services", id)
                })
            });
            self.reported.insert(cause, report);
        }
    }
}

/// The cause, with its remedy.
pub(super) fn no_listener(port: u16, name: &str) -> String {
    format!(
        "nothing listens on port {port} of {name}: check the port in its label, and that the program listens on all addresses. If it only starts slowly, give it a health check"
    )
}

/// A backend's name without its port.
fn name_of(backend: &str) -> &str {
    backend.split_once(':').map_or(backend, |(name, _)| name)
}
