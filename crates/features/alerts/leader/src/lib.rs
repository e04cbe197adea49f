//! Alerts, to a webhook and by e-mail. The leader sends the swarm's problems, and each manager its loss of the quorum.
//!
//! **Invariants.** The webhook's URL is in no log and no error: it often is a secret. The SMTP password is sent only
//! over TLS.

mod alerts;
mod channel;
mod email;
mod quorum;
mod recent_reports;
mod service;

pub use channel::HttpProxy;
pub use service::Alerts;
