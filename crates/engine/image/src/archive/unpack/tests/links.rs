//! Hostile links lead nowhere outside of the root.

use std::fs;
use std::io::Cursor;
use std::os::unix::fs::MetadataExt;

use rustix::fs as rfs;
use tar::{Builder, EntryType};

use super::{apply_layer, entry};

/// Kind, path, target of a link, content.
type Step<'a> = (EntryType, &'a str, Option<&'a str>, &'a [u8]);

/// What each does, and its entries.
const HOSTILE_LAYERS: &[(&str, &[Step<'_>])] = &[
    (
        "a link as the last part is replaced, not followed",
        &[
            (EntryType::Symlink, "f", Some("../outside/kept"), b""),
            (EntryType::Regular, "f", None, b"overwritten"),
        ],
    ),
    (
        "a hard link through a symbolic one",
        &[
            (EntryType::Symlink, "d", Some("../outside"), b""),
            (EntryType::Link, "g", Some("d/kept"), b""),
        ],
    ),
    (
        "a hard link to a symbolic one, and a file over it",
        &[
            (EntryType::Symlink, "s", Some("../outside/kept"), b""),
            (EntryType::Link, "h", Some("s"), b""),
            (EntryType::Regular, "h", None, b"overwritten"),
        ],
    ),
    (
        "a whiteout through a link",
        &[
            (EntryType::Symlink, "d", Some("../outside"), b""),
            (EntryType::Regular, "d/.wh.kept", None, b""),
        ],
    ),
    (
        "an opaque mark through a link",
        &[
            (EntryType::Symlink, "d", Some("../outside"), b""),
            (EntryType::Regular, "d/.wh..wh..opq", None, b""),
        ],
    ),
    (
        "a whiteout of what is above",
        &[(EntryType::Regular, ".wh...", None, b"")],
    ),
    (
        "a directory over a link, and a file in it",
        &[
            (EntryType::Symlink, "d", Some("../outside"), b""),
            (EntryType::Directory, "d/", None, b""),
            (EntryType::Regular, "d/kept", None, b"overwritten"),
        ],
    ),
    (
        "a magic link of the kernel's",
        &[
            (EntryType::Symlink, "p", Some("/proc/self/root"), b""),
            (EntryType::Regular, "p/tmp/outside", None, b"x"),
        ],
    ),
    (
        "a fifo and a device through a link",
        &[
            (EntryType::Symlink, "d", Some("../outside"), b""),
            (EntryType::Fifo, "d/kept", None, b""),
            (EntryType::Char, "d/device", None, b""),
        ],
    ),
    (
        "an absolute name",
        &[(EntryType::Regular, "/../outside/kept", None, b"x")],
    ),
];

/// A hostile layer: each archive tries to reach `outside`, which lies beside the root.
#[test]
fn links_in_every_place_lead_nowhere_outside() {
    for (what, steps) in HOSTILE_LAYERS {
        let dir = tempfile::tempdir().unwrap();
        let (root, outside) = (dir.path().join("root"), dir.path().join("outside"));
        for path in [&root, &outside] {
            fs::create_dir(path).unwrap();
        }
        fs::write(outside.join("kept"), b"kept").unwrap();
        let mut tar = Builder::new(Vec::new());
        for (kind, path, link, content) in *steps {
            entry(&mut tar, *kind, path, *link, content);
        }
        // It may be refused or done below the root.
        let _ = apply_layer(&root, Cursor::new(tar.into_inner().unwrap()));
        let inside: Vec<_> = fs::read_dir(&outside).unwrap().collect();
        assert_eq!(inside.len(), 1, "{what}");
        let meta = fs::metadata(outside.join("kept")).unwrap();
        assert_eq!((meta.nlink(), meta.uid()), (1, 0), "{what}");
        assert_eq!(fs::read(outside.join("kept")).unwrap(), b"kept", "{what}");
        let opaque = rfs::getxattr(&outside, "trusted.overlay.opaque", &mut [0; 4][..]);
        assert!(opaque.is_err(), "{what}");
        let above: Vec<_> = fs::read_dir(dir.path()).unwrap().collect();
        assert_eq!(above.len(), 2, "{what}");
    }
}
