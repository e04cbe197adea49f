//! Copies images between two folders, with a stream that breaks off and crashes in between.

#![allow(clippy::unwrap_used)] // a test

use std::cell::RefCell;
use std::fs::File;
use std::io::{self, Read};
use std::os::unix::fs::FileExt as _;
use std::path::PathBuf;

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use skep_blocks::send::{Live, Transfer, send};
use skep_blocks::stream::PieceWriter;
use skep_blocks::{
    BLOCK, Base, GroupSnapshot, ImageReader, Parcel, Range, Ranges, ReplicaError, ReplicaImage,
    Snapshot, hashes,
};

const SIZE: u64 = 8 * 1024 * 1024;

/// An image that is written to at random whenever somebody looks away.
struct Original {
    dir: tempfile::TempDir,
    file: File,
    written: RefCell<Ranges>,
    rng: RefCell<StdRng>,
}

impl Original {
    fn new(seed: u64) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let file = File::create(dir.path().join("image")).unwrap();
        file.set_len(SIZE).unwrap();
        Self {
            dir,
            file,
            written: RefCell::default(),
            rng: RefCell::new(StdRng::seed_from_u64(seed)),
        }
    }

    fn image(&self) -> PathBuf {
        self.dir.path().join("image")
    }

    fn write(&self, blocks: usize) {
        let mut rng = self.rng.borrow_mut();
        for _ in 0..blocks {
            let offset = rng.random_range(0..SIZE / BLOCK) * BLOCK;
            let byte = rng.random_range(0..3);
            self.file.write_all_at(&[byte; 4096], offset).unwrap();
            self.written.borrow_mut().add(Range {
                offset,
                length: BLOCK,
            });
        }
    }
}

impl Live for Original {
    type Standstill = ();

    fn take(&self) -> io::Result<Ranges> {
        Ok(self.written.take())
    }

    fn sync(&self) -> io::Result<()> {
        self.write(20);
        Ok(())
    }

    fn settle(&self) -> io::Result<()> {
        Ok(())
    }

    fn stand_still(&self) -> io::Result<()> {
        self.write(5);
        Ok(())
    }
}

fn stream(original: &Original, missing: &mut Ranges, now: u64) -> Vec<u8> {
    let mut all = [Transfer {
        live: original,
        image: &mut ImageReader::open(&original.image()).unwrap(),
        missing,
        sink: PieceWriter::new(Vec::new()),
        sent: Ranges::default(),
    }];
    send(&mut all).unwrap();
    let [transfer] = all;
    transfer.sink.end(now).unwrap()
}

fn parcel(base: Base) -> Parcel {
    Parcel {
        epoch: 1,
        size: SIZE,
        base,
        group: None,
    }
}

#[test]
fn a_replica_follows_its_original_through_broken_streams() {
    for seed in 0..3 {
        let original = Original::new(seed);
        let dir = tempfile::tempdir().unwrap();
        original.write(1200);
        let mut missing = ImageReader::open(&original.image())
            .unwrap()
            .content()
            .unwrap();
        let replica = ReplicaImage::open(dir.path()).unwrap();
        assert_eq!(replica.snapshot(), None);
        let sent = stream(&original, &mut missing, 10);
        let mut snapshot = replica
            .receive(&parcel(Base::Nothing), sent.as_slice(), |_| true)
            .unwrap();
        for round in 11..25 {
            original.write(if round % 7 == 0 { 1500 } else { 50 });
            let replica = ReplicaImage::open(dir.path()).unwrap();
            assert_eq!(replica.snapshot(), Some(snapshot));
            let before = std::fs::read(replica.image()).unwrap();
            let sent = stream(&original, &mut missing, round);
            let half = sent.as_slice().take(sent.len() as u64 / 2);
            let base = parcel(Base::Snapshot(snapshot));
            assert!(matches!(
                replica.receive(&base, half, |_| true),
                Err(ReplicaError::Receive(_))
            ));
            assert!(
                std::fs::read(replica.image()).unwrap() == before,
                "half a stream changes nothing"
            );
            snapshot = replica.receive(&base, sent.as_slice(), |_| true).unwrap();
            assert_eq!(
                snapshot,
                Snapshot {
                    epoch: 1,
                    at: round
                }
            );
            assert!(
                std::fs::read(replica.image()).unwrap() == std::fs::read(original.image()).unwrap()
            );
        }
    }
}

#[test]
fn what_was_received_is_written_into_the_image_after_a_crash() {
    let original = Original::new(1);
    let dir = tempfile::tempdir().unwrap();
    let replica = ReplicaImage::open(dir.path()).unwrap();
    let mut missing = Ranges::default();
    let whole = stream(&original, &mut missing, 1);
    let first = replica
        .receive(&parcel(Base::Nothing), whole.as_slice(), |_| true)
        .unwrap();
    let old = std::fs::read(replica.image()).unwrap();
    let sent = stream(&original, &mut missing, 2);
    replica
        .receive(&parcel(Base::Snapshot(first)), sent.as_slice(), |_| true)
        .unwrap();
    // The crash came after the first sync, and half of the image had been written.
    let new = std::fs::read(replica.image()).unwrap();
    let mut torn = new.clone();
    torn[..4 << 20].copy_from_slice(&old[..4 << 20]);
    std::fs::write(replica.image(), torn).unwrap();
    replica.confirm(first).unwrap();
    let mut received = serde_json::to_vec(&parcel(Base::Any)).unwrap();
    received.push(b'\n');
    received.extend(&sent);
    std::fs::write(dir.path().join("received"), received).unwrap();
    std::fs::write(dir.path().join("incoming"), "half").unwrap();

    let replica = ReplicaImage::open(dir.path()).unwrap();
    assert_eq!(replica.snapshot(), Some(Snapshot { epoch: 1, at: 2 }));
    assert!(std::fs::read(replica.image()).unwrap() == new);
    assert!(!dir.path().join("received").exists() && !dir.path().join("incoming").exists());
}

#[test]
fn a_comparison_finds_all_that_differs_and_little_else() {
    let original = Original::new(2);
    original.write(500);
    let dir = tempfile::tempdir().unwrap();
    let replica = ReplicaImage::open(dir.path()).unwrap();
    let whole = stream(
        &original,
        &mut ImageReader::open(&original.image())
            .unwrap()
            .content()
            .unwrap(),
        1,
    );
    replica
        .receive(&parcel(Base::Nothing), whole.as_slice(), |_| true)
        .unwrap();
    original.write(3);
    drop(original.take());
    let others = hashes::of(&mut ImageReader::open(&replica.image()).unwrap()).unwrap();
    let mut reader = ImageReader::open(&original.image()).unwrap();
    let mut missing = hashes::differences(SIZE, &hashes::of(&mut reader).unwrap(), &others);
    assert!(missing.bytes() <= 3 * hashes::CHUNK);
    let sent = stream(&original, &mut missing, 2);
    replica
        .receive(&parcel(Base::Any), sent.as_slice(), |_| true)
        .unwrap();
    assert!(std::fs::read(replica.image()).unwrap() == std::fs::read(original.image()).unwrap());
}

#[test]
fn changes_that_belong_to_another_snapshot_or_an_old_epoch_are_refused() {
    let original = Original::new(3);
    let dir = tempfile::tempdir().unwrap();
    let replica = ReplicaImage::open(dir.path()).unwrap();
    let sent = stream(&original, &mut Ranges::default(), 5);
    let refused = replica.receive(&parcel(Base::Any), sent.as_slice(), |_| true);
    assert!(
        matches!(refused, Err(ReplicaError::OtherSnapshot)),
        "there is no replica"
    );
    let newer = Parcel {
        epoch: 7,
        ..parcel(Base::Nothing)
    };
    replica.receive(&newer, sent.as_slice(), |_| true).unwrap();
    let other = Snapshot { epoch: 7, at: 4 };
    let refused = replica.receive(
        &Parcel {
            epoch: 7,
            ..parcel(Base::Snapshot(other))
        },
        sent.as_slice(),
        |_| true,
    );
    assert!(matches!(refused, Err(ReplicaError::OtherSnapshot)));
    let refused = replica.receive(&parcel(Base::Nothing), sent.as_slice(), |_| true);
    assert!(matches!(refused, Err(ReplicaError::Old(1))));
}

#[test]
fn changes_of_a_group_are_applied_only_with_those_of_the_other_volumes() {
    let (original, dir) = (Original::new(2), tempfile::tempdir().unwrap());
    let replica = ReplicaImage::open(dir.path()).unwrap();
    let mut missing = Ranges::default();
    let whole = stream(&original, &mut missing, 1);
    let first = replica.receive(&parcel(Base::Nothing), whole.as_slice(), |_| true);
    let changes = Parcel {
        group: Some(GroupSnapshot { id: 7, volumes: 2 }),
        ..parcel(Base::Snapshot(first.unwrap()))
    };
    let sent = stream(&original, &mut missing, 2);
    let (staged, mut at_crash) = (dir.path().join("staged"), Vec::new());
    let refused = replica.receive(&changes, sent.as_slice(), |_| {
        at_crash = std::fs::read(&staged).unwrap();
        false
    });
    assert!(matches!(refused, Err(ReplicaError::GroupIncomplete)));
    for (committed, expected) in [(6, (1, None)), (7, (2, Some(7)))] {
        std::fs::write(&staged, &at_crash).unwrap();
        replica.recover(|id| Ok(id == committed)).unwrap();
        assert_eq!(replica.group_snapshot().unwrap(), expected.1);
        let replica = ReplicaImage::open(dir.path()).unwrap();
        let found = (
            replica.snapshot().unwrap().at,
            replica.group_snapshot().unwrap(),
        );
        assert_eq!((found, staged.exists()), (expected, false));
    }
    assert!(std::fs::read(replica.image()).unwrap() == std::fs::read(original.image()).unwrap());
    replica.confirm(Snapshot { epoch: 1, at: 3 }).unwrap();
    assert_eq!(replica.group_snapshot().unwrap(), Some(7));
}

#[test]
fn a_replica_whose_snapshot_cannot_be_read_is_not_overwritten() {
    let dir = tempfile::tempdir().unwrap();
    let replica = ReplicaImage::open(dir.path()).unwrap();
    std::fs::write(replica.image(), "newer").unwrap();
    std::fs::write(dir.path().join("copy.json"), "{").unwrap();
    let whole = stream(&Original::new(2), &mut Ranges::default(), 1);
    let refused = replica.receive(&parcel(Base::Nothing), whole.as_slice(), |_| true);
    assert!(matches!(refused, Err(ReplicaError::File(_))));
    assert_eq!(std::fs::read(replica.image()).unwrap(), b"newer");
    assert!(replica.group_snapshot().is_err());
    std::fs::write(dir.path().join("staged"), "{").unwrap();
    assert!(replica.recover(|_| Ok(false)).is_err());
}
