//! Alerts, to a webhook and by e-mail. The leader sends the swarm's problems, and each manager its loss of the quorum.
//!
//! **Invariants.** The webhook's URL is in no log and no error: it often is a secret. The SMTP password is sent only
//! over TLS.

mod alerts;
mod channel;
mod email;
mod notices;
mod quorum;
mod recent_reports;
mod service;
mod test_message;

pub use channel::HttpProxy;
pub use service::Alerts;
pub use test_message::test_changed_channels;
