//! Lets the container's program run.

use std::os::fd::AsFd;

use super::{PeerId, Server};
use crate::container::report::{self, Report};
use crate::shim::external;
use crate::shim::protocol::{Refusal, RefusalKind, Reply};
use crate::shim::time::now_ns;

/// The exit code of an init that could not execute its program.
const NOT_EXECUTED: i32 = 255;

impl Server {
    /// Lets the init go.
    pub(in crate::shim) fn start(&mut self, asker: PeerId) -> Result<(), Refusal> {
        let refuse = |kind, message: String| Refusal { kind, message };
        if self.state.started_at.is_some() || self.starting.is_some() {
            return Err(refuse(
                RefusalKind::Conflict,
                "the container is already started".into(),
            ));
        }
        if let Some(external) = &self.spec.external {
            external::start(external, &self.dir, &self.spec.id)?;
            self.has_started(Some(asker));
            return Ok(());
        }
        let gate = self
            .gate
            .as_ref()
            .ok_or_else(|| refuse(RefusalKind::Conflict, "the container has ended".into()))?;
        crate::sys::socket::send(gate.as_fd(), b"s", None)
            .map_err(|e| refuse(RefusalKind::Create, format!("start: {e}")))?;
        self.starting = Some(asker);
        Ok(())
    }

    pub(super) fn answer_start(&mut self, asker: PeerId) {
        let pid = self.state.pid;
        if let Some(peer) = self.peers.get_mut(&asker) {
            peer.reply(&Reply::Started { pid });
        }
    }

    /// Waiting clients are notified last, because a daemon that starts just then relies on the file.
    fn has_started(&mut self, asker: Option<PeerId>) {
        self.state.started_at = Some(now_ns());
        if let Err(e) = self.state.save(&self.dir) {
            eprintln!("shim: {e}");
        }
        if let Some(asker) = asker {
            self.answer_start(asker);
        }
    }

    /// The error that the init reported before it exited without executing. It may not have been read yet.
    pub(super) fn why_not_executed(&mut self, code: i32) -> Option<String> {
        if let Some(gate) = self.gate.as_ref().filter(|_| code == NOT_EXECUTED)
            && let Ok(Some((Report::NotExecuted(why), _))) = report::receive(gate)
        {
            return Some(why);
        }
        self.not_executed.take()
    }

    /// The init executed (end of the connection) or could not.
    pub(super) fn read_gate(&mut self) {
        let Some(gate) = &self.gate else { return };
        if let Ok(Some((Report::NotExecuted(why), _))) = report::receive(gate) {
            // Its exit code follows.
            self.not_executed = Some(why);
            return;
        }
        self.gate = None;
        let asker = self.starting.take();
        self.has_started(asker);
    }
}
