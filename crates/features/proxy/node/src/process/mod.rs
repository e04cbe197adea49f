//! The thread that manages the proxy process: starts it for the first route, sends it updates, and stops it after
//! the last route is removed.

mod messages;

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::PathBuf;
use std::sync::mpsc::{self, Receiver, RecvTimeoutError};
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use skep_middleware::table::{Certificate, Table};
use skep_proxy::{Command, Control, ControlError, Reply, SOCKET};
use skep_supervisor::process::{ExitWatch, Restarts};
use skep_supervisor::{Degradation, StatusHandle};
use tokio::sync::{oneshot, watch};

use self::messages::Pending;
pub(super) use self::messages::{Served, Update};
use super::access_log::AccessLog;
use super::failed_routes::FailedRoutes;
use super::launch::{kill, listen, remove, start};
use super::previous::PreviousProcess;

/// The retry delay after a failure: another program may have had the port.
const RETRY_DELAY: Duration = Duration::from_secs(5);
/// How often the process has to answer, because a hang causes no event. The size of the access log is checked then too.
const PROBE_INTERVAL: Duration = Duration::from_secs(5);
/// The same while a task waits for the end of its requests.
const DRAIN_INTERVAL: Duration = Duration::from_millis(100);
/// A process that takes longer to answer is reported, well before it is given up and killed.
const SLOW_REPLY: Duration = Duration::from_secs(3);

#[derive(Debug, thiserror::Error)]
enum ProcessError {
    #[error(transparent)]
    Control(#[from] ControlError),
    #[error("start the reverse proxy")]
    Start(#[source] io::Error),
    #[error("its process keeps exiting, and is restarted with a delay")]
    CrashLoop(Duration),
    #[error("open the access log")]
    Log(#[source] io::Error),
    #[error("listen on port {0}")]
    Port(u16, #[source] io::Error),
}

/// Starts the thread. It ends with the sender.
pub(super) fn spawn(
    home: PathBuf,
    log: Option<PathBuf>,
    serves: watch::Sender<Served>,
    status: StatusHandle,
) -> Option<Arc<mpsc::Sender<Update>>> {
    let (sender, updates) = mpsc::channel();
    let sender = Arc::new(sender);
    let process = ProxyProcess {
        previous: PreviousProcess::new(&home),
        home,
        log: AccessLog::new(log),
        sender: Arc::downgrade(&sender),
        table: None,
        certificates: None,
        challenges: BTreeMap::new(),
        served: Served::default(),
        control: None,
        exit: None,
        restarts: Restarts::new(status.clone()),
        pending: Pending::default(),
        failure: None,
        failed_routes: FailedRoutes::default(),
        status,
    };
    let thread = std::thread::Builder::new().name("reverse proxy".to_owned());
    let started = thread.spawn(move || process.run(&updates, &serves));
    if let Err(error) = started {
        tracing::error!(%error, "starting the reverse proxy's thread failed, routes are not served");
        return None;
    }
    Some(sender)
}

#[derive(Debug)]
struct ProxyProcess {
    status: StatusHandle,
    /// What failed in the last try to start or update the process.
    failure: Option<(String, Degradation)>,
    failed_routes: FailedRoutes,
    previous: PreviousProcess,
    home: PathBuf,
    log: AccessLog,
    /// None until the managers have sent a state: an existing process keeps serving.
    table: Option<Table>,
    certificates: Option<Vec<Certificate>>,
    challenges: BTreeMap<String, String>,
    served: Served,
    control: Option<Control>,
    exit: Option<ExitWatch>,
    restarts: Restarts,
    /// Wakes this thread. Weak, because the thread ends with the last sender.
    sender: Weak<mpsc::Sender<Update>>,
    pending: Pending,
}

impl ProxyProcess {
    fn run(mut self, updates: &Receiver<Update>, serves: &watch::Sender<Served>) {
        let mut retry = None;
        loop {
            let is_draining = !std::mem::take(&mut self.served.busy_tasks).is_empty();
            let update = match (retry, self.control.is_some()) {
                (Some(delay), _) => updates.recv_timeout(delay),
                (None, true) if is_draining => updates.recv_timeout(DRAIN_INTERVAL),
                (None, true) => {
                    updates.recv_timeout(self.previous.remaining().unwrap_or(PROBE_INTERVAL))
                }
                (None, false) => updates.recv().map_err(|_| RecvTimeoutError::Disconnected),
            };
            let mut is_probe = update.is_err();
            let mut closed = Vec::new();
            match update {
                Ok(update) => self.take(update, &mut closed),
                Err(RecvTimeoutError::Timeout) => {}
                Err(RecvTimeoutError::Disconnected) => return,
            }
            while let Ok(update) = updates.try_recv() {
                is_probe = false;
                self.take(update, &mut closed);
            }
            if self.exit.as_ref().is_some_and(ExitWatch::has_exited) {
                self.schedule_restart();
            }
            let hang = || {
                self.status
                    .degrade_after(SLOW_REPLY, "its process is busy or does not respond")
            };
            let slow = self.failure.is_none().then(hang);
            retry = self.serve().err().map(|error| self.report_failure(&error));
            drop(slow);
            if self.previous.remaining() == Some(Duration::ZERO) {
                self.previous.end();
            }
            if retry.is_none() {
                self.failure = None;
            }
            // A node that cannot serve must not delay certificate orders.
            if !is_probe || *serves.borrow() != self.served {
                serves.send_replace(self.served.clone());
            }
            for closed in closed {
                let _ = closed.send(());
            }
        }
    }

    /// Logs an error once. Returns the delay before the next try.
    fn report_failure(&mut self, error: &ProcessError) -> Duration {
        let text = match std::error::Error::source(error) {
            _ if matches!(error, ProcessError::Control(error) if is_timeout(error)) => {
                "its process did not respond in time".to_owned()
            }
            Some(source) => format!("{error}: {source}"),
            None => error.to_string(),
        };
        if self.failure.as_ref().is_none_or(|(last, _)| *last != text) {
            tracing::warn!(error = %text, "the reverse proxy failed, routes are not served on this node");
            self.failure = Some((text.clone(), self.status.degrade(text)));
        }
        if matches!(error, ProcessError::Control(ControlError::Stuck)) {
            // It may still answer on a new connection, and would then be kept.
            let socket = self.home.join(SOCKET);
            kill(&socket);
            remove(&socket);
        }
        match error {
            ProcessError::Control(_) | ProcessError::Start(_) => self.schedule_restart(),
            ProcessError::CrashLoop(remaining) => *remaining,
            ProcessError::Log(_) | ProcessError::Port(..) => RETRY_DELAY,
        }
    }

    /// Gives up the connection to the process. Returns the delay before the next one starts.
    fn schedule_restart(&mut self) -> Duration {
        self.control = None;
        let uptime = self.exit.take().map(|exit| exit.uptime());
        let delay = self
            .restarts
            .schedule(uptime.unwrap_or_default(), Instant::now());
        if uptime.is_some() {
            tracing::warn!(
                ?delay,
                "the reverse proxy process is lost, and is restarted"
            );
        }
        delay
    }

    /// Connects to a process, and watches it.
    fn connect(&mut self) -> Result<(), ProcessError> {
        let remaining = self.restarts.remaining(Instant::now());
        if !remaining.is_zero() {
            return Err(ProcessError::CrashLoop(remaining));
        }
        let control = self.reach()?;
        let sender = self.sender.clone();
        let wake = move || drop(sender.upgrade().map(|it| it.send(Update::Check)));
        let exit = ExitWatch::spawn(&self.home.join(SOCKET), wake);
        self.exit = Some(exit.map_err(ProcessError::Start)?);
        self.control = Some(control);
        Ok(())
    }

    fn take(&mut self, update: Update, closed: &mut Vec<oneshot::Sender<()>>) {
        match update {
            Update::Table(table) => {
                self.table = Some(*table);
                self.pending.table = true;
                self.pending.tasks.clear();
            }
            Update::Tasks { service, tasks } => {
                let services = self.table.as_mut().map(|table| &mut table.services);
                if let Some(known) = services.and_then(|it| it.get_mut(&service)) {
                    known.tasks.clone_from(&tasks);
                }
                self.pending.tasks.insert(service, tasks);
            }
            Update::Draining(tasks) => self.pending.draining = Some(tasks),
            Update::Services(services) => self.failed_routes.services = services,
            Update::Certificates(certificates) => {
                self.certificates = Some(certificates);
                self.pending.certificates = true;
            }
            Update::Challenges {
                challenges,
                version,
            } => {
                self.pending.table |= self.challenges != challenges;
                self.challenges = challenges;
                self.served.version = version;
            }
            Update::Close(done) => {
                self.table = Some(Table::default());
                self.pending.table = true;
                closed.push(done);
            }
            Update::Check => {}
        }
    }

    /// Updates the process to the desired state.
    fn serve(&mut self) -> Result<(), ProcessError> {
        let Some(table) = &mut self.table else {
            return Ok(());
        };
        if table.entries.is_empty() {
            return self.end();
        }
        table.challenges.clone_from(&self.challenges);
        let is_new = self.control.is_none();
        if is_new {
            self.connect()?;
            self.pending.table = true;
            self.pending.certificates = true;
            self.log.begin();
        }
        let (Some(control), Some(table)) = (&mut self.control, &self.table) else {
            return Ok(());
        };
        if self.pending.certificates
            && let Some(certificates) = &self.certificates
        {
            control.send(&Command::Certificates(certificates.clone()))?;
            self.pending.certificates = false;
        }
        let file = table.log.and_then(|_| self.log.next_file().transpose());
        if let Some(Ok(file)) = &file {
            control.log_to(file)?;
        }
        if self.pending.table {
            control.send(&Command::Table(Box::new(table.clone())))?;
            self.pending.table = false;
            self.pending.tasks.clear();
        }
        for (service, tasks) in std::mem::take(&mut self.pending.tasks) {
            control.send(&Command::Tasks { service, tasks })?;
        }
        if let Some(tasks) = self.pending.draining.take() {
            control.send(&Command::Draining(tasks))?;
        }
        if is_new {
            // Not earlier: the table may take longer than the two processes overlap.
            self.previous.schedule_end();
        }
        // Last, so that a new process accepts no connection before it has routes and certificates.
        self.open_ports()?;
        file.transpose().map(drop).map_err(ProcessError::Log)
    }

    /// The process that is there, if it is of this version; else a new one, while the old one keeps serving.
    fn reach(&mut self) -> Result<Control, ProcessError> {
        let socket = self.home.join(SOCKET);
        if let Ok(mut control) = Control::supervise(&socket) {
            let described = control.send(&Command::Describe);
            if matches!(&described, Ok(Reply::Description { version, .. }) if version == skep_objects::commit())
            {
                return Ok(control);
            }
            match described {
                Err(error) if is_timeout(&error) => kill(&socket),
                _ => self.previous.replace().map_err(ProcessError::Start)?,
            }
        }
        start(&socket).map_err(ProcessError::Start)?;
        Ok(Control::supervise(&socket)?)
    }

    fn open_ports(&mut self) -> Result<(), ProcessError> {
        let Some(control) = &mut self.control else {
            return Ok(());
        };
        let Reply::Description {
            ports,
            refusing,
            unreachable,
            auth_failures,
            busy_tasks,
            ..
        } = control.send(&Command::Describe)?
        else {
            return Ok(());
        };
        self.served.busy_tasks = busy_tasks.iter().map(ToString::to_string).collect();
        self.failed_routes
            .set(&self.status, &refusing, &unreachable, &auth_failures);
        let entries = self.table.iter().flat_map(|table| table.entries.keys());
        let wanted: BTreeSet<u16> = entries.copied().collect();
        for port in ports.difference(&wanted) {
            control.send(&Command::Close(*port))?;
        }
        let mut failed = Ok(());
        self.served.closed_ports.clear();
        for port in wanted.difference(&ports) {
            match listen(*port) {
                Ok(listener) => control.open(*port, &listener)?,
                // The others are served meanwhile.
                Err(error) => {
                    self.served.closed_ports.push((*port).into());
                    failed = Err(ProcessError::Port(*port, error));
                }
            }
        }
        failed
    }

    /// Stops the process, also one that an earlier daemon started.
    fn end(&mut self) -> Result<(), ProcessError> {
        let socket = self.home.join(SOCKET);
        self.previous.end();
        self.exit = None;
        let known = self.control.take();
        let known = known.or_else(|| Control::supervise(&socket).ok());
        if let Some(mut control) = known {
            match control.send(&Command::Shutdown) {
                Err(error) if is_timeout(&error) => kill(&socket),
                // An idle process may exit before it has answered.
                Err(ControlError::Send(error)) if error.kind() == io::ErrorKind::UnexpectedEof => {}
                sent => drop(sent?),
            }
        }
        remove(&socket);
        self.pending = Pending::default();
        self.failed_routes.clear();
        self.served.closed_ports.clear();
        Ok(())
    }
}

fn is_timeout(error: &ControlError) -> bool {
    matches!(error, ControlError::Stuck)
        || matches!(error, ControlError::Send(error) if error.kind() == io::ErrorKind::WouldBlock)
}
