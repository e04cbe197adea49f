//! Clients of the shim: their connections, requests and events.

use std::time::Instant;

use super::{ACCEPT_RETRY_PAUSE, PeerId, ProcessId, Server, refuse};
use crate::shim::peer::{self, Peer};
use crate::shim::protocol::{Event, RefusalKind};

impl Server {
    /// Whether reading from a client is suspended, because its process does not read the input or the
    /// client does not read the replies.
    pub(super) fn is_input_blocked(&self, peer: &Peer) -> bool {
        if peer.is_full() {
            return true;
        }
        let target = peer.attached.as_ref().filter(|a| a.stdin).map(|a| &a.exec);
        target
            .and_then(|id| self.processes.get(id))
            .is_some_and(|p| p.streams.is_input_full())
    }

    /// Accepts a connection. If descriptors or memory are exhausted, the connection has to wait, so
    /// that the container is not affected.
    pub(super) fn accept(&mut self) {
        match peer::accept(&self.listener) {
            Ok(peer) => {
                self.has_logged_accept_error = false;
                if let Some(peer) = peer {
                    self.peers.insert(self.next_peer, peer);
                    self.next_peer += 1;
                }
            }
            Err(e) => {
                if !std::mem::replace(&mut self.has_logged_accept_error, true) {
                    eprintln!("shim: accept: {e}; retrying");
                }
                self.accepts_again_at = Some(Instant::now() + ACCEPT_RETRY_PAUSE);
            }
        }
    }

    pub(super) fn peer_is_ready(&mut self, id: PeerId, buffer: &mut [u8]) {
        let Some(peer) = self.peers.get(&id) else {
            return;
        };
        let is_blocked = self.is_input_blocked(peer);
        let Some(peer) = self.peers.get_mut(&id) else {
            return;
        };
        if peer.has_output() {
            peer.flush();
        }
        if !is_blocked {
            peer.receive(buffer);
        }
    }

    /// Answers every frame that is complete and may be taken now.
    pub(super) fn serve_frames(&mut self) {
        let ids: Vec<PeerId> = self.peers.keys().copied().collect();
        for id in ids {
            while let Some(peer) = self.peers.get(&id) {
                if self.is_input_blocked(peer) {
                    break;
                }
                let Some(peer) = self.peers.get_mut(&id) else {
                    break;
                };
                match peer.next_frame() {
                    Ok(Some(frame)) => self.take_frame(id, &frame),
                    Ok(None) => break,
                    Err(e) => {
                        peer.reply(&refuse(RefusalKind::Invalid, e.to_string()));
                        peer.is_gone = true;
                        break;
                    }
                }
            }
        }
    }

    pub(super) fn drop_peers(&mut self) {
        let now = Instant::now();
        let gone: Vec<PeerId> = self
            .peers
            .iter()
            .filter(|(_, p)| {
                p.is_gone || p.stall_deadline().is_some_and(|deadline| deadline <= now)
            })
            .map(|(id, _)| *id)
            .collect();
        for id in gone {
            let Some(peer) = self.peers.remove(&id) else {
                continue;
            };
            let attached = peer.attached.filter(|a| a.stdin);
            if let Some(attach) = attached {
                // An exec has one client; the container's input outlives them unless told otherwise.
                let closes = attach.exec.is_some() || (self.spec.stdin_once && peer.has_sent_input);
                if let Some(process) = self.processes.get_mut(&attach.exec).filter(|_| closes) {
                    process.streams.close_input();
                }
            }
        }
    }

    /// Sends an event to its subscribers and to clients attached to the process.
    pub(in crate::shim) fn send_event(&mut self, about: &ProcessId, event: &Event) {
        for peer in self.peers.values_mut() {
            if peer.wants_events || peer.attached.as_ref().is_some_and(|a| a.exec == *about) {
                peer.event(event);
            }
        }
    }
}
