//! What can go wrong with images. Texts that reach users are Docker's.

use std::io;
use std::path::PathBuf;
use std::time::Duration;

use skep_files::FileError;
use skep_objects::ErrorKind;
use skep_objects::platform::PlatformError;
use skep_objects::reference::ReferenceError;

/// Why an operation on images did not happen.
#[derive(Debug, thiserror::Error)]
pub enum ImageError {
    #[error("No such image: {0}")]
    NotFound(String),
    #[error(transparent)]
    Reference(#[from] ReferenceError),
    #[error("ambiguous reference {0:?}: more than one image has an id with this prefix")]
    Ambiguous(String),
    #[error("refusing to create an ambiguous tag using digest algorithm as name")]
    AmbiguousTag,
    #[error("conflict: unable to delete {id} ({}) - {why}", force_hint(*.must_be_forced))]
    InUse {
        id: String,
        must_be_forced: bool,
        why: String,
    },
    #[error(
        "conflict: unable to remove repository reference {name:?} (must force) - \
         container {container} is using its referenced image {image}"
    )]
    NameInUse {
        name: String,
        container: String,
        image: String,
    },
    #[error(transparent)]
    File(#[from] FileError),
    #[error("{what}: {source}")]
    Stream {
        what: &'static str,
        source: io::Error,
    },
    #[error("{what} {digest} does not verify: its content has digest {found}")]
    Corrupt {
        what: &'static str,
        digest: String,
        found: String,
    },
    #[error("invalid {what}: {why}")]
    Invalid { what: &'static str, why: String },
    #[error("{0}")]
    BadLayer(String),
    /// The registry does not have it, or does not show it.
    #[error("{0}")]
    NotInRegistry(String),
    #[error("{0}")]
    LoginRefused(String),
    #[error("no matching manifest for {wanted} in the manifest list entries: the image is for {}", .has.join(", "))]
    NoPlatform { wanted: String, has: Vec<String> },
    #[error(
        "image with reference {name} was found but its platform ({own}) does not match the \
         specified platform ({wanted})"
    )]
    OtherPlatform {
        name: String,
        own: String,
        wanted: String,
    },
    #[error(transparent)]
    Platform(#[from] PlatformError),
    /// The requested object is not an image, or has a format that is no longer supported.
    #[error("{0}")]
    OtherKind(String),
    /// The registry refuses, and will again.
    #[error("{0}")]
    Registry(String),
    /// A temporary registry failure, with the retry delay if the registry gave one.
    #[error("{text}")]
    Busy {
        text: String,
        after: Option<Duration>,
    },
    #[error("{0}")]
    Unreachable(String),
    /// Neither a registry nor another node of the swarm gives it.
    #[error("{registry}; of the nodes that should have it, {nodes}")]
    NoSource {
        registry: Box<ImageError>,
        nodes: String,
    },
    #[error("{text}")]
    Download { kind: ErrorKind, text: String },
    #[error("An image does not exist locally with the tag: {0}")]
    NotLocal(String),
    #[error("tag does not exist: {0}")]
    NotTagged(String),
    #[error("{0}")]
    NotSupported(String),
    #[error("the operation was interrupted by daemon shutdown")]
    Interrupted,
}

fn force_hint(must_be_forced: bool) -> &'static str {
    if must_be_forced {
        "must be forced"
    } else {
        "cannot be forced"
    }
}

impl ImageError {
    /// The class of the error, for HTTP and gRPC status codes.
    pub fn kind(&self) -> ErrorKind {
        match self {
            Self::NotFound(_)
            | Self::NotInRegistry(_)
            | Self::NoPlatform { .. }
            | Self::OtherPlatform { .. }
            | Self::NotLocal(_)
            | Self::NotTagged(_) => ErrorKind::NotFound,
            Self::Reference(_)
            | Self::Platform(_)
            | Self::Ambiguous(_)
            | Self::AmbiguousTag
            | Self::Invalid { .. }
            | Self::OtherKind(_) => ErrorKind::InvalidArgument,
            Self::InUse { .. } | Self::NameInUse { .. } => ErrorKind::Conflict,
            Self::Download { kind, .. } => *kind,
            Self::NoSource { registry, .. } => registry.kind(),
            Self::NotSupported(_) => ErrorKind::NotImplemented,
            Self::LoginRefused(_) => ErrorKind::Unauthenticated,
            Self::Interrupted => ErrorKind::Unavailable,
            Self::File(_)
            | Self::Stream { .. }
            | Self::Corrupt { .. }
            | Self::BadLayer(_)
            | Self::Registry(_)
            | Self::Busy { .. }
            | Self::Unreachable(_) => ErrorKind::Internal,
        }
    }

    /// Whether the registry could not be reached at all, so that a local image may do.
    pub fn is_unreachable(&self) -> bool {
        match self {
            Self::NoSource { registry, .. } => registry.is_unreachable(),
            error => matches!(error, Self::Unreachable(_)),
        }
    }

    pub(super) fn io(
        what: &'static str,
        path: impl Into<PathBuf>,
    ) -> impl FnOnce(io::Error) -> Self {
        let failed = FileError::on(what, path);
        move |source| failed(source).into()
    }

    pub(super) fn invalid(what: &'static str, why: impl ToString) -> Self {
        Self::Invalid {
            what,
            why: why.to_string(),
        }
    }
}
