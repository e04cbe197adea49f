//! Alerts: the leader posts the swarm's problems to the webhook that an administrator has set.
//!
//! **Invariants.** The webhook's URL is in no log and no error: it often is a secret.

mod alerts;
mod recent_reports;
mod service;

pub use service::{Alerts, HttpProxy};
