//! Sends the notices that other features have stored, such as the results of releases.

use skep_manager::support::Notice;
use skep_objects::timestamp::timestamp;
use skep_store::Store;

use crate::alerts::Changes;
use crate::channel::{Channel, Destination, HttpProxy, SendError};

pub(crate) async fn send(
    store: &Store,
    channel: Channel,
    destination: &Destination,
    proxy: &HttpProxy,
) -> Result<(), SendError> {
    let name = match channel {
        Channel::Webhook => "webhook",
        Channel::Email => "email",
    };
    for notice in Notice::due(&store.view(), name, timestamp(store.now()).seconds) {
        match destination
            .deliver(notice.text.clone(), &Changes::default(), proxy)
            .await
        {
            // It would block the later ones.
            Err(error) if error.is_permanent() => tracing::warn!(%error, "a notice was refused"),
            sent => sent?,
        }
        // If that fails, this manager is no longer the leader, and the next one repeats the notice.
        if store.update(|tx| notice.note_sent(tx, name)).await.is_err() {
            break;
        }
    }
    Ok(())
}
