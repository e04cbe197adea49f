//! Writes operations of the daemon's own clients to the audit log. The dashboard records those of its users.

use std::path::Path;
use std::sync::{Arc, OnceLock};

use http::{Request, StatusCode};
use skep_dashboard::{AUDIT_FILE, Audit};

use super::socket::ClientSocket;

/// The entry of one request. It is written if the request's handler has described it.
#[derive(Debug, Clone)]
pub struct Entry {
    client: ClientSocket,
    what: Arc<OnceLock<String>>,
}

impl Entry {
    /// `None` for a request from within this process.
    pub fn attach<B>(request: &mut Request<B>) -> Option<Self> {
        let client = request.extensions().get::<ClientSocket>()?.clone();
        let entry = Self {
            client,
            what: Arc::default(),
        };
        request.extensions_mut().insert(entry.clone());
        Some(entry)
    }

    pub async fn write(self, data_root: &Path, status: StatusCode) {
        if let Some(what) = self.what.get() {
            let result = match status.is_client_error() || status.is_server_error() {
                true => format!("failed: {status}"),
                false => "done".to_owned(),
            };
            record(data_root, self.client.identity(), what.clone(), result).await;
        }
    }
}

/// `what` is in the past tense. It has no commands or values, which may be secret.
pub fn describe<B>(request: &Request<B>, what: String) {
    if let Some(entry) = request.extensions().get::<Entry>() {
        entry.what.get_or_init(|| what);
    }
}

pub async fn record(data_root: &Path, (who, from): (String, String), what: String, result: String) {
    let log = Audit::at(&data_root.join(AUDIT_FILE));
    // It logs its own errors.
    let _ = tokio::task::spawn_blocking(move || log.record(&who, &from, &what, &result)).await;
}
