//! The sender of a file transfer.

use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::fs::File;
use std::io::Read as _;
use std::os::unix::ffi::OsStrExt as _;
use std::path::Path;

use bytes::Bytes;
use rustix::fs::{FileType, Mode, OFlags};
use tokio::sync::mpsc;

use super::mode::from_go;
use super::{Folder, Packet, PacketType, Stat, TransferError};

/// How much of a file goes in one packet.
const PIECE_BYTES: usize = 256 << 10;
/// File capabilities: the only extended attribute that programs need to run.
const CAPABILITIES: &str = "security.capability";

/// Lists `folder` to the other side and sends what it asks for. It blocks: give it a thread of its own.
pub fn send(
    folder: &Folder,
    mut requests: mpsc::UnboundedReceiver<Packet>,
    packets: &mpsc::Sender<Packet>,
) -> Result<(), TransferError> {
    let mut sender = Sender {
        root: folder.root(),
        packets,
        files: Vec::new(),
        is_finished: false,
    };
    let listed = folder.walk(|stat| {
        sender.list(stat)?;
        while let Ok(packet) = requests.try_recv() {
            sender.answer(&packet)?;
        }
        Ok(())
    });
    if let Err(error) = listed {
        let _ = sender.send(PacketType::Err, 0, Bytes::from(error.to_string()));
        return Err(error);
    }
    sender.send(PacketType::Stat, 0, Bytes::new())?;
    while !sender.is_finished {
        let packet = requests.blocking_recv().ok_or(TransferError::Gone)?;
        sender.answer(&packet)?;
    }
    Ok(())
}

struct Sender<'a> {
    root: &'a Path,
    packets: &'a mpsc::Sender<Packet>,
    /// The listed entries, by index. Only files can be requested, each once.
    files: Vec<Option<Box<Path>>>,
    is_finished: bool,
}

impl Sender<'_> {
    fn list(&mut self, stat: Stat) -> Result<(), TransferError> {
        let is_file = from_go(stat.mode).0 == FileType::RegularFile;
        let path = Path::new(OsStr::from_bytes(&stat.path));
        self.files.push(is_file.then(|| path.into()));
        self.deliver(Packet {
            r#type: PacketType::Stat.into(),
            stat: Some(stat),
            ..Packet::default()
        })
    }

    fn answer(&mut self, packet: &Packet) -> Result<(), TransferError> {
        match packet.r#type() {
            PacketType::Req => self.file(packet.id),
            PacketType::Fin => {
                self.is_finished = true;
                self.send(PacketType::Fin, 0, Bytes::new())
            }
            PacketType::Err => {
                let why = String::from_utf8_lossy(&packet.data).into_owned();
                Err(TransferError::Peer(why))
            }
            PacketType::Stat | PacketType::Data => {
                let why = "unexpected file data from the receiver".to_owned();
                Err(TransferError::Protocol(why))
            }
        }
    }

    fn file(&mut self, id: u32) -> Result<(), TransferError> {
        let place = usize::try_from(id).unwrap_or(usize::MAX);
        let path = self.files.get_mut(place).and_then(Option::take);
        let path = path.ok_or_else(|| TransferError::Protocol(format!("invalid file id {id}")))?;
        let path = self.root.join(path);
        // A file that was deleted meanwhile is sent as empty, as in BuildKit.
        if let Ok(mut file) = open(&path) {
            let mut buffer = vec![0; PIECE_BYTES];
            loop {
                let length = file.read(&mut buffer).map_err(TransferError::at(&path))?;
                if length == 0 {
                    break;
                }
                let piece = Bytes::copy_from_slice(&buffer[..length]);
                self.send(PacketType::Data, id, piece)?;
            }
        }
        self.send(PacketType::Data, id, Bytes::new())
    }

    fn send(&self, kind: PacketType, id: u32, data: Bytes) -> Result<(), TransferError> {
        self.deliver(Packet {
            r#type: kind.into(),
            stat: None,
            id,
            data,
        })
    }

    fn deliver(&self, packet: Packet) -> Result<(), TransferError> {
        let sent = self.packets.blocking_send(packet);
        sent.map_err(|_| TransferError::Gone)
    }
}

/// Opens a listed file, which may since have been replaced by a symlink or a blocking FIFO.
fn open(path: &Path) -> std::io::Result<File> {
    let flags = OFlags::RDONLY | OFlags::NOFOLLOW | OFlags::NONBLOCK | OFlags::CLOEXEC;
    Ok(rustix::fs::open(path, flags, Mode::empty())?.into())
}

/// The extended attributes that are transferred.
pub(super) fn attributes(path: &Path, kind: FileType) -> BTreeMap<String, Vec<u8>> {
    let mut attributes = BTreeMap::new();
    if kind == FileType::RegularFile {
        let mut value = [0; 64];
        if let Ok(length) = rustix::fs::lgetxattr(path, CAPABILITIES, &mut value) {
            attributes.insert(CAPABILITIES.to_owned(), value[..length].to_vec());
        }
    }
    attributes
}
