//! One session with a dispatcher. It registers this node, then runs heartbeats, assignments,
//! statuses, endpoint tables and log subscriptions. The session ends when one of the first three
//! fails.

use std::sync::Arc;
use std::time::Duration;

use skep_async::boxed;
use skep_grpc::Streaming;
use skep_objects::swarmkit::assignments_message::Type;
use skep_objects::swarmkit::update_task_status_request::TaskStatusUpdate;
use skep_objects::swarmkit::{
    AssignmentsRequest, NodeDescription, SessionMessage, SessionRequest, UpdateTaskStatusRequest,
    UpdateVolumeStatusRequest,
};
use skep_rpc::{CALL_TIMEOUT, swarmkit::dispatcher_client::DispatcherClient};
use tokio::runtime::Handle;
use tokio_util::task::AbortOnDropHandle;
use tonic::transport::Channel;
use tonic::{Code, Request, Status};
use tracing::{debug, warn};

use crate::drain::DrainAuthority;
use crate::service::RunningServices;
use crate::worker::Worker;
use crate::{endpoints, heartbeats, logs};

const OPEN_TIMEOUT: Duration = Duration::from_secs(5);
const DESCRIPTION_CHECK_PERIOD: Duration = Duration::from_secs(20);
const MAX_STATUSES_PER_CALL: usize = 1000;

#[derive(Debug, thiserror::Error)]
pub(crate) enum SessionError {
    #[error("{0}")]
    Connect(#[from] skep_rpc::ConnectError),
    #[error("{}", skep_rpc::rpc_text(.0))]
    Rpc(#[from] Status),
    #[error("start the thread of the session: {0}")]
    Thread(std::io::Error),
    #[error("session initiation timed out")]
    StartTimeout,
    #[error("dispatcher closed the session")]
    Closed,
    /// Not a failure: the node's description changed, and a new session sends the new one.
    #[error("node description changed")]
    DescriptionChanged,
}

/// An open session.
pub(crate) struct Session {
    channel: Channel,
    id: String,
    stream: Streaming<SessionMessage>,
    description: NodeDescription,
    /// They begin with the session, in a task of their own. Applying its first message may wait for a busy kernel.
    heartbeats: AbortOnDropHandle<Result<(), Status>>,
}

impl Session {
    /// Registers this node and offers the id of the last session. Returns the session and its first
    /// message.
    pub(crate) async fn open(
        channel: Channel,
        runtime: &Handle,
        description: NodeDescription,
        last_id: &str,
        running_tasks: Vec<String>,
        period: Arc<parking_lot::Mutex<Duration>>,
    ) -> Result<(Self, SessionMessage), SessionError> {
        let start = async {
            let request = SessionRequest {
                description: Some(description.clone()),
                session_id: last_id.to_owned(),
                running_tasks,
            };
            let mut client =
                DispatcherClient::new(channel.clone()).max_decoding_message_size(usize::MAX);
            let mut stream = client.session(request).await?.into_inner();
            let first = stream.message().await?.ok_or(SessionError::Closed)?;
            Ok::<_, SessionError>((stream, first))
        };
        let started = tokio::time::timeout(OPEN_TIMEOUT, start).await;
        let (stream, first) = started.map_err(|_| SessionError::StartTimeout)??;
        let id = first.session_id.clone();
        let heartbeats = heartbeats::send(channel.clone(), id.clone(), period, Handle::current());
        let heartbeats = AbortOnDropHandle::new(runtime.spawn(boxed(heartbeats)));
        Ok((
            Self {
                channel,
                id,
                stream,
                description,
                heartbeats,
            },
            first,
        ))
    }

    pub(crate) fn id(&self) -> &str {
        &self.id
    }

    pub(crate) fn channel(&self) -> Channel {
        self.channel.clone()
    }

    /// Runs until something fails. Passes later session messages to `on_message`, and calls
    /// `describe` to notice changes of this node.
    pub(crate) async fn run<F: Future<Output = NodeDescription>>(
        mut self,
        worker: &Arc<Worker>,
        services: &RunningServices,
        mut on_message: impl FnMut(SessionMessage),
        describe: impl Fn() -> F,
        mut credentials_changed: tokio::sync::watch::Receiver<Arc<skep_rpc::Credentials>>,
    ) -> SessionError {
        worker.shared().reporter.repeat_all();
        let client =
            DispatcherClient::new(self.channel.clone()).max_decoding_message_size(usize::MAX);
        let assignments = assignments(client.clone(), &self.id, worker);
        let statuses = statuses(client.clone(), &self.id, worker);
        let volumes = volume_reports(client, &self.id, worker);
        let endpoints = endpoints::follow(self.channel.clone(), self.id.clone(), worker, services);
        let logs = logs::serve(self.channel.clone(), Arc::clone(worker));
        let messages = async {
            loop {
                match self.stream.message().await {
                    Ok(Some(message)) => on_message(message),
                    Ok(None) => return SessionError::Closed,
                    Err(status) => return SessionError::Rpc(status),
                }
            }
        };
        let mut drivers = worker.executor().volumes().map(|v| v.drivers().watch());
        let changes = async {
            loop {
                let drivers_changed = async {
                    if let Some(drivers) = &mut drivers
                        && drivers.changed().await.is_ok()
                    {
                        return;
                    }
                    std::future::pending::<()>().await;
                };
                tokio::select! {
                    () = drivers_changed => {}
                    () = tokio::time::sleep(DESCRIPTION_CHECK_PERIOD) => {}
                    changed = credentials_changed.changed() => {
                        if changed.is_err() {
                            std::future::pending::<()>().await;
                        }
                    }
                }
                if describe().await != self.description {
                    return SessionError::DescriptionChanged;
                }
            }
        };
        let error = tokio::select! {
            error = messages => error,
            error = self.heartbeats => error.ok().and_then(Result::err).map_or(SessionError::Closed, SessionError::Rpc),
            error = assignments => error,
            error = statuses => error,
            error = volumes => error,
            error = changes => error,
            () = endpoints => SessionError::Closed,
            () = logs => SessionError::Closed,
        };
        worker
            .shared()
            .drain
            .set_authority(DrainAuthority::Disconnected);
        error
    }
}

async fn bounded<T>(
    call: impl Future<Output = Result<tonic::Response<T>, Status>>,
) -> Result<T, Status> {
    match tokio::time::timeout(CALL_TIMEOUT, call).await {
        Ok(answer) => Ok(answer?.into_inner()),
        Err(_) => Err(Status::deadline_exceeded("dispatcher does not answer")),
    }
}

/// Applies assignments. If a message is missing, opens the stream again.
async fn assignments(
    mut client: DispatcherClient,
    session_id: &str,
    worker: &Worker,
) -> SessionError {
    loop {
        let request = AssignmentsRequest {
            session_id: session_id.to_owned(),
        };
        let mut stream = match client.assignments(request).await {
            Ok(stream) => stream.into_inner(),
            Err(status) => return status.into(),
        };
        let mut applied = String::new();
        loop {
            let message = match stream.message().await {
                Ok(Some(message)) => message,
                Ok(None) => return SessionError::Closed,
                Err(status) => return status.into(),
            };
            if message.r#type() == Type::Incremental && message.applies_to != applied {
                warn!(expected = %applied, got = %message.applies_to,
                    "assignments are out of sequence, requesting the full set");
                break;
            }
            applied.clone_from(&message.results_in);
            worker.apply(message).await;
        }
    }
}

/// Sends statuses, as many in one call as are available.
async fn statuses(mut client: DispatcherClient, session_id: &str, worker: &Worker) -> SessionError {
    let reporter = &worker.shared().reporter;
    loop {
        let batch = reporter.take(MAX_STATUSES_PER_CALL).await;
        match send(&mut client, session_id, batch.clone()).await {
            Ok(()) => {}
            // A single task that no longer belongs to this node fails the whole call, so each
            // status is sent alone.
            Err(status) if status.code() == Code::PermissionDenied && batch.len() > 1 => {
                for update in batch {
                    match send(&mut client, session_id, vec![update.clone()]).await {
                        Ok(()) => {}
                        Err(status) if status.code() == Code::PermissionDenied => {
                            debug!(task.id = %update.task_id, "manager refused the status of a task of another node");
                        }
                        Err(status) => {
                            reporter.put_back(vec![update]);
                            return status.into();
                        }
                    }
                }
            }
            Err(status) if status.code() == Code::PermissionDenied => {}
            Err(status) => {
                reporter.put_back(batch);
                return status.into();
            }
        }
    }
}

/// Reports the cluster volumes that this node has released or expanded.
async fn volume_reports(
    mut client: DispatcherClient,
    session_id: &str,
    worker: &Worker,
) -> SessionError {
    let Some(volumes) = worker.executor().volumes() else {
        return std::future::pending().await;
    };
    loop {
        let reports = volumes.take_reports().await;
        let mut request = Request::new(UpdateVolumeStatusRequest {
            session_id: session_id.to_owned(),
            updates: reports.clone(),
        });
        request.set_timeout(CALL_TIMEOUT);
        if let Err(status) = bounded(client.update_volume_status(request)).await {
            volumes.put_back(reports);
            return status.into();
        }
    }
}

async fn send(
    client: &mut DispatcherClient,
    session_id: &str,
    updates: Vec<TaskStatusUpdate>,
) -> Result<(), Status> {
    let request = UpdateTaskStatusRequest {
        session_id: session_id.to_owned(),
        updates,
    };
    let mut request = Request::new(request);
    request.set_timeout(CALL_TIMEOUT);
    match bounded(client.update_task_status(request)).await {
        Err(status) if status.code() == Code::NotFound => Ok(()),
        other => other.map(|_| ()),
    }
}
