//! Signals, and the end of the container and of processes in it.

use std::time::{Duration, Instant};

use super::Server;
use crate::cgroup::OomWatch;
use crate::shim::external;
use crate::shim::protocol::Event;
use crate::shim::spec::files;
use crate::shim::state::ExitRecord;
use crate::shim::time::now_ns;
use crate::sys::clone;

impl Server {
    pub(super) fn report_out_of_memory(&mut self) {
        let is_certain = self.oom.as_ref().is_some_and(OomWatch::is_certain);
        let kills = self.cgroup.oom_kills();
        if is_certain || kills > self.reported_oom_kills {
            self.reported_oom_kills = kills.max(self.reported_oom_kills + 1);
            self.send_event(&None, &Event::OutOfMemory);
        }
    }

    pub(super) fn read_signals(&mut self) {
        let mut info = [0; 128];
        while let Ok(n) = rustix::io::read(&self.signals, &mut info) {
            // The first field of signalfd_siginfo is the signal's number.
            let signal = n
                .checked_sub(128)
                .map(|_| u32::from_ne_bytes([info[0], info[1], info[2], info[3]]));
            let signal = signal.and_then(|s| i32::try_from(s).ok()).unwrap_or(0);
            if signal != libc::SIGCHLD && signal != 0 {
                // The shim was signalled manually: forward the signal to the container.
                let _ = clone::kill(self.state.pid, signal);
            }
        }
    }

    pub(super) fn reap(&mut self, buffer: &mut [u8]) {
        while let Some((pid, status)) = clone::reap_any() {
            let exit = exit_of(status);
            if pid == self.state.pid {
                self.container_ended(exit, buffer);
                continue;
            }
            let exec = self
                .processes
                .iter()
                .find(|(_, p)| p.pid == pid)
                .and_then(|(id, _)| id.clone());
            if let Some(id) = exec {
                self.exec_ended(&id, exit, buffer);
            } else if let Some(pending) = self.pending.iter_mut().find(|p| p.pid == Some(pid)) {
                pending.exit = Some(exit);
            }
        }
    }

    fn container_ended(&mut self, mut exit: ExitRecord, buffer: &mut [u8]) {
        self.drain(&None, buffer);
        let kills = self.cgroup.oom_kills();
        exit.oom_killed = kills > 0;
        exit.error = self.why_not_executed(exit.code);
        if kills > 0 && self.reported_oom_kills == 0 {
            self.send_event(&None, &Event::OutOfMemory);
        }
        // Removing the cgroup would wake it too.
        self.oom = None;
        if let Some(external) = &self.spec.external {
            external::delete(external, &self.dir, &self.spec.id);
        }
        if let Err(e) = self.cgroup.destroy(Duration::from_secs(5)) {
            eprintln!("shim: {e}");
        }
        // Nothing of the container writes any more, whatever pid namespace it had.
        self.drain(&None, buffer);
        if let Some(log) = &mut self.log {
            log.finish();
        }
        let execs: Vec<String> = self.processes.keys().flatten().cloned().collect();
        for id in execs {
            self.exec_ended(
                &id,
                ExitRecord {
                    code: 137,
                    signal: Some(libc::SIGKILL),
                    ..exit.clone()
                },
                buffer,
            );
        }
        if let Err(e) = exit.save(&self.dir) {
            eprintln!("shim: {e}");
        }
        let _ = std::fs::remove_file(self.dir.join(files::SOCKET));
        if let Some(asker) = self.starting.take() {
            self.answer_start(asker);
        }
        self.fail_pending_execs();
        self.send_event(&None, &Event::Exited { exec: None, exit });
        self.processes.clear();
        self.held.clear();
        self.ended_at = Some(Instant::now());
    }

    pub(in crate::shim) fn exec_ended(&mut self, id: &str, exit: ExitRecord, buffer: &mut [u8]) {
        let key = Some(id.to_owned());
        self.drain(&key, buffer);
        self.processes.remove(&key);
        self.send_event(
            &key,
            &Event::Exited {
                exec: key.clone(),
                exit,
            },
        );
        crate::sys::memory::trim_heap();
    }
}

/// How Docker counts an exit status.
fn exit_of(status: i32) -> ExitRecord {
    let signal = libc::WIFSIGNALED(status).then(|| libc::WTERMSIG(status));
    let code = signal.map_or_else(|| libc::WEXITSTATUS(status), |s| 128 + s);
    ExitRecord {
        code,
        signal,
        oom_killed: false,
        finished_at: now_ns(),
        error: None,
    }
}
