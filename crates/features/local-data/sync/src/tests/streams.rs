//! Streams that stall, break or are malformed.

use std::io::{BufWriter, Read};

use super::*;
use crate::SyncError;
use crate::fuzz::{self, attributes};
use crate::wire::{Encoder, MAGIC, tag};

/// In memory, because these tests make many rounds durable.
fn scratch() -> TempDir {
    tempfile::tempdir_in("/dev/shm").unwrap()
}

fn receive(mut stream: &[u8]) -> Result<Round, SyncError> {
    let scratch = scratch();
    let root = scratch.path().join("root");
    fs::create_dir(&root).unwrap();
    Receiver::new(&root).unwrap().round(&mut stream)
}

/// The records follow a symbolic link `up` to the root's parent.
#[track_caller]
fn check(reason: &str, records: impl Fn(&mut Encoder) -> &mut Encoder) {
    let mut out = Encoder::default();
    out.raw(&MAGIC).u64(0);
    out.tag(tag::SYMLINK)
        .text(c"up")
        .text(c"..")
        .raw(&attributes(0o120_777));
    let error = receive(&Encoder::default().bytes(&records(&mut out).0).0).unwrap_err();
    assert_eq!(
        error.to_string(),
        format!("malformed file stream: {reason}")
    );
}

#[test]
fn no_record_leads_out_of_the_root() {
    for name in [c"", c".", c"..", c"../x", c"up/x"] {
        check("invalid file name", |out| out.tag(tag::NEW_FILE).text(name));
        check("invalid file name", |out| {
            out.tag(tag::HARD_LINK).text(c"x").u32(1).text(name)
        });
    }
    let reason = "entry of another file type";
    check(reason, |out| out.tag(tag::DIRECTORY).text(c"up"));
    check(reason, |out| out.tag(tag::FILE).text(c"up"));
    check(reason, |out| {
        out.tag(tag::HARD_LINK).text(c"x").u32(2).text(c"up")
    });
    check("mode of another file type", |out| {
        out.tag(tag::SYMLINK)
            .text(c"x")
            .text(c"..")
            .raw(&attributes(0o040_777))
    });
}

#[test]
fn lengths_and_totals_are_checked() {
    fn data(out: &mut Encoder) -> &mut Encoder {
        out.tag(tag::NEW_FILE).text(c"x").u64(1).tag(tag::DATA)
    }
    let reason = "length over the limit";
    check(reason, |out| out.tag(tag::REMOVE).u32(256));
    check(reason, |out| out.tag(tag::SYMLINK).text(c"x").u32(4096));
    check(reason, |out| out.tag(tag::HARD_LINK).text(c"x").u32(2050));
    check(reason, |out| data(out).u64(0).u32(65537));
    check("block beyond the end of its file", |out| {
        data(out).u64(u64::MAX).u32(1)
    });
    let root = attributes(0o040_755);
    check("wrong totals", |out| {
        out.tag(tag::END).raw(&root).u64(2).u64(0)
    });
    check("data after the round's end", |out| {
        out.tag(tag::END).raw(&root).u64(1).u64(0).tag(0)
    });
    assert!(matches!(receive(&[255; 4]), Err(SyncError::Malformed(_))));
}

#[test]
fn a_stream_that_ends_at_any_byte_is_an_error() {
    let mut stream = Vec::new();
    for frame in fuzz::seeds()[0].chunks(3) {
        write_frames(&mut stream, frame).unwrap();
    }
    assert_eq!(receive(&stream).unwrap(), Round { files: 7, bytes: 4 });
    for length in 0..stream.len() {
        assert!(
            matches!(receive(&stream[..length]), Err(SyncError::Receive(_))),
            "{length}"
        );
    }
}

#[test]
fn a_change_of_any_byte_affects_only_the_root() {
    let seed = &fuzz::seeds()[0];
    for index in 0..seed.len() {
        for mask in [1, 2, 0x80, 0xff] {
            let mut bytes = seed.clone();
            bytes[index] ^= mask;
            fuzz::stream(scratch().path(), &bytes);
        }
    }
}

#[test]
fn no_round_follows_a_failed_or_a_lost_one() {
    let mut pair = Pair::new();
    let (mut first, mut second) = (Vec::new(), Vec::new());
    pair.sender.round(&mut first).unwrap();
    pair.sender.round(&mut second).unwrap();
    assert!(matches!(
        pair.receiver.round(&mut &second[..]),
        Err(SyncError::Malformed(_))
    ));
    assert!(matches!(
        pair.receiver.round(&mut &first[..]),
        Err(SyncError::Aborted)
    ));
    // More than the queue holds, so the scan has to be stopped.
    fs::write(pair.source.join("file"), vec![1; 8 << 20]).unwrap();
    assert!(matches!(
        pair.sender.round(&mut &mut [0; 100][..]),
        Err(SyncError::Send(_))
    ));
    assert!(matches!(
        pair.sender.round(&mut Vec::new()),
        Err(SyncError::Aborted)
    ));
}

#[test]
fn a_stalled_scan_sends_keepalives() {
    let (mut reader, writer) = std::os::unix::net::UnixStream::pair().unwrap();
    reader
        .set_read_timeout(Some(Duration::from_secs(60)))
        .unwrap();
    let (queue, batches) = std::sync::mpsc::channel();
    let thread =
        std::thread::spawn(move || crate::send::forward(&batches, &mut BufWriter::new(writer)));
    let mut frame = [1; 4];
    reader.read_exact(&mut frame).unwrap();
    assert_eq!(frame, [0; 4]);
    drop(queue);
    thread.join().unwrap().unwrap();
}
