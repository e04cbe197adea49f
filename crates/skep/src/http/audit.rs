//! Writes operations of the daemon's own clients to the audit log. The dashboard records those of its users.

use std::path::Path;

use http::{Request, StatusCode};
use skep_api::call::AuditText;
use skep_dashboard::{AUDIT_FILE, Audit};

use super::socket::ClientSocket;

/// The entry of one request. It is written if the request's handler has described it.
#[derive(Debug)]
pub struct Entry {
    client: ClientSocket,
    what: AuditText,
}

impl Entry {
    /// `None` for a request from within this process.
    pub fn attach<B>(request: &mut Request<B>) -> Option<Self> {
        let client = request.extensions().get::<ClientSocket>()?.clone();
        let entry = Self {
            client,
            what: AuditText::default(),
        };
        request.extensions_mut().insert(entry.what.clone());
        Some(entry)
    }

    pub async fn write(self, data_root: &Path, status: StatusCode) {
        if let Some(what) = self.what.0.get() {
            let result = match status.is_client_error() || status.is_server_error() {
                true => format!("failed: {status}"),
                false => "done".to_owned(),
            };
            record(data_root, self.client.identity(), what.clone(), result).await;
        }
    }
}

pub async fn record(data_root: &Path, (who, from): (String, String), what: String, result: String) {
    let log = Audit::at(&data_root.join(AUDIT_FILE));
    // It logs its own errors.
    let _ = skep_async::spawn_blocking(move || log.record(&who, &from, &what, &result)).await;
}
