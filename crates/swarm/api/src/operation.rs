//! Streams the progress of a long operation as lines of JSON.

use std::convert::Infallible;

use bytes::Bytes;
use futures::{Stream, StreamExt, stream};
use serde::Serialize;
use skep_image::{Progress, ProgressMessage};
use tokio::sync::mpsc::{UnboundedReceiver, unbounded_channel};
use tokio_util::task::AbortOnDropHandle;

use crate::call::{self, Response};
use crate::error::{ApiError, Result};

/// The last line of a stream that failed.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Failure {
    error_detail: Detail,
    error: String,
}

#[derive(Serialize)]
struct Detail {
    message: String,
}

fn line<T: Serialize>(value: &T) -> Bytes {
    let mut line = serde_json::to_vec(value).unwrap_or_default();
    line.extend_from_slice(b"\r\n");
    line.into()
}

fn failure(error: String) -> Bytes {
    line(&Failure {
        error_detail: Detail {
            message: error.clone(),
        },
        error,
    })
}

/// A running operation, such as a pull or a backup, and its progress.
#[derive(Debug)]
pub struct Operation<E> {
    messages: UnboundedReceiver<ProgressMessage>,
    /// It ends with the client, as Docker's does; what a pull has brought by then is kept for the next.
    task: AbortOnDropHandle<Result<(), E>>,
}

impl<E: Into<ApiError> + Send + 'static> Operation<E> {
    /// Starts an operation that reports to the progress it is given.
    pub fn spawn<F>(work: impl FnOnce(Progress) -> F) -> Self
    where
        F: Future<Output = Result<(), E>> + Send + 'static,
    {
        let (sender, messages) = unbounded_channel();
        Self {
            messages,
            task: AbortOnDropHandle::new(skep_async::spawn(work(Progress::to(sender)))),
        }
    }

    /// Answers when there is something to say. A refusal before the first line has a status of its own; a
    /// later one is the last line.
    pub async fn respond(mut self) -> Result<Response> {
        match self.messages.recv().await {
            Some(first) => Ok(answer([line(&first)], self.remaining_lines())),
            None => finish(self.task.await).map(|()| answer([], stream::empty())),
        }
    }

    /// Answers with status 200 in any case: a refusal is a line, as with an archive that turns out to be invalid.
    pub async fn respond_in_lines(self) -> Response {
        let refusal = |error: ApiError| answer([failure(error.message)], stream::empty());
        self.respond().await.unwrap_or_else(refusal)
    }

    fn remaining_lines(self) -> impl Stream<Item = Bytes> {
        stream::unfold(Some(self), |work| async move {
            let mut work = work?;
            match work.messages.recv().await {
                Some(message) => Some((line(&message), Some(work))),
                None => match finish(work.task.await) {
                    Ok(()) => None,
                    Err(error) => Some((failure(error.message), None)),
                },
            }
        })
    }
}

fn answer(
    first: impl IntoIterator<Item = Bytes, IntoIter: Send + 'static>,
    rest: impl Stream<Item = Bytes> + Send + 'static,
) -> Response {
    let lines = stream::iter(first).chain(rest);
    call::stream("application/json", lines.map(Ok::<_, Infallible>))
}

fn finish<E: Into<ApiError>>(done: Result<Result<(), E>, tokio::task::JoinError>) -> Result<()> {
    match done {
        Ok(result) => result.map_err(Into::into),
        Err(error) => Err(ApiError::internal(format!(
            "background task failed: {error}"
        ))),
    }
}
