//! Streams between members: one message each way, encrypted.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use ring::rand::SystemRandom;
use skep_async::boxed;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::sync::{Semaphore, mpsc, oneshot};
use tokio::task::JoinSet;
use tokio::time::timeout;

use super::nonce;
use crate::frame::{HEAD_BYTES, Keyring, open_stream, seal_stream, stream_length};
use crate::gossip::Exchange;

/// Time for a whole stream.
const LIMIT: Duration = Duration::from_secs(10);
/// Streams of others at once, and own ones that wait or are under way. Both may hold large messages.
const MAX_SERVED: usize = 64;
const MAX_OPENED: usize = 256;

#[derive(Debug)]
pub(super) enum StreamEvent {
    Asked {
        message: Vec<u8>,
        answer: oneshot::Sender<Option<Vec<u8>>>,
    },
    /// An own stream has ended.
    Ended {
        to: SocketAddr,
        exchange: Exchange,
        answer: Option<Vec<u8>>,
    },
}

/// The streams under way. They end with this.
pub(super) struct Streams {
    pub keys: Arc<Keyring>,
    events: mpsc::Sender<StreamEvent>,
    served: Arc<Semaphore>,
    tasks: JoinSet<()>,
    opened: Arc<Semaphore>,
}

impl Streams {
    pub fn new(events: mpsc::Sender<StreamEvent>) -> Streams {
        Streams {
            keys: Arc::default(),
            events,
            served: Arc::new(Semaphore::new(MAX_SERVED)),
            opened: Arc::new(Semaphore::new(MAX_OPENED)),
            tasks: JoinSet::new(),
        }
    }

    pub fn set_keys(&mut self, keys: Keyring) {
        self.keys = Arc::new(keys);
    }

    /// Forgets streams that have ended.
    fn reap(&mut self) {
        while self.tasks.try_join_next().is_some() {}
    }

    /// Reads what another member sends, and answers. One too many is closed.
    pub fn serve(&mut self, stream: TcpStream) {
        self.reap();
        let Ok(permit) = Arc::clone(&self.served).try_acquire_owned() else {
            return;
        };
        let (keys, events) = (Arc::clone(&self.keys), self.events.clone());
        self.tasks.spawn(boxed(async move {
            let served = timeout(LIMIT, serve(stream, &keys, &events)).await;
            if let Ok(Err(error)) = served {
                tracing::trace!(%error, "a gossip stream ended early");
            }
            drop(permit);
        }));
    }

    /// Sends a message, and reads the answer if there is to be one.
    pub fn open(&mut self, to: SocketAddr, nonce: [u8; 12], message: &[u8], exchange: Exchange) {
        self.reap();
        let permit = Arc::clone(&self.opened).try_acquire_owned();
        let sealed = seal_stream(&self.keys, nonce, message);
        let (keys, events) = (Arc::clone(&self.keys), self.events.clone());
        self.tasks.spawn(boxed(async move {
            let answer = match (permit, sealed) {
                (Ok(_permit), Some(sealed)) => {
                    let exchanged = ask(to, &sealed, &keys, exchange != Exchange::OneWay);
                    timeout(LIMIT, exchanged).await.ok().and_then(Result::ok)
                }
                _ => None,
            };
            let answer = answer.flatten();
            let ended = StreamEvent::Ended {
                to,
                exchange,
                answer,
            };
            let _ = events.send(ended).await;
        }));
    }
}

async fn serve(
    mut stream: TcpStream,
    keys: &Keyring,
    events: &mpsc::Sender<StreamEvent>,
) -> io::Result<()> {
    let message = read(&mut stream, keys).await?;
    let (answer, answered) = oneshot::channel();
    if events
        .send(StreamEvent::Asked { message, answer })
        .await
        .is_err()
    {
        return Ok(());
    }
    let Ok(Some(answer)) = answered.await else {
        return Ok(());
    };
    let sealed = nonce(&SystemRandom::new()).and_then(|nonce| seal_stream(keys, nonce, &answer));
    stream.write_all(&sealed.unwrap_or_default()).await?;
    stream.shutdown().await
}

async fn ask(
    to: SocketAddr,
    sealed: &[u8],
    keys: &Keyring,
    is_answered: bool,
) -> io::Result<Option<Vec<u8>>> {
    let mut stream = TcpStream::connect(to).await?;
    stream.write_all(sealed).await?;
    if is_answered {
        return read(&mut stream, keys).await.map(Some);
    }
    stream.shutdown().await?;
    Ok(None)
}

async fn read(stream: &mut TcpStream, keys: &Keyring) -> io::Result<Vec<u8>> {
    let unreadable = || io::Error::from(io::ErrorKind::InvalidData);
    let mut head = [0; HEAD_BYTES];
    stream.read_exact(&mut head).await?;
    let length = stream_length(head).ok_or_else(unreadable)?;
    // Memory grows with what arrives, not with the declared length.
    let mut sealed = Vec::new();
    let mut promised = stream.take(length as u64);
    promised.read_to_end(&mut sealed).await?;
    open_stream(keys, head, &sealed).ok_or_else(unreadable)
}
