//! The notes on a CSI volume: the requests to its driver and the responses, stored for the next leader.

pub use crate::SNAPSHOT_LABEL as SNAPSHOT;
use crate::records::notes;
use crate::swarmkit::Volume;

/// The subject of a note.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Note<'a> {
    /// Why the driver has not done what the volume needs.
    Problem,
    /// The driver was asked for the volume, and may have made it.
    Creating,
    /// Nodes need not expand the volume: it has not grown, or its driver says so.
    NoNodeExpansion,
    /// The size in bytes that a node has yet to expand the volume to.
    PendingSize,
    /// What the driver calls the snapshot of this name. Empty while it was asked for one and has not answered.
    Snapshot(&'a str),
    /// What the driver calls a node that the volume is attached to. The node may be gone when this is needed.
    NodeName(&'a str),
}

impl Note<'_> {
    fn key(self) -> String {
        match self {
            Self::Problem => "skep.problem".to_owned(),
            Self::Creating => "skep.creating".to_owned(),
            Self::NoNodeExpansion => "skep.no-node-expansion".to_owned(),
            Self::PendingSize => "skep.pending-size".to_owned(),
            Self::Snapshot(name) => format!("{SNAPSHOT}{name}"),
            Self::NodeName(node) => format!("skep.node.{node}"),
        }
    }
}

/// The names of snapshots that a volume should have: each is a label that begins with [`SNAPSHOT`].
pub fn wanted_snapshots(volume: &Volume) -> impl Iterator<Item = &str> {
    let annotations = volume.spec.iter().flat_map(|spec| &spec.annotations);
    let labels = annotations.flat_map(|annotations| annotations.labels.keys());
    labels.filter_map(|label| label.strip_prefix(SNAPSHOT))
}

/// The snapshots that a volume has or may have: their names, and what the driver calls them ([`Note::Snapshot`]).
pub fn snapshots(volume: &Volume) -> impl Iterator<Item = (&str, &str)> {
    notes::all(volume).filter_map(|(key, text)| Some((key.strip_prefix(SNAPSHOT)?, text)))
}

#[must_use]
pub fn pending_size(volume: &Volume) -> Option<i64> {
    read(volume, Note::PendingSize)?.parse().ok()
}

/// The required size, if the volume is smaller.
#[must_use]
pub fn missing_size(volume: &Volume) -> Option<i64> {
    let required = volume.spec.as_ref()?.capacity_range?.required_bytes;
    (required > volume.volume_info.as_ref()?.capacity_bytes).then_some(required)
}

/// The text of a note.
#[must_use]
pub fn read<'a>(volume: &'a Volume, note: Note<'_>) -> Option<&'a str> {
    notes::get(volume, &note.key())
}

/// Writes a note in place of the last one, or removes it.
pub fn write(volume: &mut Volume, note: Note<'_>, text: Option<&str>) {
    notes::set(volume, &note.key(), text);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_note_takes_the_place_of_the_last_one() {
        let mut volume = Volume::default();
        assert_eq!(read(&volume, Note::Problem), None);
        write(&mut volume, Note::NodeName("n1"), Some("i-1"));
        write(&mut volume, Note::Problem, Some("full"));
        write(&mut volume, Note::Problem, Some("still full"));
        assert_eq!(read(&volume, Note::Problem), Some("still full"));
        write(&mut volume, Note::Problem, None);
        assert_eq!(read(&volume, Note::Problem), None);
        assert_eq!(read(&volume, Note::NodeName("n1")), Some("i-1"));
    }
}
