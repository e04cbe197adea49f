//! A worker: its session with the leader, and its containers.
//!
//! A container with the arguments `SECONDS CODE` exits with that code after that time. Any other runs until it is
//! stopped.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::stream::{BoxStream, select_all};
use futures::{FutureExt as _, StreamExt as _, TryStreamExt as _};
use skep_lease::messages::{Assignments, Hello};
use skep_manager::testing::SimManager;
use skep_objects::swarmkit::assignment::Item;
use skep_objects::swarmkit::assignment_change::AssignmentAction;
use skep_objects::swarmkit::update_task_status_request::TaskStatusUpdate;
use skep_objects::swarmkit::{
    AssignmentsMessage, AssignmentsRequest, EngineDescription, NodeDescription, NodeRole,
    PluginDescription, SessionRequest, Task, TaskState, TaskStatus, UpdateTaskStatusRequest,
    assignments_message,
};
use skep_rpc::Caller;
use skep_rpc::skep_v1::copies_client::CopiesClient;
use skep_rpc::swarmkit::dispatcher_server::Dispatcher as _;
use tokio::sync::mpsc::{self, error::TryRecvError};
use tonic::{Request, Status};

use super::replicas::Replicas;

/// Long enough that a replacement which starts too early overlaps with the container.
const STOP_TIME: Duration = Duration::from_secs(1);

/// Times count from the start of the swarm.
#[derive(Debug)]
pub struct Container {
    pub node: &'static str,
    pub image: String,
    pub is_hook: bool,
    pub started: Duration,
    pub ended: Option<Duration>,
    task: String,
    /// When it ends, and in which state.
    exit: (Duration, TaskState),
}

pub struct Worker {
    pub id: &'static str,
    pub reaches_managers: bool,
    pub reaches_workers: bool,
    pub rejects_tasks: bool,
    pub containers: Vec<Container>,
    pub replicas: Replicas,
    tasks: BTreeMap<String, Task>,
    /// Closed when the session has ended.
    inbox: Option<mpsc::UnboundedReceiver<Received>>,
    session: Option<String>,
    /// In this session.
    reported: BTreeMap<String, TaskState>,
}

enum Received {
    Session(String),
    Tasks(AssignmentsMessage),
    Volumes(Assignments),
}

impl Container {
    pub fn ended_before(&self, next: &Self) -> bool {
        self.ended.is_some_and(|ended| ended <= next.started)
    }

    fn start(node: &'static str, task: &Task, now: Duration) -> Self {
        let spec = task.spec.as_ref().unwrap().container_spec().unwrap();
        let after = |seconds: &str| now + Duration::from_secs(seconds.parse().unwrap());
        Self {
            node,
            image: spec.image.clone(),
            is_hook: spec.env.iter().any(|it| it == "SKEP_PRE_DEPLOY=1"),
            started: now,
            ended: None,
            task: task.id.clone(),
            exit: match &spec.args[..] {
                [seconds, code] if code == "0" => (after(seconds), TaskState::Complete),
                [seconds, _] => (after(seconds), TaskState::Failed),
                _ => (Duration::MAX, TaskState::Failed),
            },
        }
    }
}

impl Worker {
    pub fn new(id: &'static str) -> Self {
        Self {
            id,
            reaches_managers: true,
            reaches_workers: true,
            rejects_tasks: false,
            containers: Vec::new(),
            replicas: Replicas::new(id),
            tasks: BTreeMap::new(),
            inbox: None,
            session: None,
            reported: BTreeMap::new(),
        }
    }

    pub fn has_session(&self) -> bool {
        self.session.is_some()
    }

    /// Returns whether it has sent anything besides a heartbeat.
    pub fn step(&mut self, leader: Option<&SimManager>, now: Duration) -> bool {
        let leader = leader.filter(|_| self.reaches_managers);
        if leader.is_none() || !self.receive(now) {
            self.session = None;
            self.inbox = leader.map(|leader| {
                let (sender, inbox) = mpsc::unbounded_channel();
                skep_async::spawn(run_session(self.id, leader.clone(), sender));
                inbox
            });
        }
        self.end_containers(now);
        let (updates, messages) = (self.advance_tasks(now), self.replicas.step(now));
        let (Some(leader), Some(session_id)) = (leader, self.session.clone()) else {
            self.reported.clear();
            self.replicas.forget_reports();
            return leader.is_some();
        };
        let has_sent = !updates.is_empty() || !messages.is_empty();
        for message in messages {
            let message = request(self.id, serde_json::to_vec(&message).unwrap());
            let mut client = CopiesClient::new(leader.routes.clone());
            skep_async::spawn(async move { client.tell(message).await });
        }
        // It is also the heartbeat.
        let report = request(
            self.id,
            UpdateTaskStatusRequest {
                session_id,
                updates,
            },
        );
        let answer = leader.dispatcher.update_task_status(report).now_or_never();
        if answer.unwrap().is_err() {
            self.inbox = None;
        }
        has_sent
    }

    /// Returns false if it needs a new session.
    fn receive(&mut self, now: Duration) -> bool {
        while let Some(inbox) = &mut self.inbox {
            match inbox.try_recv() {
                Ok(Received::Session(id)) => self.session = Some(id),
                Ok(Received::Tasks(message)) => self.assign(message),
                Ok(Received::Volumes(all)) => self.replicas.assign(all, now),
                Err(error) => return error == TryRecvError::Empty,
            }
        }
        false
    }

    fn assign(&mut self, message: AssignmentsMessage) {
        if message.r#type() == assignments_message::Type::Complete {
            self.tasks.clear();
        }
        for change in message.changes {
            match (change.action(), change.assignment.and_then(|it| it.item)) {
                (AssignmentAction::Remove, Some(Item::Task(task))) => self.tasks.remove(&task.id),
                (_, Some(Item::Task(task))) => self.tasks.insert(task.id.clone(), task),
                _ => None,
            };
        }
    }

    fn end_containers(&mut self, now: Duration) {
        for container in self.containers.iter_mut().filter(|it| it.ended.is_none()) {
            let task = self.tasks.get(&container.task);
            if task.is_some_and(|it| !self.replicas.can_run(it, now)) {
                container.exit = (now, TaskState::Failed);
            } else if task.is_none_or(|it| it.wanted_state() > TaskState::Complete) {
                container.exit = container.exit.min((now + STOP_TIME, TaskState::Shutdown));
            }
            container.ended = (container.exit.0 <= now).then_some(now);
        }
    }

    /// Starts containers. Returns the states that it has not reported yet.
    fn advance_tasks(&mut self, now: Duration) -> Vec<TaskStatusUpdate> {
        let mut updates = Vec::new();
        for (id, task) in &self.tasks {
            let state = match self.containers.iter().find(|it| it.task == *id) {
                Some(container) if container.ended.is_some() => container.exit.1,
                Some(_) => TaskState::Running,
                None if self.rejects_tasks => TaskState::Rejected,
                None if task.wanted_state() > TaskState::Complete => TaskState::Shutdown,
                None if task.wanted_state() < TaskState::Running => TaskState::Ready,
                None if !self.replicas.can_run(task, now) => continue,
                None => {
                    self.containers.push(Container::start(self.id, task, now));
                    TaskState::Running
                }
            };
            if self.reported.insert(id.clone(), state) != Some(state) {
                let mut status = TaskStatus::default();
                status.set_state(state);
                if state == TaskState::Failed {
                    status.err = "task: non-zero exit (1)".into();
                }
                updates.push(TaskStatusUpdate {
                    task_id: id.clone(),
                    status: Some(status),
                });
            }
        }
        updates
    }
}

/// Registers, and forwards the leader's messages until either side ends the session.
async fn run_session(
    node: &str,
    leader: SimManager,
    inbox: mpsc::UnboundedSender<Received>,
) -> Result<(), Status> {
    let hello = SessionRequest {
        running_tasks: Vec::new(),
        description: Some(description(node)),
        session_id: String::new(),
    };
    let mut session = leader
        .dispatcher
        .session(request(node, hello))
        .await?
        .into_inner();
    let session_id = session.try_next().await?.unwrap_or_default().session_id;
    let _ = inbox.send(Received::Session(session_id.clone()));
    let hello = Hello {
        session_id: session_id.clone(),
        // Nothing connects to it.
        addr: ([127, 0, 0, 1], 1).into(),
        sends_inventory: true,
    };
    let hello = request(node, serde_json::to_vec(&hello).unwrap());
    let volumes = CopiesClient::new(leader.routes)
        .watch(hello)
        .await?
        .into_inner();
    let tasks = request(node, AssignmentsRequest { session_id });
    let tasks = leader.dispatcher.assignments(tasks).await?.into_inner();
    let streams: [BoxStream<_>; 2] = [
        tasks.map_ok(Received::Tasks).boxed(),
        volumes
            .map_ok(|it| Received::Volumes(serde_json::from_slice(&it).unwrap()))
            .boxed(),
    ];
    let mut messages = select_all(streams);
    while messages
        .try_next()
        .await?
        .is_some_and(|it| inbox.send(it).is_ok())
    {}
    Ok(())
}

fn description(node: &str) -> NodeDescription {
    let plugins = vec![PluginDescription {
        r#type: "Volume".to_owned(),
        name: skep_lease::DRIVER.to_owned(),
    }];
    NodeDescription {
        hostname: node.to_owned(),
        engine: Some(EngineDescription {
            plugins,
            ..EngineDescription::default()
        }),
        ..NodeDescription::default()
    }
}

fn request<T>(node: &str, message: T) -> Request<T> {
    let mut request = Request::new(message);
    request.extensions_mut().insert(Caller {
        node_id: node.to_owned(),
        role: Some(NodeRole::Worker),
        remote_addr: None,
        forwarded_by: None,
        is_local: false,
    });
    request
}
