//! Connects the blocking sender and receiver threads to async streams.

use std::path::{Path, PathBuf};

use futures::{Stream, StreamExt as _};
use tokio::sync::mpsc;
use tonic::Status;

use super::receive::Receiver;
use super::send::send;
use super::{Folder, Packet, TransferError};

/// The capacity of packet queues. A data packet has up to 256 KiB.
const QUEUE: usize = 64;
/// Packets per batch. Most are small, and waking a thread is slow.
const BATCH: usize = 256;

/// Syncs the folder `into` from `packets`. `answers` go to their sender.
pub async fn receive_folder(
    into: &Path,
    packets: impl Stream<Item = Result<Packet, Status>> + Unpin,
    answers: mpsc::UnboundedSender<Packet>,
) -> Result<(), TransferError> {
    receive(Receiver::open(into)?, packets, answers).await
}

/// Adds the files of `packets` to the folder `into`, and removes no others.
pub async fn merge_folder(
    into: &Path,
    packets: impl Stream<Item = Result<Packet, Status>> + Unpin,
    answers: mpsc::UnboundedSender<Packet>,
) -> Result<(), TransferError> {
    receive(Receiver::open(into)?.merging(), packets, answers).await
}

async fn receive(
    mut receiver: Receiver,
    packets: impl Stream<Item = Result<Packet, Status>> + Unpin,
    answers: mpsc::UnboundedSender<Packet>,
) -> Result<(), TransferError> {
    let (batches, mut queue) = mpsc::channel::<Vec<Packet>>(QUEUE);
    let work = skep_async::spawn_blocking(move || {
        while !receiver.is_finished() {
            for packet in queue.blocking_recv().ok_or(TransferError::Gone)? {
                if let Some(answer) = receiver.take(packet)? {
                    answers.send(answer).map_err(|_| TransferError::Gone)?;
                }
            }
        }
        Ok(())
    });
    let mut broken = None;
    let mut packets = packets.ready_chunks(BATCH);
    while let Some(ready) = packets.next().await {
        let mut batch = Vec::with_capacity(ready.len());
        for packet in ready {
            match packet {
                Ok(packet) => batch.push(packet),
                Err(status) => broken = Some(status),
            }
        }
        if batches.send(batch).await.is_err() || broken.is_some() {
            break;
        }
    }
    drop(batches);
    let done = work.await.unwrap_or(Err(TransferError::Gone));
    match (done, broken) {
        (Err(TransferError::Gone), Some(status)) => {
            Err(TransferError::Peer(status.message().to_owned()))
        }
        (done, _) => done,
    }
}

/// Sends `folder`; `requests` come from its receiver.
pub async fn send_folder(
    folder: Folder,
    mut requests: impl Stream<Item = Result<Packet, Status>> + Unpin,
    packets: mpsc::Sender<Packet>,
) -> Result<(), TransferError> {
    let (forwarded, queue) = mpsc::unbounded_channel();
    let work = skep_async::spawn_blocking(move || send(&folder, queue, &packets));
    let forward = async {
        while let Some(packet) = requests.next().await {
            match packet {
                Ok(packet) => {
                    if forwarded.send(packet).is_err() {
                        break;
                    }
                }
                Err(status) => return Some(status),
            }
        }
        None
    };
    tokio::pin!(work);
    let broken = tokio::select! {
        done = &mut work => return done.unwrap_or(Err(TransferError::Gone)),
        broken = forward => broken,
    };
    drop(forwarded);
    match (work.await.unwrap_or(Err(TransferError::Gone)), broken) {
        (Err(TransferError::Gone), Some(status)) => {
            Err(TransferError::Peer(status.message().to_owned()))
        }
        (done, _) => done,
    }
}

/// Syncs the folder `into` from the local `folder`.
pub async fn mirror(folder: Folder, into: PathBuf) -> Result<(), TransferError> {
    let (packets, listed) = mpsc::channel(QUEUE);
    let (answers, requests) = mpsc::unbounded_channel();
    let sender = skep_async::spawn_blocking(move || send(&folder, requests, &packets));
    let packets = futures::stream::unfold(listed, |mut listed| async {
        let packet = listed.recv().await?;
        Some((Ok(packet), listed))
    });
    let received = receive_folder(&into, Box::pin(packets), answers).await;
    let sent = sender.await.unwrap_or(Err(TransferError::Gone));
    match received {
        // The cause is on the other side.
        Err(TransferError::Gone) => sent.and(Err(TransferError::Gone)),
        received => received,
    }
}
