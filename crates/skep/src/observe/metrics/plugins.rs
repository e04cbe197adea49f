//! Metrics plugins (`MetricsCollector`): each reads `/metrics` from a socket, and is notified when that is there.

use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::os::fd::AsRawFd as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use serde_json::{Value, json};
use skep_async::boxed;
use skep_plugin::{Capability, Plugin, TIMEOUT};
use tokio::net::UnixListener;
use tokio::task::{AbortHandle, JoinSet};
use tokio_util::sync::CancellationToken;

use super::{Metrics, connection};

/// Where the socket is for a managed plugin.
const SOCKET: &str = "/run/docker/metrics.sock";
/// How long plugins may take to release the socket when the daemon exits.
const STOP_TIMEOUT: Duration = Duration::from_millis(500);

/// A plugin that reads metrics, until this is dropped.
struct Reader {
    plugin: Plugin,
    socket: PathBuf,
    server: AbortHandle,
}

impl Drop for Reader {
    fn drop(&mut self) {
        self.server.abort();
        // It may have gone with the plugin.
        let _ = std::fs::remove_file(&self.socket);
    }
}

/// Serves all metrics plugins, those that come later too, until `stop`.
pub async fn serve(metrics: Metrics, stop: CancellationToken) {
    let plugins = metrics.engine.plugins().clone();
    let mut changed = plugins.watch();
    let mut readers: BTreeMap<String, Reader> = BTreeMap::new();
    loop {
        let mut known = plugins.known();
        known.retain(|plugin| plugin.capabilities().contains(&Capability::Metrics));
        readers.retain(|_, reader| known.iter().any(|plugin| plugin.is_same(&reader.plugin)));
        known.retain(|plugin| !readers.contains_key(plugin.name()));
        for plugin in known {
            let Some(begun) = stop.run_until_cancelled(begin(&metrics, plugin)).await else {
                break;
            };
            readers.extend(begun.map(|reader| (reader.plugin.name().to_owned(), reader)));
        }
        tokio::select! {
            () = stop.cancelled() => break,
            // The engine, which these are of, lives as long as this.
            _ = changed.changed() => {}
        }
    }
    let mut told = JoinSet::new();
    for reader in readers.into_values() {
        told.spawn(boxed(async move {
            tell(&reader.plugin, "StopMetrics", STOP_TIMEOUT).await
        }));
    }
    while told.join_next().await.is_some() {}
}

async fn begin(metrics: &Metrics, plugin: Plugin) -> Option<Reader> {
    let socket = match plugin.has_own_paths() {
        true => match plugin.host_path(SOCKET.as_ref()) {
            Ok(socket) => socket,
            Err(error) => {
                tracing::warn!(plugin = %plugin.name(), %error, "serving metrics to a plugin failed");
                return None;
            }
        },
        false => metrics.engine.config().exec_root.join("metrics.sock"),
    };
    // An earlier daemon may have left it.
    let _ = std::fs::remove_file(&socket);
    let listener = match bind(&socket) {
        Ok(listener) => listener,
        Err(error) => {
            tracing::warn!(plugin = %plugin.name(), path = %socket.display(), %error, "serving metrics to a plugin failed");
            return None;
        }
    };
    let served = metrics.clone();
    let server = skep_async::spawn(async move {
        while let Ok((io, _)) = listener.accept().await {
            skep_async::spawn(connection(served.clone(), Box::new(io)));
        }
    });
    let reader = Reader {
        plugin,
        socket,
        server: server.abort_handle(),
    };
    tell(&reader.plugin, "StartMetrics", TIMEOUT).await;
    Some(reader)
}

/// The path of a socket is short, and the root of a managed plugin lies deep: it is named from inside its directory.
fn bind(socket: &Path) -> io::Result<UnixListener> {
    let (Some(dir), Some(name)) = (socket.parent(), socket.file_name()) else {
        return UnixListener::bind(socket);
    };
    let dir = File::open(dir)?;
    let inside = format!("/proc/self/fd/{}", dir.as_raw_fd());
    UnixListener::bind(Path::new(&inside).join(name))
}

async fn tell(plugin: &Plugin, method: &str, limit: Duration) {
    let method = format!("MetricsCollector.{method}");
    let told: Result<Value, _> = plugin.call(&method, &json!({}), limit).await;
    if let Err(error) = told {
        tracing::warn!(%error, "metrics plugin is not responding");
    }
}
