//! Listens to one container's shim until the container has exited.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use skep_async::boxed;
use skep_runtime::shim::protocol::{Event, Kind};
use skep_runtime::shim::{ExitRecord, ShimStatus};
use tracing::Instrument;

use crate::background::blocking;
use crate::container::Container;
use crate::container::lifecycle::Lifecycle;
use crate::container::shim::ShimConnection;

/// Between two tries to reach a shim that takes no connection.
const RECONNECT_INTERVAL: Duration = Duration::from_secs(5);

impl Lifecycle {
    /// Monitors a shim in the background. `connection` is a subscribed connection. Without it, the shim does
    /// not accept connections yet.
    pub(in crate::container) fn watch_shim(
        self: &Arc<Self>,
        container: Arc<Container>,
        connection: Option<ShimConnection>,
    ) {
        let lifecycle = self.clone();
        let exits = container.state().exits;
        let span = container.background_span();
        let watch = async move {
            let exit = tokio::select! {
                exit = lifecycle.listen(&container, connection) => exit,
                // The container keeps running; the next daemon finds it.
                () = lifecycle.background.stopping.cancelled() => return,
            };
            lifecycle.ended(&container, exits, &exit).await;
        };
        self.background.tasks.spawn(boxed(watch.instrument(span)));
    }

    async fn listen(
        &self,
        container: &Arc<Container>,
        connection: Option<ShimConnection>,
    ) -> ExitRecord {
        let connection = match connection {
            Some(connection) => connection,
            None => match self.reconnect_shim(container).await {
                ReconnectOutcome::Ended(exit) => return exit,
                ReconnectOutcome::Connected(connection) => connection,
            },
        };
        // The write half stays open, because a shim may take its closing for a disconnect.
        let (mut frames, mut _write, mut pending) = connection.split();
        loop {
            let next = match pending.pop_front() {
                Some(frame) => Ok(Some(frame)),
                None => frames.next().await,
            };
            match next {
                Ok(Some(frame)) if frame.kind == Kind::Event => match frame.event() {
                    Ok(Event::Exited { exec: None, exit }) => return exit,
                    Ok(Event::Exited {
                        exec: Some(id),
                        exit,
                    }) => self.streams.exec_ended(&id, &exit),
                    Ok(Event::OutOfMemory) => container.publish_event("oom", BTreeMap::new()),
                    Err(error) => {
                        tracing::debug!(container.id = %container.id, %error, "unknown event from the shim of a container")
                    }
                },
                Ok(Some(_)) => {}
                Ok(None) | Err(_) => match self.reconnect_shim(container).await {
                    ReconnectOutcome::Ended(exit) => return exit,
                    ReconnectOutcome::Connected(connection) => {
                        let more;
                        (frames, _write, more) = connection.split();
                        pending.extend(more);
                    }
                },
            }
        }
    }

    /// Finds out after a broken connection whether the container ended or only its shim.
    async fn reconnect_shim(&self, container: &Arc<Container>) -> ReconnectOutcome {
        let found = loop {
            let bundle = container.bundle.clone();
            let find = move || skep_runtime::shim::find(&bundle);
            match blocking(find).await {
                // The socket's backlog gives no notification when it has space again.
                Ok(Ok(ShimStatus::Silent)) => tokio::time::sleep(RECONNECT_INTERVAL).await,
                found => break found,
            }
        };
        match found {
            Ok(Ok(ShimStatus::Ended(exit))) => ReconnectOutcome::Ended(exit),
            Ok(Ok(ShimStatus::Running(stream))) => match container.subscribe(stream).await {
                Some(connection) => ReconnectOutcome::Connected(connection),
                None => ReconnectOutcome::Ended(container.recover().await),
            },
            Ok(Ok(ShimStatus::Lost | ShimStatus::Silent)) | Ok(Err(_)) | Err(_) => {
                ReconnectOutcome::Ended(container.recover().await)
            }
        }
    }
}

enum ReconnectOutcome {
    Ended(ExitRecord),
    Connected(ShimConnection),
}
