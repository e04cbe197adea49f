//! Reads and writes tar archives without losing extended attributes (ACLs and capabilities among them),
//! hard links, holes or nanoseconds of a time.
//!
//! The `tar` crate splits PAX records at line feeds, but binary values contain line feeds. So entries
//! are read here.

mod attributes;
mod layer;
mod owners;
mod reader;
mod records;
mod sparse;
mod unpack;
mod writer;

pub use owners::{IdRange, OwnerMap};
pub(crate) use reader::{Entry, Reader};
pub(crate) use unpack::unpack_layer;
pub use unpack::{
    CopyRules, UnpackError, apply_context, apply_copy, apply_layer, apply_over, apply_tree,
};
pub use writer::Writer;

/// Marks of overlayfs and of skep itself. No archive may set them, and no archive is written with them.
const OVERLAY_XATTRS: [&str; 3] = ["trusted.overlay.", "user.overlay.", "trusted.skep."];

/// Whether a stream, compressed or not, begins as an archive does.
pub fn is_archive(stream: impl std::io::Read) -> bool {
    let plain = crate::compression::decompressed(stream);
    let first = plain.and_then(|plain| Reader::new(plain).next());
    matches!(first, Ok(Some(_)))
}
