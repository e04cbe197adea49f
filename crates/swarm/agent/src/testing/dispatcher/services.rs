//! The services of the fake manager.

use skep_grpc::Streaming;
use skep_objects::skep_v1::{EndpointsAck, EndpointsMessage};
use skep_objects::swarmkit::assignment_change::AssignmentAction;
use skep_objects::swarmkit::assignments_message::Type;
use skep_objects::swarmkit::{
    AssignmentsMessage, AssignmentsRequest, HeartbeatRequest, HeartbeatResponse,
    ListenSubscriptionsRequest, PublishLogsMessage, PublishLogsResponse, SessionMessage,
    SessionRequest, SubscriptionMessage, TasksMessage, TasksRequest, UpdateTaskStatusRequest,
    UpdateTaskStatusResponse, UpdateVolumeStatusRequest, UpdateVolumeStatusResponse,
};
use skep_objects::timestamp::duration_message;
use skep_rpc::skep_v1::endpoints_server::Endpoints;
use skep_rpc::swarmkit::dispatcher_server::Dispatcher;
use skep_rpc::swarmkit::log_broker_server::LogBroker;
use tokio::sync::mpsc;
use tonic::{Request, Response, Status};

use super::{Answers, Inner, answers, changes, lock};

#[skep_async_trait::async_trait]
impl Dispatcher for Inner {
    type SessionStream = Answers<SessionMessage>;
    type TasksStream = Answers<TasksMessage>;
    type AssignmentsStream = Answers<AssignmentsMessage>;

    async fn session(
        &self,
        _request: Request<SessionRequest>,
    ) -> Result<Response<Self::SessionStream>, Status> {
        let (feed, receiver) = mpsc::unbounded_channel();
        self.sessions.send_modify(|n| *n += 1);
        let session_id = format!("session{}", *self.sessions.borrow());
        let _ = feed.send(Ok(SessionMessage {
            session_id,
            node: Some(skep_objects::swarmkit::Node::default()),
            ..Default::default()
        }));
        lock(&self.feeds).session = Some(feed);
        Ok(Response::new(answers(receiver)))
    }

    async fn heartbeat(
        &self,
        _request: Request<HeartbeatRequest>,
    ) -> Result<Response<HeartbeatResponse>, Status> {
        self.heartbeats.send_modify(|n| *n += 1);
        let period = Some(duration_message(std::time::Duration::from_secs(5)));
        Ok(Response::new(HeartbeatResponse { period }))
    }

    async fn update_task_status(
        &self,
        request: Request<UpdateTaskStatusRequest>,
    ) -> Result<Response<UpdateTaskStatusResponse>, Status> {
        self.statuses.send_modify(|all| {
            for update in request.into_inner().updates {
                if let Some(status) = update.status {
                    all.entry(update.task_id).or_default().push(status);
                }
            }
        });
        Ok(Response::new(UpdateTaskStatusResponse {}))
    }

    async fn update_volume_status(
        &self,
        _request: Request<UpdateVolumeStatusRequest>,
    ) -> Result<Response<UpdateVolumeStatusResponse>, Status> {
        Ok(Response::new(UpdateVolumeStatusResponse {}))
    }

    async fn tasks(
        &self,
        _request: Request<TasksRequest>,
    ) -> Result<Response<Self::TasksStream>, Status> {
        Err(Status::unimplemented("use assignments"))
    }

    async fn assignments(
        &self,
        _request: Request<AssignmentsRequest>,
    ) -> Result<Response<Self::AssignmentsStream>, Status> {
        let (feed, receiver) = mpsc::unbounded_channel();
        let all = AssignmentsMessage {
            r#type: Type::Complete.into(),
            applies_to: String::new(),
            results_in: "1".into(),
            changes: changes(lock(&self.assigned).clone(), AssignmentAction::Update),
        };
        let _ = feed.send(Ok(all));
        lock(&self.feeds).assignments = Some((feed, 1));
        self.sessions.send_modify(|_| ());
        Ok(Response::new(answers(receiver)))
    }
}

#[skep_async_trait::async_trait]
impl Endpoints for Inner {
    type WatchStream = Answers<EndpointsMessage>;

    async fn watch(
        &self,
        request: Request<Streaming<EndpointsAck>>,
    ) -> Result<Response<Self::WatchStream>, Status> {
        let (feed, receiver) = mpsc::unbounded_channel();
        lock(&self.feeds).endpoints = Some(feed);
        self.sessions.send_modify(|_| ());
        let mut acks = request.into_inner();
        let heard = self.acks.clone();
        skep_async::spawn(async move {
            while let Ok(Some(ack)) = acks.message().await {
                heard.send_modify(|all| all.push(ack.sequence));
            }
        });
        Ok(Response::new(answers(receiver)))
    }
}

#[skep_async_trait::async_trait]
impl LogBroker for Inner {
    type ListenSubscriptionsStream = Answers<SubscriptionMessage>;

    async fn listen_subscriptions(
        &self,
        _request: Request<ListenSubscriptionsRequest>,
    ) -> Result<Response<Self::ListenSubscriptionsStream>, Status> {
        let (feed, receiver) = mpsc::unbounded_channel();
        lock(&self.feeds).subscriptions = Some(feed);
        self.sessions.send_modify(|_| ());
        Ok(Response::new(answers(receiver)))
    }

    async fn publish_logs(
        &self,
        request: Request<Streaming<PublishLogsMessage>>,
    ) -> Result<Response<PublishLogsResponse>, Status> {
        let mut messages = request.into_inner();
        while let Some(message) = messages.message().await? {
            self.published.send_modify(|all| all.push(message));
        }
        Ok(Response::new(PublishLogsResponse {}))
    }
}
