//! Accepts connections on every socket and owns the tasks that serve them.

use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use rustls::pki_types::CertificateDer;
use skep_async::boxed;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use x509_parser::prelude::{FromDer as _, X509Certificate};

use super::listener::{Listener, Tls};
use crate::http::socket::ClientSocket;
use crate::http::{Api, server};

/// How long a TLS handshake may take.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a remote client may be idle before keep-alive probes are sent, as with Go's servers.
const KEEP_ALIVE_PERIOD: Duration = Duration::from_secs(15);
/// The delay after running out of file descriptors: accepting again at once would spin.
const ACCEPT_RETRY_PAUSE: Duration = Duration::from_millis(100);

#[derive(Debug)]
pub struct Server {
    tasks: TaskTracker,
    /// With their inodes: another engine that was installed since may have put its socket in the place of ours.
    files: Vec<(PathBuf, Option<u64>)>,
}

fn inode(path: &Path) -> Option<u64> {
    std::fs::metadata(path).ok().map(|file| file.ino())
}

impl Server {
    /// Serves `api` on `listeners` until `stop`.
    pub fn spawn(api: Arc<Api>, listeners: Vec<Listener>, stop: CancellationToken) -> Self {
        let tasks = TaskTracker::new();
        let mut files = Vec::new();
        for listener in listeners {
            if let Listener::Unix(_, Some(path)) = &listener {
                files.push((path.clone(), inode(path)));
            }
            tasks.spawn(boxed(accept(
                listener,
                api.clone(),
                tasks.clone(),
                stop.clone(),
            )));
        }
        tasks.close();
        Self { tasks, files }
    }

    /// Waits for the requests under way, no longer than `timeout`; then the sockets are gone.
    pub async fn drain(self, timeout: Duration) {
        for (file, _) in self.files.iter().filter(|(file, own)| inode(file) == *own) {
            // A new daemon would replace it anyway.
            let _ = std::fs::remove_file(file);
        }
        if tokio::time::timeout(timeout, self.tasks.wait())
            .await
            .is_err()
        {
            tracing::debug!(
                open = self.tasks.len(),
                "daemon is shutting down with requests still open, closing their connections"
            );
        }
    }
}

async fn accept(listener: Listener, api: Arc<Api>, tasks: TaskTracker, stop: CancellationToken) {
    loop {
        let accepted = tokio::select! {
            () = stop.cancelled() => return,
            accepted = accept_one(&listener, &api, &tasks, &stop) => accepted,
        };
        if let Err(error) = accepted {
            tracing::warn!(%error, "accepting a connection to the API failed");
            tokio::time::sleep(ACCEPT_RETRY_PAUSE).await;
        }
    }
}

async fn accept_one(
    listener: &Listener,
    api: &Arc<Api>,
    tasks: &TaskTracker,
    stop: &CancellationToken,
) -> std::io::Result<()> {
    let (api, stop) = (api.clone(), stop.clone());
    match listener {
        Listener::Unix(socket, _) => {
            let (io, _) = socket.accept().await?;
            let client = ClientSocket::local(&io).ok();
            tasks.spawn(boxed(server::connection(api, Box::new(io), client, stop)));
        }
        Listener::Tcp(socket, tls) => {
            let (io, peer) = socket.accept().await?;
            // Keystrokes of an attached terminal must not wait for more of them.
            io.set_nodelay(true)?;
            // Else a client whose host went away would be waited for, for ever.
            rustix::net::sockopt::set_socket_keepalive(&io, true)?;
            rustix::net::sockopt::set_tcp_keepidle(&io, KEEP_ALIVE_PERIOD)?;
            rustix::net::sockopt::set_tcp_keepintvl(&io, KEEP_ALIVE_PERIOD)?;
            let client = ClientSocket::remote(&io).ok();
            match tls.clone() {
                None => drop(tasks.spawn(boxed(server::connection(api, Box::new(io), client, stop)))),
                Some(Tls(acceptor)) => drop(tasks.spawn(boxed(async move {
                    match tokio::time::timeout(HANDSHAKE_TIMEOUT, acceptor.accept(io)).await {
                        Ok(Ok(io)) => {
                            let user = user_of(io.get_ref().1.peer_certificates());
                            let client = client.map(|client| client.with_user(user));
                            server::connection(api, Box::new(io), client, stop).await;
                        }
                        Ok(Err(error)) => tracing::info!(%peer, %error, "TLS handshake with a client of the API failed"),
                        Err(_) => tracing::info!(%peer, "TLS handshake with a client of the API timed out"),
                    }
                }))),
            }
        }
    }
    Ok(())
}

/// The common name of a client's certificate.
fn user_of(certificates: Option<&[CertificateDer<'_>]>) -> Option<String> {
    let (_, certificate) = X509Certificate::from_der(certificates?.first()?).ok()?;
    let name = certificate.subject().iter_common_name().next()?;
    name.as_str().ok().map(str::to_owned)
}
