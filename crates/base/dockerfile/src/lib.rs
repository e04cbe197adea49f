//! The language of Dockerfiles, for builds, `docker commit --change` and contexts. Pure: no files, no network, no
//! clock.
//!
//! ```text
//! text -> lines (comments out, continued ones joined, here-documents taken)
//!      -> instructions (flags and arguments, as written: variables stay)
//!      -> stages
//! ```
//!
//! - [`Dockerfile`], [`Instruction`]: what was written; [`ParseError`] names the lines that are wrong.
//! - [`Expander`]: replaces variables, when their values are known.
//! - [`Patterns`]: `.dockerignore` and `COPY --exclude`.
//! - [`lint`]: BuildKit's build checks.

mod arguments;
mod copy;
mod directives;
mod dockerfile;
mod excerpt;
mod expansion;
mod flags;
mod healthcheck;
mod here_documents;
mod instruction;
mod line_range;
mod lines;
pub mod lint;
mod mounts;
mod parse_error;
mod patterns;
mod ports;
mod stage;
mod suggest;
mod text;
mod variables;

pub use arguments::ArgumentForm;
pub use copy::Copy;
pub use directives::check_syntax;
pub use dockerfile::Dockerfile;
pub use excerpt::excerpt;
pub use expansion::{Expanded, Expander};
pub use here_documents::HereDocument;
pub use instruction::{Instruction, InstructionKind, NetworkMode, Run};
pub use line_range::LineRange;
pub use lines::written_lines;
pub use mounts::{CacheSharing, Mount, MountKind};
pub use parse_error::ParseError;
pub use patterns::{FolderMatches, PatternError, Patterns, read_ignore_file};
pub use ports::ports;
pub use stage::Stage;
pub use suggest::{closest, suggestion};
pub use text::decode;
pub use variables::{Variable, set_variable};
