//! Files: which ones a step selects, their digest, and how they get into a layer.
//!
//! Trees are read through their layers ([`LayeredRoot`]) and layers are written as overlayfs has them, so that
//! no copy needs a mount.
//!
//! [`LayeredRoot`]: skep_image::layered_root::LayeredRoot

mod attributes;
mod digest;
mod layer;
mod mode;
mod owner;
mod select;

pub(crate) use attributes::date_all;
pub(crate) use digest::digest;
pub(crate) use layer::LayerWriter;
pub(crate) use mode::ModeChange;
pub(crate) use owner::owner;
pub(crate) use select::{Found, Selection};
