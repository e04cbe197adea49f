//! `GET /events`: streams stored events and new ones.

mod selection;

use std::convert::Infallible;
use std::time::{Duration, SystemTime};

use bytes::Bytes;
use futures::stream;
use skep_objects::api::events::Event;
use tokio::sync::broadcast::error::RecvError;
use tokio::time::Instant;

use super::call::{self, Call, Response};
use super::error::{ApiError, Result};
use selection::EventSelection;
use skep_api::log_options::time_parameter;

pub async fn route(call: Call, path: &[&str]) -> Result<Response> {
    match (call.method().as_str(), path) {
        ("GET", ["events"]) => events(call),
        _ => Err(ApiError::no_route()),
    }
}

fn events(call: Call) -> Result<Response> {
    let since = time_parameter("since", call.query.get("since"))?;
    let until = time_parameter("until", call.query.get("until"))?;
    if let (Some(since), Some(until)) = (since, until)
        && since > until
    {
        return Err(ApiError::invalid(format!(
            "`since` time ({}) cannot be after `until` time ({})",
            call.query.get("since"),
            call.query.get("until")
        )));
    }
    let wanted = EventSelection::new(since, until, call.query.filters()?)?;
    let (past, receiver) = call.api.engine.events().subscribe();
    // Without `since` and `until` only what is to come is asked for.
    let past: Vec<Event> = match (since, until) {
        (None, None) => Vec::new(),
        _ => past
            .into_iter()
            .filter(|event| wanted.is_past(event))
            .collect(),
    };
    let end = until.map(|until| {
        Instant::now()
            + until
                .duration_since(SystemTime::now())
                .unwrap_or(Duration::ZERO)
    });
    let feed = EventFeed {
        past: past.into_iter(),
        receiver,
        wanted,
        end,
    };
    let form = Form::of(call.header("accept"));
    let lines = stream::unfold(feed, move |mut feed| async move {
        let event = feed.next().await?;
        Some((Ok::<_, Infallible>(form.line(&event)), feed))
    });
    Ok(call::stream(form.content_type(), lines))
}

/// How a stream of JSON values is written: what the client accepts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Form {
    /// One a line, called plain JSON as ever.
    Plain,
    /// The same under its own name.
    Lines(&'static str),
    /// RFC 7464: each value after a record separator.
    Sequence,
}

impl Form {
    fn of(accept: &str) -> Self {
        let mut kinds = accept
            .split(',')
            .map(|kind| kind.split(';').next().unwrap_or_default().trim());
        let known = kinds.find_map(|kind| match kind {
            "application/json-seq" => Some(Self::Sequence),
            "application/x-ndjson" => Some(Self::Lines("application/x-ndjson")),
            "application/jsonl" => Some(Self::Lines("application/jsonl")),
            "application/json" | "*/*" => Some(Self::Plain),
            _ => None,
        });
        known.unwrap_or(Self::Plain)
    }

    fn content_type(self) -> &'static str {
        match self {
            Self::Plain => "application/json",
            Self::Lines(kind) => kind,
            Self::Sequence => "application/json-seq",
        }
    }

    fn line(self, event: &Event) -> Bytes {
        let mut line = Vec::new();
        if self == Self::Sequence {
            line.push(0x1e);
        }
        line.extend(serde_json::to_vec(event).unwrap_or_default());
        line.push(b'\n');
        line.into()
    }
}

struct EventFeed {
    past: std::vec::IntoIter<Event>,
    receiver: tokio::sync::broadcast::Receiver<Box<Event>>,
    wanted: EventSelection,
    end: Option<Instant>,
}

impl EventFeed {
    async fn next(&mut self) -> Option<Event> {
        if let Some(event) = self.past.next() {
            return Some(event);
        }
        loop {
            let received = match self.end {
                Some(end) => tokio::time::timeout_at(end, self.receiver.recv())
                    .await
                    .ok()?,
                None => self.receiver.recv().await,
            };
            match received {
                Ok(event) if self.wanted.matches(&event) => return Some(*event),
                Ok(_) => {}
                Err(RecvError::Lagged(lost)) => {
                    tracing::warn!(lost, "client reads events too slowly, some are lost")
                }
                Err(RecvError::Closed) => return None,
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_form_is_what_the_client_accepts() {
        for (accept, expect) in [
            ("", "application/json"),
            ("*/*", "application/json"),
            (
                "application/json-seq, application/json",
                "application/json-seq",
            ),
            ("application/x-ndjson;q=0.9", "application/x-ndjson"),
            ("text/html", "application/json"),
        ] {
            assert_eq!(Form::of(accept).content_type(), expect, "{accept}");
        }
        assert_eq!(Form::Sequence.line(&Event::default())[0], 0x1e);
    }
}
