//! Whether containers stop with the daemon, and how long systemd is to wait for that.

use std::time::Duration;

use super::notify;
use crate::http::Api;

/// How long the rest of the daemon's shutdown may take.
const SHUTDOWN_TIME: Duration = Duration::from_secs(60);

/// Whether the containers stop with the daemon: where the settings say so, and when the host goes down. In that case
/// only the daemon would stop each one gracefully.
pub async fn stops_containers(api: &Api) -> bool {
    let stops = host_ends().await || api.facts.config().stop_containers;
    notify::stopping(match stops {
        true => api.engine.time_to_stop() + SHUTDOWN_TIME,
        false => SHUTDOWN_TIME,
    });
    stops
}

/// Stops the containers that have replicated volumes, while their last changes can still reach other nodes.
pub async fn stop_users_of_replicated(engine: &skep_engine::Engine) {
    let users = engine.volumes().users_of_replicated();
    // A volume user that is not a container, or has exited, need not be stopped.
    let stops = users.iter().map(|user| engine.stop(user, None, None));
    futures::future::join_all(stops).await;
}

async fn host_ends() -> bool {
    match skep_async::spawn_blocking(skep_runtime::host_end::is_near).await {
        Ok(Ok(is_near)) => is_near,
        Ok(Err(error)) => {
            tracing::warn!(%error, "cannot find out whether the host is shutting down; containers keep running");
            false
        }
        Err(_) => false,
    }
}
