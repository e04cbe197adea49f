//! A subscription at the leader's log broker. One that follows is renewed at the next leader, and no line is lost or
//! repeated.

use std::time::{Duration, SystemTime};

use futures::{StreamExt, stream};
use skep_api::{ApiError, Result};
use skep_engine::{BoxStream, LogOptions};
use skep_grpc::Streaming;
use skep_manager::DeliveryProgress;
use skep_node::{SwarmError, SwarmNode};
use skep_objects::swarmkit::{
    LogSelector, LogStream, LogSubscriptionOptions, SubscribeLogsMessage, SubscribeLogsRequest,
};
use skep_objects::timestamp::unix_nanos;
use skep_rpc::{Backoff, BootstrapError, kind_of, rpc_text, swarmkit::logs_client::LogsClient};
use tokio::time::{Instant, sleep, timeout_at};
use tonic::Status;

/// How long a follower waits for a leader.
const LEADER_TIMEOUT: Duration = Duration::from_secs(60);

struct Follower {
    node: SwarmNode,
    /// The request for the next leader.
    request: SubscribeLogsRequest,
    messages: Streaming<SubscribeLogsMessage>,
    delivered: DeliveryProgress,
}

/// Subscribes by way of the manager in this process. The nodes send their lines to the broker.
pub async fn subscribe_logs(
    node: SwarmNode,
    selector: LogSelector,
    wanted: &LogOptions,
) -> Result<BoxStream<Result<SubscribeLogsMessage>>> {
    let mut request = SubscribeLogsRequest {
        selector: Some(selector),
        options: Some(wire_options(wanted)),
    };
    let asked_at = SystemTime::now().into();
    let messages = subscribe(client(&node)?, request.clone()).await?;
    let Some(options) = request.options.as_mut().filter(|options| options.follow) else {
        return Ok(Box::pin(messages.map(|message| message.map_err(refusal))));
    };
    if options.tail != 0 {
        // The last lines before the request come only once.
        options.since = options
            .since
            .into_iter()
            .chain([asked_at])
            .max_by_key(unix_nanos);
        options.tail = 0;
    }
    let follower = Follower {
        node,
        request,
        messages,
        delivered: DeliveryProgress::default(),
    };
    Ok(Box::pin(stream::unfold(Some(follower), async |follower| {
        let mut follower = follower?;
        let message = follower.next().await;
        let goes_on = message.is_ok();
        Some((message, goes_on.then_some(follower)))
    })))
}

fn wire_options(wanted: &LogOptions) -> LogSubscriptionOptions {
    let streams = [
        (wanted.stdout, LogStream::Stdout),
        (wanted.stderr, LogStream::Stderr),
    ];
    let streams = streams.into_iter().filter(|(is_wanted, _)| *is_wanted);
    LogSubscriptionOptions {
        streams: streams.map(|(_, stream)| stream.into()).collect(),
        follow: wanted.follow,
        // SwarmKit's way of telling "the last n" from "all": below zero counts from the end.
        tail: match wanted.tail {
            Some(tail) => -1 - i64::try_from(tail).unwrap_or(i64::MAX - 1),
            None => 0,
        },
        since: wanted.since.map(Into::into),
        until: wanted.until.map(Into::into),
    }
}

impl Follower {
    async fn next(&mut self) -> Result<SubscribeLogsMessage> {
        loop {
            if let Ok(Some(mut message)) = self.messages.message().await {
                message.messages.retain(|line| self.delivered.is_new(line));
                return Ok(message);
            }
            self.renew().await?;
        }
    }

    async fn renew(&mut self) -> Result<()> {
        let deadline = Instant::now() + LEADER_TIMEOUT;
        let mut backoff = Backoff::polling(Duration::from_millis(250), Duration::from_secs(2));
        loop {
            sleep(backoff.next_delay()).await;
            let attempt = subscribe(client(&self.node)?, self.request.clone());
            match timeout_at(deadline, attempt).await {
                Ok(Ok(messages)) => {
                    self.messages = messages;
                    self.delivered.begin_again();
                    return Ok(());
                }
                Ok(Err(error)) if Instant::now() >= deadline => return Err(error),
                Ok(Err(_)) => {}
                Err(_) => return Err(refusal(Status::unavailable("the swarm has no leader"))),
            }
        }
    }
}

fn client(node: &SwarmNode) -> Result<LogsClient> {
    let channel = skep_rpc::connect_local(&node.local_dialer()?);
    let channel = channel.map_err(|e| SwarmError::from(BootstrapError::from(e)))?;
    Ok(LogsClient::new(channel).max_decoding_message_size(usize::MAX))
}

async fn subscribe(
    mut client: LogsClient,
    request: SubscribeLogsRequest,
) -> Result<Streaming<SubscribeLogsMessage>> {
    let answer = client.subscribe_logs(request).await.map_err(refusal)?;
    Ok(answer.into_inner())
}

fn refusal(status: Status) -> ApiError {
    ApiError::new(kind_of(status.code()), rpc_text(&status))
}
