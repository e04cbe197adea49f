//! A worker: its tasks and their containers.
//!
//! A container with the arguments `SECONDS CODE` exits with that code after that time. Any other runs until it is
//! stopped. It writes to its writable volumes all the time.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures::FutureExt as _;
use skep_manager::testing::SimManager;
use skep_objects::swarmkit::assignment::Item;
use skep_objects::swarmkit::assignment_change::AssignmentAction;
use skep_objects::swarmkit::update_task_status_request::TaskStatusUpdate;
use skep_objects::swarmkit::{
    AssignmentsMessage, Task, TaskState, TaskStatus, UpdateTaskStatusRequest, assignments_message,
    mount,
};
use skep_objects::volume_moves::Report;
use skep_rpc::skep_v1::copies_client::CopiesClient;
use skep_rpc::swarmkit::dispatcher_server::Dispatcher as _;
use tokio::sync::mpsc::{self, error::TryRecvError};

use super::local_volumes::{Files, LocalVolumes};
use super::replicas::Replicas;
use super::session::{Received, request, run_session};

/// Long enough that a replacement which starts too early overlaps with the container.
const STOP_TIME: Duration = Duration::from_secs(1);

/// Times count from the start of the swarm.
#[derive(Debug)]
pub struct Container {
    pub node: &'static str,
    /// As in `db.1`.
    pub name: String,
    pub image: String,
    pub is_hook: bool,
    pub started: Duration,
    pub ended: Option<Duration>,
    /// What its local volumes held when it started.
    pub found: BTreeMap<String, Files>,
    /// What they held after its last write.
    pub written: BTreeMap<String, Files>,
    task: String,
    /// When it ends, and in which state.
    exit: (Duration, TaskState),
}

pub struct Worker {
    pub id: &'static str,
    pub reaches_managers: bool,
    pub reaches_workers: bool,
    pub rejects_tasks: bool,
    pub fails_containers: bool,
    pub local_volumes: Option<LocalVolumes>,
    pub containers: Vec<Container>,
    pub replicas: Replicas,
    tasks: BTreeMap<String, Task>,
    /// Closed when the session has ended.
    inbox: Option<mpsc::UnboundedReceiver<Received>>,
    /// For the reports about local volumes.
    outbox: Option<mpsc::UnboundedSender<Report>>,
    session: Option<String>,
    /// In this session.
    reported: BTreeMap<String, TaskState>,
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
            name: format!(
                "{}.{}",
                task.service_annotations.as_ref().unwrap().name,
                task.slot
            ),
            found: BTreeMap::new(),
            written: BTreeMap::new(),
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

    /// Creates the task's volumes that the node lacks.
    fn mount(&mut self, task: &Task, local: &mut LocalVolumes) {
        let mounts = &task.spec.as_ref().unwrap().container_spec().unwrap().mounts;
        for mount in mounts
            .iter()
            .filter(|mount| mount.r#type() == mount::Type::Volume)
        {
            let name = mount
                .source
                .replace("{{.Task.Slot}}", &task.slot.to_string());
            let files = local.volumes.entry(name.clone()).or_default();
            self.found.insert(name.clone(), files.clone());
            if !mount.readonly {
                self.written.insert(name, files.clone());
            }
        }
    }

    fn write(&mut self, local: &mut LocalVolumes, now: Duration) {
        for (name, written) in &mut self.written {
            let files = local
                .volumes
                .get_mut(name)
                .expect("a mounted volume is not removed");
            files.write(&self.task, now);
            written.clone_from(files);
        }
    }
}

impl Worker {
    pub fn with_local_volumes(id: &'static str) -> Self {
        Self {
            local_volumes: Some(LocalVolumes::default()),
            ..Self::new(id)
        }
    }

    pub fn power_off(&mut self, now: Duration) {
        self.reaches_managers = false;
        self.reaches_workers = false;
        self.inbox = None;
        self.tasks.clear();
        self.local_volumes
            .iter_mut()
            .for_each(LocalVolumes::restart);
        for container in self
            .containers
            .iter_mut()
            .filter(|container| container.ended.is_none())
        {
            container.exit = (now, TaskState::Failed);
            container.ended = Some(now);
        }
    }

    /// Lets the containers write. Returns whether it has sent a report.
    fn use_local_volumes(&mut self, now: Duration) -> bool {
        let Some(local) = &mut self.local_volumes else {
            return false;
        };
        let mut used = BTreeSet::new();
        for container in self
            .containers
            .iter_mut()
            .filter(|container| container.ended.is_none())
        {
            container.write(local, now);
            used.extend(container.found.keys().cloned());
        }
        let Some(outbox) = self.outbox.as_ref().filter(|_| self.session.is_some()) else {
            local.end_session();
            return false;
        };
        let reports = local.reports(&used);
        let has_sent = !reports.is_empty();
        for report in reports {
            // The next session begins with an inventory.
            let _ = outbox.send(report);
        }
        has_sent
    }

    pub fn new(id: &'static str) -> Self {
        Self {
            id,
            reaches_managers: true,
            reaches_workers: true,
            rejects_tasks: false,
            fails_containers: false,
            local_volumes: None,
            outbox: None,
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
                let (outbox, reports) = mpsc::unbounded_channel();
                self.outbox = Some(outbox);
                let reports = self.local_volumes.is_some().then_some(reports);
                skep_async::spawn(run_session(self.id, leader.clone(), sender, reports));
                inbox
            });
        }
        self.end_containers(now);
        let (updates, messages) = (self.advance_tasks(now), self.replicas.step(now));
        let has_reported = self.use_local_volumes(now);
        let (Some(leader), Some(session_id)) = (leader, self.session.clone()) else {
            self.reported.clear();
            self.replicas.forget_reports();
            return leader.is_some();
        };
        let has_sent = !updates.is_empty() || !messages.is_empty() || has_reported;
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
                Ok(Received::Moves(all)) => self.local_volumes.as_mut().unwrap().assign(all),
                Ok(Received::Removal(name)) => self
                    .local_volumes
                    .as_mut()
                    .unwrap()
                    .acknowledge_removal(&name),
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
                    let mut container = Container::start(self.id, task, now);
                    if self.fails_containers {
                        container.exit = (now + STOP_TIME, TaskState::Failed);
                    }
                    if let Some(local) = &mut self.local_volumes {
                        container.mount(task, local);
                    }
                    self.containers.push(container);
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

/// Does the next step of each move.
pub fn advance_moves(workers: &mut [Worker], now: Duration) {
    for index in 0..workers.len() {
        let Some(mut source) = workers[index].local_volumes.take() else {
            continue;
        };
        let is_connected = workers[index].reaches_workers;
        for (id, assignment) in source.moves_from(workers[index].id) {
            let target = workers.iter_mut().find(|worker| {
                worker.id == assignment.to && worker.reaches_workers && is_connected
            });
            source.advance(
                &id,
                &assignment,
                target.and_then(|worker| worker.local_volumes.as_mut()),
                now,
            );
        }
        workers[index].local_volumes = Some(source);
    }
}
