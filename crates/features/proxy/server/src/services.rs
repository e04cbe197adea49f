//! Load balancing: picks a service's next task, and skips failing ones.

use std::collections::{BTreeSet, HashMap};
use std::io::ErrorKind;
use std::net::{IpAddr, SocketAddr, TcpStream};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use arc_swap::ArcSwap;
use parking_lot::Mutex;
use skep_middleware::table;
use tokio::sync::Notify;

use crate::health::Health;
use crate::last_tasks::LastTasks;
use crate::metrics::{Metrics, TaskCounters};
use crate::pool::Upstream;

/// How long a failed task gets no requests, if another task is available.
const FAIL_TIMEOUT: Duration = Duration::from_secs(3);
/// How long a request waits for a service that has no task.
pub(crate) const TASK_WAIT_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a refused connection stays reported while no task answers, as between a task and its successor.
const REFUSAL_LIFETIME: Duration = Duration::from_secs(30);
/// For this long after a task was added, a refused connection may mean that its program is still starting.
const START_PERIOD: Duration = Duration::from_secs(30);

#[derive(Debug)]
pub(crate) struct Service {
    pub name: String,
    pub spec: table::Service,
    pub metrics: Arc<Metrics>,
    tasks: ArcSwap<Vec<Task>>,
    /// [`Task::in_use`] of the current tasks, and of former ones with open requests.
    in_use: Mutex<HashMap<SocketAddr, Weak<TaskCounters>>>,
    last_tasks: Mutex<LastTasks>,
    turn: AtomicUsize,
    task_added_at: Mutex<Option<Instant>>,
    changed: Notify,
    /// A newer table has another one of its name, or none.
    is_retired: AtomicBool,
    /// A request has failed because no task accepted its connection.
    is_unreachable: AtomicBool,
    /// The task that last refused a connection, unless one has accepted since.
    refusal: Mutex<Option<(SocketAddr, Instant)>>,
    pub health: Health,
}

/// How the wait for a task ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Wait {
    Ready,
    TooLong,
    /// The table has changed: look the service up again.
    Retired,
}

#[derive(Debug, Clone)]
pub(crate) struct Task {
    pub upstream: Upstream,
    /// Its value in the sticky cookie, which must not reveal the internal address.
    pub mark: String,
    /// Each open request holds a clone.
    pub in_use: Arc<TaskCounters>,
}

impl Service {
    pub fn new(name: &str, spec: &table::Service, metrics: Arc<Metrics>) -> Self {
        let service = Self {
            name: name.to_owned(),
            spec: spec.clone(),
            metrics,
            tasks: ArcSwap::default(),
            in_use: Mutex::default(),
            last_tasks: Mutex::default(),
            turn: AtomicUsize::new(0),
            task_added_at: Mutex::default(),
            changed: Notify::new(),
            is_retired: AtomicBool::new(false),
            is_unreachable: AtomicBool::new(false),
            refusal: Mutex::default(),
            health: Health::default(),
        };
        service.set_tasks(spec.tasks.iter().copied());
        *service.task_added_at.lock() = None;
        service
    }

    pub fn set_tasks(&self, addresses: impl IntoIterator<Item = SocketAddr>) {
        let mut in_use = self.in_use.lock();
        in_use.retain(|_, it| it.strong_count() > 0);
        let task = |address: SocketAddr| Task {
            upstream: Upstream {
                address,
                scheme: self.spec.scheme,
                verifies_certificate: self.spec.verifies_certificate,
                server_name: None,
                is_upload: false,
            },
            mark: mark(&self.name, address),
            in_use: in_use
                .get(&address)
                .and_then(Weak::upgrade)
                .unwrap_or_default(),
        };
        let tasks: Vec<Task> = addresses.into_iter().map(task).collect();
        for task in &tasks {
            in_use.insert(task.upstream.address, Arc::downgrade(&task.in_use));
        }
        if !tasks.iter().all(|it| self.has_task(it.upstream.address)) {
            *self.task_added_at.lock() = Some(Instant::now());
        }
        let addresses = tasks.iter().map(|it| it.upstream.address.ip());
        self.last_tasks.lock().set(addresses.collect());
        self.tasks.store(Arc::new(tasks));
        self.changed.notify_waiters();
    }

    /// Former tasks with open requests.
    pub fn busy_tasks(&self) -> Vec<IpAddr> {
        let mut in_use = self.in_use.lock();
        in_use.retain(|_, it| it.strong_count() > 0);
        let current = self.tasks.load().len();
        if current == in_use.len() || self.last_tasks.lock().is_overdue() {
            return Vec::new();
        }
        let former = in_use.keys().filter(|it| !self.has_task(**it));
        former.map(SocketAddr::ip).collect()
    }

    /// Takes note of the tasks that any node's proxy reports as busy.
    pub fn note_draining(&self, tasks: &BTreeSet<IpAddr>) {
        self.last_tasks.lock().note_draining(tasks);
    }

    pub fn has_task(&self, address: SocketAddr) -> bool {
        self.tasks
            .load()
            .iter()
            .any(|it| it.upstream.address == address)
    }

    pub fn is_starting(&self) -> bool {
        self.task_added_at
            .lock()
            .is_some_and(|at| at.elapsed() < START_PERIOD)
    }

    /// Whether only its tasks differ from that.
    pub fn is_like(&self, spec: &table::Service) -> bool {
        let own = table::Service {
            tasks: spec.tasks.clone(),
            ..self.spec.clone()
        };
        own == *spec
    }

    /// Waits for a task, as between the end of the only one and the start of its successor.
    pub async fn wait_for_task(&self) -> Wait {
        if !self.tasks.load().is_empty() {
            return Wait::Ready;
        }
        let come = async {
            loop {
                let changed = self.changed.notified();
                if !self.tasks.load().is_empty() {
                    return Wait::Ready;
                }
                if self.is_retired.load(Ordering::Acquire) {
                    return Wait::Retired;
                }
                changed.await;
            }
        };
        let timeout = async {
            tokio::time::sleep(TASK_WAIT_TIMEOUT).await;
            let drained = self.last_tasks.lock().drain_deadline();
            if let Some(drained) = drained {
                tokio::time::sleep_until(drained + TASK_WAIT_TIMEOUT).await;
            }
        };
        tokio::select! {
            waited = come => waited,
            () = timeout => Wait::TooLong,
        }
    }

    pub fn note_unreachable(&self) {
        self.is_unreachable.store(true, Ordering::Relaxed);
    }

    /// After [`Self::note_unreachable`]: a task's address with the error, for as long as connecting fails. Tries the next
    /// task, and blocks for up to `timeout`.
    pub fn connect_error(&self, timeout: Duration) -> Option<(SocketAddr, ErrorKind)> {
        if !self.is_unreachable.load(Ordering::Relaxed) {
            return None;
        }
        let task = self.pick(&Failing::default(), None, &[]);
        let address = task.map(|task| task.upstream.address);
        let failed = address.and_then(|address| {
            let error = TcpStream::connect_timeout(&address, timeout).err()?;
            Some((address, error.kind()))
        });
        let mut refusal = self.refusal.lock();
        *refusal = match failed {
            Some((address, ErrorKind::ConnectionRefused)) => Some((address, Instant::now())),
            None if address.is_some() => None,
            _ => refusal.filter(|(_, at)| at.elapsed() < REFUSAL_LIFETIME),
        };
        let refused = refusal.map(|(address, _)| (address, ErrorKind::ConnectionRefused));
        let failed = refused.or(failed);
        self.is_unreachable
            .store(failed.is_some(), Ordering::Relaxed);
        failed
    }

    /// Marks it as replaced by a newer table.
    pub fn retire(&self) {
        self.is_retired.store(true, Ordering::Release);
        self.changed.notify_waiters();
    }

    pub fn tasks(&self) -> Arc<Vec<Task>> {
        self.tasks.load_full()
    }

    /// The task of a sticky cookie, or the next in round-robin order that was not tried and is healthy. If all are
    /// failing, one of them is used, unless it fails its health check.
    pub fn pick(
        &self,
        failing: &Failing,
        cookie: Option<&str>,
        tried: &[SocketAddr],
    ) -> Option<Task> {
        let tasks = self.tasks.load();
        let is_left = |task: &&Task| {
            !tried.contains(&task.upstream.address)
                && (self.spec.check.is_none() || !self.health.has_failed(&task.upstream.address))
        };
        let is_healthy = |task: &&Task| !failing.has(&task.upstream.address);
        if let Some(cookie) = cookie {
            let kept = tasks.iter().find(|task| task.mark == cookie);
            if let Some(kept) = kept.filter(is_left).filter(is_healthy) {
                return Some(kept.clone());
            }
        }
        let turn = self.turn.fetch_add(1, Ordering::Relaxed) % tasks.len().max(1);
        let in_turn = || tasks[turn..].iter().chain(&tasks[..turn]).filter(is_left);
        in_turn()
            .find(is_healthy)
            .or_else(|| in_turn().next())
            .cloned()
    }
}

fn mark(service: &str, address: SocketAddr) -> String {
    let digest = ring::digest::digest(
        &ring::digest::SHA256,
        format!("{service} {address}").as_bytes(),
    );
    let short = digest.as_ref().iter().take(8);
    short.map(|byte| format!("{byte:02x}")).collect()
}

/// Tasks that recently did not accept a connection.
#[derive(Debug, Default)]
pub(crate) struct Failing {
    until: Mutex<HashMap<SocketAddr, Instant>>,
    /// Avoids the lock in the usual case that there are none.
    is_any: AtomicBool,
}

impl Failing {
    pub fn add(&self, address: SocketAddr) {
        self.until
            .lock()
            .insert(address, Instant::now() + FAIL_TIMEOUT);
        self.is_any.store(true, Ordering::Release);
    }

    pub fn remove(&self, address: &SocketAddr) {
        if self.is_any.load(Ordering::Acquire) {
            self.until.lock().remove(address);
        }
    }

    pub fn has(&self, address: &SocketAddr) -> bool {
        if !self.is_any.load(Ordering::Acquire) {
            return false;
        }
        let mut until = self.until.lock();
        let now = Instant::now();
        until.retain(|_, until| *until > now);
        self.is_any.store(!until.is_empty(), Ordering::Release);
        until.contains_key(address)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn address(host: u8) -> SocketAddr {
        SocketAddr::from(([10, 0, 0, host], 80))
    }

    fn picked(service: &Service, failing: &Failing, tried: &[SocketAddr]) -> Option<SocketAddr> {
        let task = service.pick(failing, None, tried);
        task.map(|task| task.upstream.address)
    }

    #[test]
    fn tasks_take_turns_but_for_those_that_fail() {
        let spec = table::Service {
            tasks: (1..=3).map(address).collect(),
            ..table::Service::default()
        };
        let service = Service::new("web", &spec, Arc::default());
        let failing = Failing::default();
        let turns: Vec<_> = (0..4).map(|_| picked(&service, &failing, &[])).collect();
        assert_eq!(turns, [1, 2, 3, 1].map(|host| Some(address(host))));
        failing.add(address(2));
        assert_eq!(picked(&service, &failing, &[address(3)]), Some(address(1)));
        // Rather one that failed than none.
        let tried = [address(1), address(3)];
        assert_eq!(picked(&service, &failing, &tried), Some(address(2)));
        service.set_tasks([]);
        assert_eq!(picked(&service, &failing, &[]), None);
    }

    #[test]
    fn a_port_is_reported_from_a_failed_request_until_something_listens() {
        // Bound and not listening, so that no other test gets the port.
        let socket =
            socket2::Socket::new(socket2::Domain::IPV4, socket2::Type::STREAM, None).unwrap();
        socket
            .bind(&SocketAddr::from(([127, 0, 0, 1], 0)).into())
            .unwrap();
        let address = socket.local_addr().unwrap().as_socket().unwrap();
        let service = Service::new("web", &table::Service::default(), Arc::default());
        service.set_tasks([address]);
        let port = || service.connect_error(Duration::from_secs(5));
        assert_eq!(port(), None);
        service.note_unreachable();
        assert_eq!(
            [port(), port()],
            [Some((address, ErrorKind::ConnectionRefused)); 2]
        );
        service.set_tasks([]);
        assert_eq!(port(), Some((address, ErrorKind::ConnectionRefused)));
        service.set_tasks([address]);
        socket.listen(1).unwrap();
        assert_eq!(port(), None);
    }

    #[test]
    fn a_sticky_client_keeps_its_task_while_that_is_healthy() {
        let spec = table::Service {
            tasks: (1..=3).map(address).collect(),
            ..table::Service::default()
        };
        let service = Service::new("web", &spec, Arc::default());
        let failing = Failing::default();
        let mark = service.tasks()[1].mark.clone();
        let kept = |failing: &Failing| service.pick(failing, Some(&mark), &[]);
        assert_eq!(kept(&failing).unwrap().upstream.address, address(2));
        assert_eq!(kept(&failing).unwrap().upstream.address, address(2));
        failing.add(address(2));
        assert_ne!(kept(&failing).unwrap().upstream.address, address(2));
    }

    #[tokio::test(start_paused = true)]
    async fn a_waiting_request_is_woken_by_a_task_or_a_new_table() {
        let service = Service::new("web", &table::Service::default(), Arc::default());
        assert_eq!(service.wait_for_task().await, Wait::TooLong);
        let (waited, ()) = tokio::join!(service.wait_for_task(), async {
            tokio::task::yield_now().await;
            service.set_tasks([address(1)]);
        });
        assert_eq!(waited, Wait::Ready);
        service.set_tasks([]);
        let (waited, ()) = tokio::join!(service.wait_for_task(), async {
            tokio::task::yield_now().await;
            service.retire();
        });
        assert_eq!(waited, Wait::Retired);
    }
}
