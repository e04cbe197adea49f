//! A socket in a step that leads to the client's SSH agent.

use std::os::fd::AsRawFd;
use std::os::unix::fs::{PermissionsExt, chown};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use skep_async::boxed;
use tokio::net::UnixListener;
use tokio::task::JoinHandle;

use crate::BuildError;
use crate::client::BuildClient;

/// The socket. It is served until this is dropped.
#[derive(Debug)]
pub(super) struct AgentSocket {
    pub path: PathBuf,
    serving: JoinHandle<()>,
}

impl Drop for AgentSocket {
    fn drop(&mut self) {
        self.serving.abort();
    }
}

impl AgentSocket {
    pub fn open(
        client: Arc<dyn BuildClient>,
        id: &str,
        dir: &Path,
        number: usize,
        [mode, uid, gid]: [u32; 3],
    ) -> Result<Self, BuildError> {
        let name = format!("agent-{number}");
        let path = dir.join(&name);
        // The path of a socket address is short, so it is taken from the directory itself.
        let open = std::fs::File::open(dir).map_err(BuildError::io("open", dir))?;
        let short = format!("/proc/self/fd/{}/{name}", open.as_raw_fd());
        let listener = UnixListener::bind(short).map_err(BuildError::io("listen on", &path))?;
        std::fs::set_permissions(&path, std::fs::Permissions::from_mode(mode))
            .map_err(BuildError::io("chmod", &path))?;
        chown(&path, Some(uid), Some(gid)).map_err(BuildError::io("chown", &path))?;
        let id = id.to_owned();
        let serving = skep_async::spawn(async move {
            let mut connections = tokio::task::JoinSet::new();
            while let Ok((mut near, _)) = listener.accept().await {
                let (client, id) = (client.clone(), id.clone());
                connections.spawn(boxed(async move {
                    if let Ok(mut far) = client.ssh_agent(&id).await {
                        // The connection ends when either side closes it.
                        let _ = tokio::io::copy_bidirectional(&mut near, &mut far).await;
                    }
                }));
            }
        });
        Ok(Self { path, serving })
    }
}
