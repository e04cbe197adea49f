//! A FUSE file system whose root is the image. The loop device turns each flush into an `fsync` of it.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt as _;
use std::sync::{Arc, mpsc};
use std::time::{Duration, UNIX_EPOCH};

use fuser::{
    Errno, FileAttr, FileHandle, FileType, Filesystem, FopenFlags, INodeNo, InitFlags,
    KernelConfig, LockOwner, OpenFlags, ReplyAttr, ReplyData, ReplyEmpty, ReplyOpen, ReplyWrite,
    Request, WriteFlags,
};
use skep_blocks::direct_io::{with_buffer, write_direct};

use crate::write_log::WriteLog;

const MAX_WRITE: u32 = 256 << 10;
/// The image grows only while it is unmounted.
const ATTRIBUTE_TTL: Duration = Duration::from_secs(1 << 30);

pub(crate) struct ImageFile {
    pub image: File,
    pub size: u64,
    pub log: Arc<WriteLog>,
    /// Ends the process. After a failed write or sync, the content of the image is unknown.
    pub exit: mpsc::Sender<io::Result<()>>,
}

impl Filesystem for ImageFile {
    fn init(&mut self, _: &Request, config: &mut KernelConfig) -> io::Result<()> {
        // Without it, requests are only served one after the other.
        let _ = config.add_capabilities(InitFlags::FUSE_ASYNC_DIO);
        config
            .set_max_write(MAX_WRITE)
            .map(drop)
            .map_err(|_| io::ErrorKind::Unsupported.into())
    }

    fn getattr(&self, _: &Request, ino: INodeNo, _: Option<FileHandle>, reply: ReplyAttr) {
        let attributes = FileAttr {
            ino,
            size: self.size,
            blocks: 0,
            atime: UNIX_EPOCH,
            mtime: UNIX_EPOCH,
            ctime: UNIX_EPOCH,
            crtime: UNIX_EPOCH,
            kind: FileType::RegularFile,
            perm: 0o600,
            nlink: 1,
            uid: 0,
            gid: 0,
            rdev: 0,
            flags: 0,
            blksize: 4096,
        };
        reply.attr(&ATTRIBUTE_TTL, &attributes);
    }

    fn open(&self, _: &Request, _: INodeNo, _: OpenFlags, _: bool, reply: ReplyOpen) {
        reply.opened(FileHandle(0), FopenFlags::FOPEN_DIRECT_IO);
    }

    fn read(
        &self,
        _: &Request,
        _: INodeNo,
        _: FileHandle,
        offset: u64,
        length: u32,
        _: OpenFlags,
        _: Option<LockOwner>,
        reply: ReplyData,
    ) {
        with_buffer(length as usize, |buffer| {
            match self.image.read_exact_at(buffer, offset) {
                Ok(()) => reply.data(buffer),
                Err(_) => reply.error(Errno::EIO),
            }
        });
    }

    fn write(
        &self,
        _: &Request,
        _: INodeNo,
        _: FileHandle,
        offset: u64,
        data: &[u8],
        _: WriteFlags,
        _: OpenFlags,
        _: Option<LockOwner>,
        reply: ReplyWrite,
    ) {
        match self.log.write(offset, data, || {
            write_direct(&self.image, data, offset).unwrap_or_else(|it| self.fail(it))
        }) {
            Ok(()) => reply.written(u32::try_from(data.len()).unwrap_or(0)),
            Err(_) => reply.error(Errno::EIO),
        }
    }

    fn fsync(&self, _: &Request, _: INodeNo, _: FileHandle, _: bool, reply: ReplyEmpty) {
        self.log.flush(
            || self.image.sync_data().unwrap_or_else(|it| self.fail(it)),
            || reply.ok(),
        );
    }
}

impl ImageFile {
    /// The request stays unanswered until the process exits, so that the kernel sends no flush that could succeed after it.
    fn fail(&self, error: io::Error) -> ! {
        let _ = self.exit.send(Err(error));
        loop {
            std::thread::park();
        }
    }
}
