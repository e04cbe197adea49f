//! Sessions of clients: connections over which a build asks for what its client has.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use std::time::Duration;

use http::HeaderMap;
use parking_lot::Mutex;
use skep_buildkit::{Caller, names};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::sync::watch;
use tonic::Status;

/// Sessions and builds are asked for on connections of their own, which may be in any order.
const SESSION_START_TIMEOUT: Duration = Duration::from_secs(10);

/// A client's session.
#[derive(Debug)]
pub(super) struct Session {
    pub caller: Caller,
    /// What stays the same from one build of a folder to the next.
    pub shared_key: String,
    /// Paths of the calls that the client answers, in small letters.
    methods: BTreeSet<String>,
}

impl Session {
    /// Whether the client answers a call.
    pub fn answers(&self, method: &str) -> bool {
        self.methods.contains(&method.to_lowercase())
    }
}

#[derive(Debug, Default)]
pub(super) struct Sessions {
    open: Mutex<HashMap<String, Arc<Session>>>,
    changed: watch::Sender<()>,
}

/// Why a session does not begin.
#[derive(Debug, thiserror::Error)]
pub(super) enum SessionError {
    #[error("a session without an id")]
    NoId,
    #[error("session {0} already exists")]
    Exists(String),
    #[error(transparent)]
    Connection(#[from] hyper::Error),
}

impl Sessions {
    /// Keeps a session until its connection ends.
    pub async fn attach<I>(&self, headers: &HeaderMap, io: I) -> Result<(), SessionError>
    where
        I: AsyncRead + AsyncWrite + Send + Unpin + 'static,
    {
        let text = |name: &str| {
            let value = headers.get(name).and_then(|value| value.to_str().ok());
            value.unwrap_or_default().to_owned()
        };
        let id = text(names::SESSION_ID);
        if id.is_empty() {
            return Err(SessionError::NoId);
        }
        let methods = headers.get_all(names::SESSION_METHOD).iter();
        let methods = methods.filter_map(|method| method.to_str().ok());
        let session = Arc::new(Session {
            caller: Caller::connect(io).await?,
            shared_key: text(names::SHARED_KEY),
            methods: methods.map(str::to_lowercase).collect(),
        });
        {
            let mut open = self.open.lock();
            if open.contains_key(&id) {
                return Err(SessionError::Exists(id));
            }
            open.insert(id.clone(), session.clone());
        }
        let _entry = SessionEntry { sessions: self, id };
        self.changed.send_replace(());
        session.caller.closed().await;
        Ok(())
    }

    /// The session of that id, which may be about to begin.
    pub async fn get(&self, id: &str) -> Result<Arc<Session>, Status> {
        // Some clients put a prefix before the id, to tell contexts apart.
        let id = id.rsplit_once(':').map_or(id, |(_, id)| id);
        let mut changed = self.changed.subscribe();
        let found = async {
            loop {
                if let Some(session) = self.open.lock().get(id) {
                    return Some(session.clone());
                }
                changed.changed().await.ok()?;
            }
        };
        let found = tokio::time::timeout(SESSION_START_TIMEOUT, found)
            .await
            .ok()
            .flatten();
        found.ok_or_else(|| Status::unavailable(format!("no active session for {id}")))
    }
}

/// Takes a session off the list, also when its task is dropped.
struct SessionEntry<'a> {
    sessions: &'a Sessions,
    id: String,
}

impl Drop for SessionEntry<'_> {
    fn drop(&mut self) {
        self.sessions.open.lock().remove(&self.id);
    }
}
