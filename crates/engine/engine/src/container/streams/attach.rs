//! Attaches clients to a container's streams, before its start or while it runs.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use futures::{FutureExt, StreamExt};
use skep_runtime::shim::protocol::{self, Request};
use tokio_util::sync::CancellationToken;

use crate::container::Container;
use crate::container::operation::KILL_TIMEOUT;
use crate::container::shim::client::ClientConnection;
use crate::container::shim::{ShimConnection, ShimConnectionError};
use crate::container::streams::Streams;
use crate::container::streams::detach_keys::DetachKeys;
use crate::container::streams::input::ProcessInput;
use crate::container::streams::output::{OnExit, ProcessOutput};
use crate::error::{EngineError, Result};
use crate::interface::{AttachOptions, AttachedStreams, BoxStream, LogOptions, StreamKind, Writer};

impl Streams {
    /// Attaches to a running container, or to one that is about to be started.
    ///
    /// # Errors
    /// It is paused or restarting.
    pub(crate) async fn attach(
        self: &Arc<Self>,
        reference: &str,
        options: &AttachOptions,
    ) -> Result<AttachedStreams> {
        let container = self.containers.find(reference)?;
        let state = container.state();
        if state.paused {
            return Err(EngineError::conflict(format!(
                "container {reference} is paused, unpause the container before attach"
            )));
        }
        if state.restarting {
            return Err(EngineError::conflict(format!(
                "container {reference} is restarting, wait until the container is running"
            )));
        }
        let keys = DetachKeys::parse(&options.detach_keys)?;
        let (tty, stdin_once) =
            container.with(|record, _| (record.config.tty, record.config.stdin_once));
        let past = if options.logs {
            self.earlier_output(reference, options).await?
        } else {
            futures::stream::empty().boxed()
        };
        container.publish_event("attach", BTreeMap::new());
        if !options.stream {
            return Ok(AttachedStreams {
                tty,
                input: None,
                output: past,
            });
        }
        let open_stdin = container.with(|record, _| record.config.open_stdin);
        let streams = protocol::Attach {
            exec: None,
            stdin: options.stdin && open_stdin,
            stdout: options.stdout,
            stderr: options.stderr && !tty,
            lossless: options.is_lossless,
        };
        let connection = match container.wait_for_start(&streams) {
            Some(connection) => connection,
            None => match container.attach_to_shim(&streams).await {
                Err(error) => return Err(container.explain_running_error(reference, error).await),
                Ok(shim) => ClientConnection::open(shim),
            },
        };
        let detached = CancellationToken::new();
        let output = ProcessOutput {
            id: container.id.clone(),
            exec: None,
            on_exit: Some(self.wait_for_end_record(&container, state.exits)),
            detached: detached.clone(),
        };
        let input = streams.stdin.then(|| {
            let end = stdin_once.then_some(Request::CloseStdin { exec: None });
            let keys = tty.then_some(keys);
            Box::new(ProcessInput::new(connection.input, keys, detached, end)) as Writer
        });
        Ok(AttachedStreams {
            tty,
            input,
            output: past.chain(output.stream(connection.output)).boxed(),
        })
    }

    /// Waits until the exit code of a run is recorded, so that a client that has read all output can
    /// ask for it. `exits` runs had ended before this one.
    fn wait_for_end_record(self: &Arc<Self>, container: &Arc<Container>, exits: u64) -> OnExit {
        let (streams, container) = (self.clone(), container.clone());
        let recorded = async move {
            tokio::select! {
                _ = container.wait_for_end(exits, KILL_TIMEOUT) => {}
                // The next daemon records it.
                () = streams.background.stopping.cancelled() => {}
            }
        };
        Box::new(move |_| recorded.boxed())
    }

    /// Returns the output that was written earlier, for `logs=1`.
    async fn earlier_output(
        &self,
        reference: &str,
        options: &AttachOptions,
    ) -> Result<BoxStream<Result<(StreamKind, Bytes)>>> {
        let wanted = LogOptions {
            stdout: options.stdout,
            stderr: options.stderr,
            ..LogOptions::default()
        };
        let logs = self.logs(reference, &wanted).await?;
        let lines = logs
            .records
            .map(|record| record.map(|record| (record.stream, record.bytes)));
        Ok(lines.boxed())
    }

    /// Sets the size of a container's tty.
    ///
    /// # Errors
    /// It does not run.
    pub(crate) async fn resize(&self, reference: &str, height: u16, width: u16) -> Result<()> {
        let container = self.containers.find(reference)?;
        if !container.state().running {
            return Err(container.not_running());
        }
        // Docker accepts a size where there is no terminal.
        if container.with(|record, _| record.config.tty) {
            let request = Request::Resize {
                exec: None,
                rows: height,
                columns: width,
            };
            if let Err(error) = resize(&container, &request).await {
                return Err(container.explain_running_error(reference, error).await);
            }
        }
        let attributes = [
            ("height".to_owned(), height.to_string()),
            ("width".to_owned(), width.to_string()),
        ];
        container.publish_event("resize", attributes.into_iter().collect());
        Ok(())
    }
}

/// Sends a new size to a container's shim.
pub(in crate::container) async fn resize(container: &Container, request: &Request) -> Result<()> {
    let gone = |error: ShimConnectionError| EngineError::Shim {
        doing: "resize",
        id: container.id.clone(),
        reason: error.to_string(),
    };
    let mut connection = ShimConnection::open(&container.bundle)
        .await
        .map_err(gone)?;
    connection.call(request).await.map(|_| ()).map_err(gone)
}
