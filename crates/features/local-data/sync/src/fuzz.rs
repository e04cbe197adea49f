//! The entry point for `skep-fuzz`.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use rustix::process::{getegid, geteuid};

use crate::attributes::Attributes;
use crate::receive::{Receiver, entries};
use crate::wire::{Encoder, MAGIC, tag};

/// Receives `bytes` as a stream and as the contents of one frame, below the empty `scratch`.
///
/// # Panics
/// Something outside the receiver's root changed.
pub fn stream(scratch: &Path, bytes: &[u8]) {
    let (root, outside) = (scratch.join("root"), scratch.join("outside"));
    fs::write(&outside, "kept").expect("the directory is writable");
    let state = || {
        let file = fs::metadata(&outside).expect("the file is still there");
        let entries = fs::read_dir(scratch).map_or(0, Iterator::count);
        (
            entries,
            file.mode(),
            file.nlink(),
            file.mtime(),
            fs::read(&outside).ok(),
        )
    };
    let before = state();
    for mut stream in [bytes, &Encoder::default().bytes(bytes).0] {
        fs::create_dir(&root).expect("the directory is writable");
        let mut receiver = Receiver::new(&root).expect("the root is empty");
        while receiver.round(&mut stream).is_ok() {}
        let parent = fs::File::open(scratch).expect("the directory is readable");
        entries::remove(&parent, c"root").expect("whatever was received can be removed");
        assert_eq!(state(), before, "something changed outside the root");
    }
}

/// A round with every kind of record, without and with its frame.
pub fn seeds() -> Vec<Vec<u8>> {
    let (file, directory) = (attributes(0o100_644), attributes(0o040_755));
    let mut out = Encoder::default();
    out.raw(&MAGIC).u64(0);
    out.tag(tag::SYMLINK)
        .text(c"a")
        .text(c"../outside")
        .raw(&attributes(0o120_777));
    out.tag(tag::NEW_DIRECTORY).text(c"b");
    out.tag(tag::NEW_FILE).text(c"c").u64(9000);
    out.tag(tag::DATA).u64(4096).bytes(b"data");
    out.tag(tag::END).raw(&file).tag(tag::END).raw(&directory);
    out.tag(tag::HARD_LINK)
        .text(c"c")
        .u32(2)
        .text(c"b")
        .text(c"c");
    out.tag(tag::FILE).text(c"c").u64(8192);
    out.tag(tag::HOLE)
        .u64(4096)
        .u32(4096)
        .tag(tag::END)
        .raw(&file);
    out.tag(tag::DIRECTORY).text(c"b");
    out.tag(tag::SPECIAL)
        .text(c"d")
        .u64(0)
        .raw(&attributes(0o010_600));
    out.tag(tag::END).raw(&directory);
    out.tag(tag::REMOVE).text(c"b");
    out.tag(tag::END).raw(&directory).u64(7).u64(4);
    let framed = Encoder::default().bytes(&out.0).0.clone();
    vec![out.0, framed]
}

pub(crate) fn attributes(mode: u32) -> Vec<u8> {
    let (uid, gid) = (geteuid().as_raw(), getegid().as_raw());
    Attributes {
        mode,
        uid,
        gid,
        ..Attributes::default()
    }
    .encode()
}
