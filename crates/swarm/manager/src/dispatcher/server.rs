//! SwarmKit's Dispatcher service.

use std::{pin::Pin, sync::Arc};

use futures::Stream;
use skep_async::boxed;
use skep_objects::{
    skep_v1::TunnelMode,
    swarmkit::{
        AssignmentsMessage, AssignmentsRequest, HeartbeatRequest, HeartbeatResponse,
        NodeDescription, SessionMessage, SessionRequest, TasksMessage, TasksRequest,
        UpdateTaskStatusRequest, UpdateTaskStatusResponse, UpdateVolumeStatusRequest,
        UpdateVolumeStatusResponse, node_status::State,
    },
    timestamp::duration_message,
};
use skep_rpc::{Caller, caller_of, swarmkit::dispatcher_server};
use skep_store::{Tx, TxError, UpdateError};
use tokio::time::Instant;
use tonic::{Request, Response, Status};
use tracing::{Instrument, info};

use super::{
    Dispatcher,
    assignments::assignment_stream,
    hosts,
    limits::check_description,
    session_stream::session_stream,
    sessions::{Session, SessionError},
    statuses,
};
use crate::encryption::{Encryption, UNSUPPORTED_NODE};
use crate::{leader_part::LeaderPart, volumes::reports};
use crate::{node_change::is_down, orchestrator::returned_nodes::keep_tasks};

/// The service. It forwards to the dispatcher while this manager leads.
#[derive(Debug, Clone)]
pub struct DispatcherServer {
    pub(super) dispatcher: LeaderPart<Dispatcher>,
}

impl DispatcherServer {
    /// Creates the service for the leader's dispatcher.
    pub fn new(dispatcher: LeaderPart<Dispatcher>) -> Self {
        Self { dispatcher }
    }
}

impl From<SessionError> for Status {
    fn from(error: SessionError) -> Self {
        let text = error.to_string();
        match error {
            SessionError::NotRegistered => Status::not_found(text),
            SessionError::Invalid => Status::invalid_argument(text),
            SessionError::TooMany => Status::unavailable(text),
        }
    }
}

impl Dispatcher {
    /// Registers a node: opens a session and marks the node as ready.
    pub async fn register(
        self: &Arc<Self>,
        caller: &Caller,
        description: Option<NodeDescription>,
        offered: &str,
        running_tasks: &[String],
    ) -> Result<Session, Status> {
        let begun = Instant::now();
        let node = &caller.node_id;
        let view = self.store.view();
        let Some(stored) = view.node(node) else {
            return Err(Status::not_found("node not found"));
        };
        let address = caller.remote_addr.as_deref().map_or("", host_of);
        self.refuse_clone(stored, address, offered)?;
        if let Some(description) = &description {
            check_description(description)?;
            if description.runs_dockerd() && self.tunnel_mode() != TunnelMode::Off {
                return Err(Status::failed_precondition(UNSUPPORTED_NODE));
            }
            if stored.description.as_ref() != Some(description) {
                self.sessions().admit_description(node, Instant::now())?;
            }
            if description.is_outdated() {
                return Err(self.refuse_outdated(node, address, description).await);
            }
        }
        let session = self.sessions().register(node, offered, Instant::now())?;
        self.sessions().set_forwarded(
            node,
            caller.forwarded_by.as_ref().is_some_and(|by| by != node),
        );
        self.rearm.notify_one();
        let write = self.store.update(|tx| {
            let was_down = tx.node(node).is_some_and(|it| is_down(it));
            mark_ready(tx, node, address, description)?;
            keep_tasks(tx, node, if was_down { running_tasks } else { &[] })
        });
        let stored = async {
            write.await.map_err(|error| match error {
                UpdateError::Refused(error) => Status::not_found(error.to_string()),
                UpdateError::Commit(error) => Status::aborted(error.to_string()),
            })?;
            // The node's first assignments must not be older than this write.
            let mut seen = self.router.follow_node(node);
            let _ = seen
                .wait_for(|it| !it.as_deref().is_some_and(is_down))
                .await;
            Ok::<_, Status>(())
        };
        tokio::select! {
            biased;
            result = stored => result?,
            ended = self.keep_alive(node, &session.id) => return Err(ended),
        }
        let duration = begun.elapsed();
        session
            .span
            .in_scope(|| info!(?duration, "node session opened"));
        if *session.id != *offered && **node != *self.node_id {
            let ended = session.ended.clone();
            let watch = hosts::watch(
                self.clone(),
                node.clone(),
                address.to_owned(),
                session.clone(),
            );
            let watch = watch.instrument(session.span.clone());
            self.tasks
                .spawn(boxed(ended.run_until_cancelled_owned(watch)));
        }
        Ok(session)
    }

    /// Counts a node as alive that cannot send heartbeats yet, because a slow disk delays its registration.
    async fn keep_alive(&self, node: &str, session: &str) -> Status {
        loop {
            match self.beat(node, session) {
                Ok(period) => tokio::time::sleep(period).await,
                Err(ended) => return ended,
            }
        }
    }

    /// Records a heartbeat. Returns when the next one is due.
    pub fn beat(&self, node: &str, session: &str) -> Result<std::time::Duration, Status> {
        Ok(self.sessions().beat(node, session, Instant::now())?)
    }

    /// Returns the node's session if it has this id.
    pub fn session(&self, node: &str, session: &str) -> Result<Session, Status> {
        Ok(self.sessions().find(node, session)?)
    }
}

impl Dispatcher {
    /// Whether the swarm is encrypted.
    pub fn tunnel_mode(&self) -> TunnelMode {
        Encryption::mode_in(&self.store.view())
    }

    /// Returns the node's session, whatever its id.
    pub fn current_session(&self, node: &str) -> Result<Session, Status> {
        Ok(self.sessions().current(node)?)
    }
}

/// Marks the node as ready. Writes nothing if the store already says so, as after a change of
/// leader.
pub fn mark_ready(
    tx: &mut Tx,
    node: &str,
    address: &str,
    description: Option<NodeDescription>,
) -> Result<(), TxError> {
    tx.edit_node(node, |node| {
        let status = node.status.get_or_insert_default();
        status.state = State::Ready.into();
        status.message.clear();
        if !address.is_empty() {
            address.clone_into(&mut status.addr);
        }
        if description.is_some() {
            node.description = description;
        }
    })?;
    Ok(())
}

/// The host of an address such as `10.0.0.1:1234` or `[fd00::1]:1234`.
fn host_of(address: &str) -> &str {
    let host = address.rsplit_once(':').map_or(address, |(host, _)| host);
    host.trim_start_matches('[').trim_end_matches(']')
}

type Messages<T> = Pin<Box<dyn Stream<Item = Result<T, Status>> + Send>>;

#[skep_async_trait::async_trait]
impl dispatcher_server::Dispatcher for DispatcherServer {
    type SessionStream = Messages<SessionMessage>;
    type TasksStream = Messages<TasksMessage>;
    type AssignmentsStream = Messages<AssignmentsMessage>;

    async fn session(
        &self,
        request: Request<SessionRequest>,
    ) -> Result<Response<Self::SessionStream>, Status> {
        let dispatcher = self.dispatcher.get()?;
        let caller = caller_of(&request)?;
        let request = request.into_inner();
        let session = dispatcher
            .register(
                &caller,
                request.description,
                &request.session_id,
                &request.running_tasks,
            )
            .await?;
        Ok(Response::new(Box::pin(session_stream(
            dispatcher,
            caller.node_id,
            session,
        ))))
    }

    async fn heartbeat(
        &self,
        request: Request<HeartbeatRequest>,
    ) -> Result<Response<HeartbeatResponse>, Status> {
        let dispatcher = self.dispatcher.get()?;
        let caller = caller_of(&request)?;
        let period = dispatcher.beat(&caller.node_id, &request.into_inner().session_id)?;
        Ok(Response::new(HeartbeatResponse {
            period: Some(duration_message(period)),
        }))
    }

    async fn update_task_status(
        &self,
        request: Request<UpdateTaskStatusRequest>,
    ) -> Result<Response<UpdateTaskStatusResponse>, Status> {
        let dispatcher = self.dispatcher.get()?;
        let caller = caller_of(&request)?;
        let request = request.into_inner();
        dispatcher.beat(&caller.node_id, &request.session_id)?;
        let view = dispatcher.store.view();
        let updates = statuses::check(&view, &caller.node_id, request.updates)?;
        dispatcher.statuses.push(updates);
        Ok(Response::new(UpdateTaskStatusResponse {}))
    }

    async fn update_volume_status(
        &self,
        request: Request<UpdateVolumeStatusRequest>,
    ) -> Result<Response<UpdateVolumeStatusResponse>, Status> {
        let dispatcher = self.dispatcher.get()?;
        let caller = caller_of(&request)?;
        let request = request.into_inner();
        dispatcher.beat(&caller.node_id, &request.session_id)?;
        let write = |tx: &mut Tx| reports::apply(tx, &caller.node_id, &request.updates);
        match dispatcher.store.update(write).await {
            Ok(()) => Ok(Response::new(UpdateVolumeStatusResponse {})),
            Err(error) => Err(Status::aborted(error.to_string())),
        }
    }

    async fn tasks(
        &self,
        _request: Request<TasksRequest>,
    ) -> Result<Response<Self::TasksStream>, Status> {
        Err(Status::unimplemented(
            "agents of Docker 1.12 are not served: use Assignments",
        ))
    }

    async fn assignments(
        &self,
        request: Request<AssignmentsRequest>,
    ) -> Result<Response<Self::AssignmentsStream>, Status> {
        let dispatcher: Arc<Dispatcher> = self.dispatcher.get()?;
        let caller = caller_of(&request)?;
        let session = dispatcher.session(&caller.node_id, &request.into_inner().session_id)?;
        Ok(Response::new(Box::pin(assignment_stream(
            dispatcher,
            &caller.node_id,
            session,
        ))))
    }
}
