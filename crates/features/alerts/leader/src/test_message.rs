//! Sends a test message through a channel whose settings change, so that the first real alert is not its first test.

use std::collections::BTreeMap;
use std::time::Duration;

use skep_store::View;

use crate::alerts::Changes;
use crate::channel::{Channel, HttpProxy};

/// A client waits for it.
const TEST_TIMEOUT: Duration = Duration::from_secs(15);
const TEXT: &str = "Test message: this swarm's alerts will arrive here.";

/// `before` and `after` are the swarm's labels. Returns a warning for each test that fails.
pub async fn test_changed_channels(
    view: &View,
    before: &BTreeMap<String, String>,
    after: &BTreeMap<String, String>,
    proxy: &HttpProxy,
) -> Vec<String> {
    let test = |channel: Channel, name: &'static str| async move {
        let destination = channel.destination_by(after, view)?;
        if channel.destination_by(before, view).as_ref() == Some(&destination) {
            return None;
        }
        let changes = Changes::default();
        let sending = destination.deliver(TEXT.to_owned(), &changes, proxy);
        let why = match tokio::time::timeout(TEST_TIMEOUT, sending).await {
            Ok(Ok(())) => return None,
            Ok(Err(error)) => error.to_string(),
            Err(_) => format!("{name} did not answer within {TEST_TIMEOUT:?}"),
        };
        Some(format!(
            "the settings are saved, but the test alert failed: {why}"
        ))
    };
    let (webhook, email) = tokio::join!(
        test(Channel::Webhook, "the webhook"),
        test(Channel::Email, "the SMTP server")
    );
    webhook.into_iter().chain(email).collect()
}
