//! Moves what processes write to the log and to the clients.

use super::{ProcessId, Server};
use crate::shim::log::{Log, Stream};
use crate::shim::protocol::Kind;
use crate::shim::streams::ReadOutcome;

impl Server {
    /// Whether reading a process's output is suspended, because a client is slow or a log driver in
    /// blocking mode is busy.
    pub(super) fn is_output_blocked(&self, process: &ProcessId) -> bool {
        if process.is_none() && self.log.as_ref().is_some_and(Log::is_full) {
            return true;
        }
        self.peers.values().any(|peer| {
            peer.is_full() && peer.attached.as_ref().is_some_and(|a| a.exec == *process)
        })
    }

    /// Moves what one stream has to the log and to the clients.
    pub(super) fn pump(&mut self, id: &ProcessId, stream: Stream, buffer: &mut [u8]) -> bool {
        let Some(process) = self.processes.get_mut(id) else {
            return false;
        };
        match process.streams.read(stream, buffer) {
            ReadOutcome::Bytes(n) => {
                self.deliver(id, stream, &buffer[..n]);
                true
            }
            ReadOutcome::Empty | ReadOutcome::End => false,
        }
    }

    fn deliver(&mut self, id: &ProcessId, stream: Stream, bytes: &[u8]) {
        if let (None, Some(log)) = (id, &mut self.log) {
            log.write(stream, bytes);
        }
        let kind = match stream {
            Stream::Stdout => Kind::Stdout,
            Stream::Stderr => Kind::Stderr,
        };
        for peer in self.peers.values_mut() {
            let wants = peer.attached.as_ref().is_some_and(|a| {
                a.exec == *id
                    && match stream {
                        Stream::Stdout => a.stdout,
                        Stream::Stderr => a.stderr,
                    }
            });
            if wants {
                peer.output(kind, bytes);
            }
        }
    }

    /// Reads all output that is available now. Processes that continue writing do not delay this.
    pub(super) fn drain(&mut self, id: &ProcessId, buffer: &mut [u8]) {
        for stream in [Stream::Stdout, Stream::Stderr] {
            // Bounded by what a pipe can hold, as far as its writers are dead.
            let mut left = 64;
            while left > 0 && self.pump(id, stream, buffer) {
                left -= 1;
            }
        }
    }
}
