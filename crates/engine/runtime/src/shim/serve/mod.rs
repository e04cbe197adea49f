//! The shim's loop: one thread, one `poll`. What it does when a descriptor is ready is in the modules.

mod clients;
mod end;
mod output;
mod start;

use std::collections::BTreeMap;
use std::io;
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::{Duration, Instant};

use rustix::event::{PollFd, PollFlags, Timespec};

use super::exec::PendingExec;
use super::log::{Log, Stream};
use super::peer::Peer;
use super::protocol::{Refusal, RefusalKind, Reply};
use super::run::PreparedContainer;
use super::spec::ShimSpec;
use super::state::ShimState;
use super::streams::Streams;
use crate::cgroup::{Cgroup, OomWatch};
use crate::sys::clone;

/// Bytes read at a time, from streams and clients.
const BUFFER_BYTES: usize = 64 * 1024;

/// How long clients may read the remaining output after the container has ended.
const LAST_OUTPUT_TIMEOUT: Duration = Duration::from_secs(10);

/// The same limit for a client that the container waits for, such as a user who reads page by page.
const AWAITED_OUTPUT_TIMEOUT: Duration = Duration::from_secs(24 * 60 * 60);

/// How long no connection is taken when one could not be.
const ACCEPT_RETRY_PAUSE: Duration = Duration::from_millis(200);

pub(in crate::shim) type PeerId = u64;

/// Names a process: `None` is the container's init.
pub(in crate::shim) type ProcessId = Option<String>;

/// A process whose streams are held here.
#[derive(Debug)]
pub(in crate::shim) struct Process {
    pub pid: i32,
    pub streams: Streams,
}

/// The state of the loop.
#[derive(Debug)]
pub(in crate::shim) struct Server {
    pub(in crate::shim) dir: PathBuf,
    pub(in crate::shim) spec: ShimSpec,
    pub(in crate::shim) state: ShimState,
    pub(in crate::shim) cgroup: Cgroup,
    log: Option<Log>,
    listener: OwnedFd,
    /// Until then no connection is taken: the last could not be.
    accepts_again_at: Option<Instant>,
    has_logged_accept_error: bool,
    signals: OwnedFd,
    gate: Option<OwnedFd>,
    /// The client that requested the start, until the program runs.
    pub(in crate::shim) starting: Option<PeerId>,
    /// Why the program could not be executed.
    pub(in crate::shim) not_executed: Option<String>,
    pub(in crate::shim) peers: BTreeMap<PeerId, Peer>,
    next_peer: PeerId,
    pub(in crate::shim) processes: BTreeMap<ProcessId, Process>,
    pub(in crate::shim) pending: Vec<PendingExec>,
    /// Files that the daemon wants to stay open while it restarts.
    pub(in crate::shim) held: Vec<OwnedFd>,
    ended_at: Option<Instant>,
    oom: Option<OomWatch>,
    reported_oom_kills: u64,
}

/// What a descriptor in the poll set stands for.
#[derive(Debug, Clone)]
enum Source {
    Signals,
    Listener,
    Gate,
    Peer(PeerId),
    Output(ProcessId, Stream),
    Input(ProcessId),
    Pending(usize),
    Oom,
    Log,
}

impl Server {
    pub(in crate::shim) fn new(
        dir: &Path,
        spec: ShimSpec,
        made: PreparedContainer,
        log: Option<Log>,
        listener: OwnedFd,
    ) -> io::Result<Self> {
        let signals =
            clone::signal_fd(&[libc::SIGCHLD, libc::SIGTERM, libc::SIGINT, libc::SIGHUP])?;
        let init = Process {
            pid: made.state.pid,
            streams: made.streams,
        };
        let cgroup = Cgroup::open(made.state.cgroup.clone());
        let oom = cgroup.watch_oom();
        Ok(Self {
            dir: dir.into(),
            cgroup,
            spec,
            state: made.state,
            log,
            listener,
            accepts_again_at: None,
            has_logged_accept_error: false,
            signals,
            gate: made.gate,
            starting: None,
            not_executed: None,
            peers: BTreeMap::new(),
            next_peer: 0,
            processes: BTreeMap::from([(None, init)]),
            pending: Vec::new(),
            held: Vec::new(),
            ended_at: None,
            oom,
            reported_oom_kills: 0,
        })
    }

    pub(in crate::shim) fn run(mut self) -> ExitCode {
        let mut buffer = vec![0; BUFFER_BYTES];
        loop {
            if let Err(e) = self.handle_ready(&mut buffer) {
                eprintln!("shim: {e}");
                return ExitCode::FAILURE;
            }
            if let Some(deadline) = self.output_deadline() {
                let is_logged = self.log.as_ref().is_none_or(|l| l.waits_for().is_none());
                let is_flushed = is_logged && self.peers.values().all(|p| !p.has_output());
                if is_flushed || Instant::now() >= deadline {
                    return ExitCode::SUCCESS;
                }
            }
        }
    }

    fn handle_ready(&mut self, buffer: &mut [u8]) -> io::Result<()> {
        self.accepts_again_at
            .take_if(|until| *until <= Instant::now());
        let ready = self.wait()?;
        let mut has_signal = false;
        // Highest first: handling an exec removes it from the list.
        for source in ready.into_iter().rev() {
            match source {
                Source::Signals => has_signal = true,
                Source::Listener => self.accept(),
                Source::Gate => self.read_gate(),
                Source::Peer(id) => self.peer_is_ready(id, buffer),
                Source::Output(process, stream) => drop(self.pump(&process, stream, buffer)),
                Source::Input(process) => {
                    if let Some(p) = self.processes.get_mut(&process) {
                        p.streams.write_input();
                    }
                }
                Source::Pending(at) => self.read_exec_report(at),
                Source::Oom => self.report_out_of_memory(),
                Source::Log => self.log.iter_mut().for_each(Log::flush),
            }
        }
        // After the reports: they tell the pids which ended.
        if has_signal {
            self.read_signals();
            self.reap(buffer);
        }
        self.serve_frames();
        self.drop_peers();
        Ok(())
    }

    fn wait(&mut self) -> io::Result<Vec<Source>> {
        let mut sources = Vec::new();
        let mut fds = Vec::new();
        let mut add = |source, fd, flags| {
            sources.push(source);
            fds.push(PollFd::from_borrowed_fd(fd, flags));
        };
        add(Source::Signals, self.signals.as_fd(), PollFlags::IN);
        if self.ended_at.is_none() && self.accepts_again_at.is_none() {
            add(Source::Listener, self.listener.as_fd(), PollFlags::IN);
        }
        if let Some(gate) = self
            .gate
            .as_ref()
            .filter(|_| self.starting.is_some() || self.state.started_at.is_some())
        {
            add(Source::Gate, gate.as_fd(), PollFlags::IN);
        }
        if let Some(oom) = &self.oom {
            add(Source::Oom, oom.fd().as_fd(), PollFlags::IN);
        }
        if let Some(fd) = self.log.as_ref().and_then(Log::waits_for) {
            add(Source::Log, fd, PollFlags::OUT);
        }
        for (at, exec) in self.pending.iter().enumerate() {
            add(Source::Pending(at), exec.report.as_fd(), PollFlags::IN);
        }
        for (id, peer) in &self.peers {
            let mut flags = PollFlags::empty();
            flags.set(PollFlags::IN, !self.is_input_blocked(peer));
            flags.set(PollFlags::OUT, peer.has_output());
            // With nothing to wait for, a hang-up alone would be reported for ever.
            if !flags.is_empty() {
                add(Source::Peer(*id), peer.fd(), flags);
            }
        }
        for (id, process) in &self.processes {
            if !self.is_output_blocked(id) {
                for (stream, fd) in process.streams.sources() {
                    add(Source::Output(id.clone(), stream), fd, PollFlags::IN);
                }
            }
            if let Some(fd) = process.streams.input_waits_for() {
                add(Source::Input(id.clone()), fd, PollFlags::OUT);
            }
        }
        let timeout = self.timeout();
        match rustix::event::poll(&mut fds, timeout.as_ref()) {
            Ok(_) | Err(rustix::io::Errno::INTR) => {}
            Err(e) => return Err(e.into()),
        }
        let is_ready: Vec<bool> = fds.iter().map(|fd| !fd.revents().is_empty()).collect();
        Ok(sources
            .into_iter()
            .zip(is_ready)
            .filter(|(_, is_ready)| *is_ready)
            .map(|(source, _)| source)
            .collect())
    }

    fn timeout(&self) -> Option<Timespec> {
        let stalls = self.peers.values().filter_map(Peer::stall_deadline).min();
        let deadline = stalls
            .into_iter()
            .chain(self.output_deadline())
            .chain(self.accepts_again_at)
            .min()?;
        let left = deadline.saturating_duration_since(Instant::now()) + Duration::from_millis(1);
        Timespec::try_from(left).ok()
    }

    /// The time at which remaining clients are disconnected. None while the container lives.
    fn output_deadline(&self) -> Option<Instant> {
        let is_waited_for = |p: &Peer| p.is_waited_for() && p.has_output();
        let timeout = match self.peers.values().any(is_waited_for) {
            true => AWAITED_OUTPUT_TIMEOUT,
            false => LAST_OUTPUT_TIMEOUT,
        };
        Some(self.ended_at? + timeout)
    }
}

pub(in crate::shim) fn refuse(kind: RefusalKind, message: String) -> Reply {
    Reply::Error(Refusal { kind, message })
}

/// A borrowed descriptor of the pending exec's report.
impl AsFd for PendingExec {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.report.as_fd()
    }
}
