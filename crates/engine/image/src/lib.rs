//! Images: their content, their place on disk, and the operations on them.
//!
//! On disk, below `<data root>/image`:
//!
//! ```text
//! blobs/sha256/<hex>     manifests, configs and layers as they travelled; content-addressed
//! blobs/partial/upload-* blobs that clients send, likewise
//! blobs/partial/<hex>    downloads under way; resumed, redone when they do not verify, and removed
//!                        by a prune or after a day if they are not resumed
//! layers/<26 hex>/diff   an unpacked layer, as an overlayfs lower directory; named by its diff id
//! layers/<26 hex>/notes  how the archive of a layer from another engine is put together
//! layers/<26 hex>/implicit  the directories that the layer's archive has no entry for
//! layers/<26 hex>/dirs-*    their owners and modes in an image that ends with this layer
//! layers/new-*           layers being unpacked; removed at start
//! records/<hex>.json     one image: its config, its manifest, its layers
//! repositories/*.json    what was pushed to this node as to a registry
//! names.json             tags and digests that lead to images, and marks for garbage collection
//! ```
//!
//! **Invariants.** A record is written after everything it refers to is on disk, and removed before any
//! of it. A layer directory gets its final name only when it is complete and synced. Nothing is removed
//! while an image, a container (see [`ImageUsers`]) or a running operation refers to it.

mod adoption;
pub mod archive;
mod arrivals;
mod attestations;
mod blobs;
mod built;
pub mod compression;
mod config;
mod download;
mod error;
mod exact_archive;
mod fetch;
mod find;
#[doc(hidden)]
pub mod fuzz;
mod gc;
mod gc_mark;
mod growing_file;
mod host;
mod image;
mod image_archive;
mod implicit_dirs;
mod import;
mod index;
pub mod layered_root;
mod layers;
mod load;
mod manifest;
mod own_registry;
mod packed;
pub mod parallel;
mod pins;
pub mod pipe;
mod plugin;
mod progress;
mod pull;
mod push;
mod push_layer;
mod pushed;
mod received;
mod recipe;
mod registry;
mod remove;
mod repositories;
mod save;
mod served;
mod sha256;
mod staged_archive;
mod steps;
mod store;
mod swarm;
mod sweep;
mod tag;
pub mod timings;
pub mod tree;
mod uploads;

pub use adoption::{Adoption, ForeignArchive, ForeignImage, ForeignLayer};
pub use attestations::AttestationRecord;
pub use blobs::digest_of;
pub use built::{BuiltImage, BuiltLayer, ImagePart, LayerHold, LayerMeasure};
pub use config::{HistoryEntry, ImageConfig, RootFs};
pub use download::Download;
pub use error::ImageError;
pub use gc_mark::GcState;
pub use host::host_platform;
pub use image::Image;
pub use import::ImportOptions;
pub use index::TagInfo;
pub use index::{FirstManifest, LayerRecord, Record};
pub use own_registry::{OWN_REGISTRY, OwnTags};
pub use pins::{ImageHold, NameHold, PinnedImage};
pub use plugin::{PLUGIN_ROOT, PluginImage};
pub use progress::{Progress, ProgressMessage};
pub use pull::{PullOptions, PulledImage};
pub use registry::{
    Distribution, Neighbour, PROOF_HEADER, Proxies, RegistryAuth, RegistryConfig, SearchResult,
    SwarmIdentity, SwarmMember,
};
pub use remove::{ImageUser, ImageUsers, RemovalStep};
pub use repositories::{PushedManifest, Repository};
pub use served::{ServedBlob, ServedManifest};
pub use steps::ImageStep;
pub use store::{ImageEvent, Images, overlay_stack};
pub use swarm::{LastCopy, NamedImage, Neighbours, SwarmTag};
pub use tag::check_tag;
pub use uploads::UploadError;
