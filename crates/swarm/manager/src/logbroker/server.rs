//! SwarmKit's Logs and LogBroker services.

use std::{
    pin::Pin,
    sync::Arc,
    task::{Context, Poll},
};

use futures::{Stream, StreamExt};
use skep_grpc::Streaming;
use skep_objects::swarmkit::{
    ListenSubscriptionsRequest, PublishLogsMessage, PublishLogsResponse, SubscribeLogsMessage,
    SubscribeLogsRequest, SubscriptionMessage,
};
use skep_rpc::{
    caller_of,
    swarmkit::{log_broker_server, logs_server::Logs},
};
use tokio_stream::wrappers::{ReceiverStream, UnboundedReceiverStream};
use tonic::{Request, Response, Status};

use super::{broker::LogBroker, subscription::Subscription};
use crate::{dispatcher::Dispatcher, leader_part::LeaderPart};

type Messages<T> = Pin<Box<dyn Stream<Item = Result<T, Status>> + Send>>;

/// The Logs service, for users who read logs.
#[derive(Debug, Clone)]
pub struct LogsServer(LeaderPart<LogBroker>);

/// The LogBroker service, for nodes that send them.
#[derive(Debug, Clone)]
pub struct LogBrokerServer {
    broker: LeaderPart<LogBroker>,
    dispatcher: LeaderPart<Dispatcher>,
}

impl LogsServer {
    /// Creates the service for the leader's broker.
    pub fn new(broker: LeaderPart<LogBroker>) -> Self {
        Self(broker)
    }
}

impl LogBrokerServer {
    /// Creates the service. Only nodes that have a session with the dispatcher may use it.
    pub fn new(broker: LeaderPart<LogBroker>, dispatcher: LeaderPart<Dispatcher>) -> Self {
        Self { broker, dispatcher }
    }
}

#[skep_async_trait::async_trait]
impl Logs for LogsServer {
    type SubscribeLogsStream = Messages<SubscribeLogsMessage>;

    async fn subscribe_logs(
        &self,
        request: Request<SubscribeLogsRequest>,
    ) -> Result<Response<Self::SubscribeLogsStream>, Status> {
        let request = request.into_inner();
        let selector = request.selector.unwrap_or_default();
        let logs = self
            .0
            .get()?
            .subscribe(selector, request.options.unwrap_or_default())?;
        Ok(Response::new(Box::pin(ReceiverStream::new(logs))))
    }
}

/// A node's stream of subscriptions. When it is dropped, the broker forgets the node.
struct SubscriptionStream {
    broker: Arc<LogBroker>,
    node: String,
    number: u64,
    messages: UnboundedReceiverStream<SubscriptionMessage>,
}

impl Stream for SubscriptionStream {
    type Item = Result<SubscriptionMessage, Status>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        self.messages
            .poll_next_unpin(context)
            .map(|message| message.map(Ok))
    }
}

impl Drop for SubscriptionStream {
    fn drop(&mut self) {
        self.broker.unlisten(&self.node, self.number);
    }
}

#[skep_async_trait::async_trait]
impl log_broker_server::LogBroker for LogBrokerServer {
    type ListenSubscriptionsStream = Messages<SubscriptionMessage>;

    async fn listen_subscriptions(
        &self,
        request: Request<ListenSubscriptionsRequest>,
    ) -> Result<Response<Self::ListenSubscriptionsStream>, Status> {
        let broker = self.broker.get()?;
        let node = caller_of(&request)?.node_id;
        let session = self.dispatcher.get()?.current_session(&node)?;
        let (number, messages) = broker.listen(&node)?;
        let messages = UnboundedReceiverStream::new(messages);
        let listening = SubscriptionStream {
            broker,
            node,
            number,
            messages,
        };
        let ended = session.ended.cancelled_owned();
        Ok(Response::new(Box::pin(listening.take_until(ended))))
    }

    async fn publish_logs(
        &self,
        request: Request<Streaming<PublishLogsMessage>>,
    ) -> Result<Response<PublishLogsResponse>, Status> {
        let broker = self.broker.get()?;
        let node = caller_of(&request)?.node_id;
        let mut messages = request.into_inner();
        let mut subscription: Option<Arc<Subscription>> = None;
        let result = loop {
            match messages.message().await {
                Ok(Some(message)) => {
                    match publish(&broker, &node, &mut subscription, message).await {
                        Ok(false) => {}
                        Ok(true) => break Ok(()),
                        Err(error) => break Err(error),
                    }
                }
                Ok(None) => break Ok(()),
                Err(error) => break Err(error),
            }
        };
        if let Some(subscription) = subscription {
            let problem = result.as_ref().err();
            let problem = problem.map(|_| format!("node {node} disconnected unexpectedly"));
            subscription.done(&node, problem);
        }
        result.map(|()| Response::new(PublishLogsResponse {}))
    }
}

/// Forwards a node's message. Returns whether it was the last.
async fn publish(
    broker: &LogBroker,
    node: &str,
    subscription: &mut Option<Arc<Subscription>>,
    message: PublishLogsMessage,
) -> Result<bool, Status> {
    let subscription = match subscription {
        Some(subscription) => subscription,
        None => subscription.insert(broker.find(&message.subscription_id, node)?),
    };
    let mut messages = Vec::with_capacity(message.messages.len());
    for line in message.messages {
        let context = line.context.as_ref();
        let is_own = context.map(|context| broker.is_own(node, subscription, context));
        match is_own.unwrap_or(Ok(false)) {
            Ok(true) => messages.push(line),
            Ok(false) => {}
            Err(refused) => return Err(refused),
        }
    }
    if !messages.is_empty() {
        let message = SubscribeLogsMessage { messages };
        subscription.deliver(node, message).await?;
    }
    Ok(message.close)
}
