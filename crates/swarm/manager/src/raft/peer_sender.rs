//! Sends raft messages to one member. A skep manager gets them on one long stream, a dockerd by a
//! call for each.
//!
//! The receiver confirms what it has taken within 0.75 s. If it does not for two
//! seconds, the sender drops the stream and opens another with the next message.
//!
//! If a stream to the leader ends, the sender connects again. If the host refuses the connection,
//! the leader's process has ended, and raft can start an election at once.

use std::io::ErrorKind;
use std::time::Duration;

use skep_objects::raftpb::Message;
use skep_objects::swarmkit::{ProcessRaftMessageRequest, StreamRaftMessageRequest};
use skep_rpc::{skep_v1::quorum_client::QuorumClient, swarmkit::raft_client::RaftClient};
use tokio::io::AsyncReadExt as _;
use tokio::net::TcpStream;
use tokio::sync::mpsc;
use tokio::time::Instant;
use tokio_stream::wrappers::ReceiverStream;
use tonic::transport::Channel;
use tonic::{Code, Status};

use super::message_queue::MessageQueue;
use super::peers::Reports;

/// How long a message may take to be sent and confirmed.
const SEND_TIMEOUT: Duration = Duration::from_secs(2);
/// How long the connection attempt may take. A longer one would gain nothing over the election
/// timeout.
const DIAL_TIMEOUT: Duration = Duration::from_secs(1);
/// How long a new connection must stay open to prove that a process accepted it.
const PROOF_TIME: Duration = Duration::from_millis(200);
/// Pause before another connection attempt.
const DIAL_PAUSE: Duration = Duration::from_millis(5);
/// Messages given to the connection at once. Later ones are merged while they wait.
const MAX_IN_FLIGHT: usize = 4;

/// Sends the messages to one member, in order.
pub(super) struct PeerSender {
    raft_id: u64,
    addr: String,
    stream: QuorumClient,
    calls: RaftClient,
    waiting: MessageQueue,
    reports: Reports,
    /// False once the member has turned out not to be a skep manager.
    takes_streams: bool,
}

impl PeerSender {
    pub(super) fn new(
        raft_id: u64,
        addr: &str,
        channel: Channel,
        waiting: mpsc::Receiver<Message>,
        reports: Reports,
    ) -> Self {
        PeerSender {
            raft_id,
            addr: addr.to_owned(),
            stream: QuorumClient::new(channel.clone()),
            calls: RaftClient::new(channel),
            waiting: MessageQueue::new(waiting),
            reports,
            takes_streams: true,
        }
    }

    /// Runs until the member is removed.
    pub(super) async fn run(mut self) {
        while let Some(message) = self.waiting.next().await {
            let carried = self.carry(message).await;
            if self.takes_streams
                && self.reports.is_leader(self.raft_id)
                && is_deserted(&self.addr).await
            {
                self.reports.gone(self.raft_id);
            }
            let Err(status) = carried else {
                continue;
            };
            self.reports.failed(self.raft_id, &status);
            // The waiting messages are outdated by the time the member is back. Raft sends new
            // ones.
            self.waiting.clear();
            // The member may run another program by then.
            self.takes_streams = true;
        }
    }

    /// Sends a message. A stream then also carries the messages after it.
    async fn carry(&mut self, message: Message) -> Result<(), Status> {
        if self.takes_streams {
            match self.stream(message.clone()).await {
                Err(status) if status.code() == Code::Unimplemented => self.takes_streams = false,
                result => return result,
            }
        }
        call(&mut self.calls, message).await?;
        self.reports.reached(self.raft_id);
        Ok(())
    }

    /// If the stream ends with all messages confirmed, the member has not failed. The next message
    /// opens another stream.
    async fn stream(&mut self, first: Message) -> Result<(), Status> {
        let (sender, requests) = mpsc::channel(MAX_IN_FLIGHT);
        // The channel is empty, so this has room.
        let _ = sender.try_send(request(first));
        let opened = self.stream.messages(ReceiverStream::new(requests));
        let mut taken = within(opened).await?.into_inner();
        // Since when a confirmation is due.
        let mut unconfirmed_since = Some(Instant::now());
        loop {
            let waiting = &mut self.waiting;
            let next = async {
                let room = sender.reserve().await.ok()?;
                Some((room, waiting.next().await))
            };
            tokio::select! {
                word = taken.message() => match word {
                    Ok(Some(_)) => {
                        unconfirmed_since = None;
                        self.reports.reached(self.raft_id);
                    }
                    Ok(None) | Err(_) if unconfirmed_since.is_none() => return Ok(()),
                    Ok(None) => return Err(Status::unavailable("the stream ended")),
                    Err(status) => return Err(status),
                },
                next = next => match next {
                    Some((room, Some(message))) => {
                        room.send(request(message));
                        unconfirmed_since.get_or_insert_with(Instant::now);
                    }
                    Some((_, None)) => return Ok(()),
                    None => return Err(Status::unavailable("the stream ended")),
                },
                () = confirmation_overdue(unconfirmed_since) => return Err(not_in_time()),
            }
        }
    }
}

/// Whether the host refuses connections to this address, because no process listens.
///
/// The kernel closes the sockets of a killed process one after the other, in any order. So a new connection may
/// still succeed without a process that accepts it. It is closed shortly afterwards, possibly before `connect`
/// returns.
async fn is_deserted(addr: &str) -> bool {
    let look = async {
        loop {
            match TcpStream::connect(addr).await {
                Err(error) if error.kind() == ErrorKind::ConnectionReset => {}
                Err(error) => return error.kind() == ErrorKind::ConnectionRefused,
                Ok(mut taken) => {
                    let end = tokio::time::timeout(PROOF_TIME, taken.read_u8());
                    if end.await.is_err() {
                        return false;
                    }
                }
            }
            tokio::time::sleep(DIAL_PAUSE).await;
        }
    };
    tokio::time::timeout(DIAL_TIMEOUT, look)
        .await
        .unwrap_or(false)
}

fn request(message: Message) -> StreamRaftMessageRequest {
    StreamRaftMessageRequest {
        message: Some(message),
    }
}

async fn confirmation_overdue(unconfirmed_since: Option<Instant>) {
    match unconfirmed_since {
        Some(since) => tokio::time::sleep_until(since + SEND_TIMEOUT).await,
        None => std::future::pending().await,
    }
}

/// Sends one message by a call, as SwarmKit does.
async fn call(client: &mut RaftClient, message: Message) -> Result<(), Status> {
    let again = message.clone();
    let sent = client.stream_raft_message(tokio_stream::once(request(message)));
    match within(sent).await {
        // Managers before Docker 18.06 only accept whole messages.
        Err(status) if status.code() == Code::Unimplemented => {
            let request = ProcessRaftMessageRequest {
                message: Some(again),
            };
            within(client.process_raft_message(request)).await?;
            Ok(())
        }
        result => result.map(drop),
    }
}

async fn within<T>(call: impl Future<Output = Result<T, Status>>) -> Result<T, Status> {
    let result = tokio::time::timeout(SEND_TIMEOUT, call).await;
    result.unwrap_or_else(|_| Err(not_in_time()))
}

fn not_in_time() -> Status {
    Status::deadline_exceeded("sending a raft message timed out")
}

#[cfg(test)]
mod tests {
    use tokio::net::TcpListener;

    use super::*;

    async fn listener() -> (TcpListener, String) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let addr = listener.local_addr().unwrap().to_string();
        (listener, addr)
    }

    #[tokio::test]
    async fn who_stops_listening_a_moment_after_its_connections_end_is_gone() {
        let (listener, addr) = listener().await;
        let ending = async {
            tokio::time::sleep(Duration::from_millis(20)).await;
            drop(listener);
        };
        let (is_gone, ()) = tokio::join!(is_deserted(&addr), ending);
        assert!(is_gone);
    }

    #[tokio::test]
    async fn who_resets_connections_before_it_stops_listening_is_gone() {
        for round in 0..200 {
            let (listener, addr) = listener().await;
            let listener = listener.into_std().unwrap();
            listener.set_nonblocking(false).unwrap();
            // A thread, so that the reset may come before the connection is looked at.
            let ending = std::thread::spawn(move || {
                let (taken, _) = listener.accept().unwrap();
                socket2::SockRef::from(&taken)
                    .set_linger(Some(Duration::ZERO))
                    .unwrap();
            });
            assert!(is_deserted(&addr).await, "round {round}");
            ending.join().unwrap();
        }
    }

    #[tokio::test]
    async fn who_holds_connections_is_there() {
        let (_listener, addr) = listener().await;
        assert!(!is_deserted(&addr).await);
    }
}
