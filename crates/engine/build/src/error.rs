//! What can go wrong with a build. Texts are BuildKit's where it has one.

use std::path::PathBuf;
use std::sync::Arc;

use skep_dockerfile::LineRange;
use skep_engine::EngineError;
use skep_image::ImageError;
use skep_objects::ErrorKind;

use crate::client::ClientError;

#[derive(Debug, thiserror::Error)]
pub enum BuildError {
    /// The Dockerfile, or what was asked for beside it, makes no sense.
    #[error("{0}")]
    Invalid(String),
    /// Something that was named is not there.
    #[error("{0}")]
    NotFound(String),
    /// skep does not do this.
    #[error("{0} is not supported")]
    NotSupported(String),
    /// An entitlement that the client did not grant.
    #[error("{0} is not allowed")]
    NotAllowed(&'static str),
    /// The program of a step failed.
    #[error("process {command:?} did not complete successfully: {}", ended(*.code, *.is_out_of_memory))]
    Process {
        /// With its arguments.
        command: String,
        code: i32,
        /// Whether the kernel killed it for want of memory.
        is_out_of_memory: bool,
    },
    /// The container of a step.
    #[error(transparent)]
    Engine(#[from] EngineError),
    /// A base image, or the result.
    #[error(transparent)]
    Image(#[from] ImageError),
    /// The client of the build.
    #[error("{action}: {source}")]
    Client { action: String, source: ClientError },
    /// The file system refused something.
    #[error("{action} {}: {source}", path.display())]
    Io {
        action: &'static str,
        path: PathBuf,
        source: std::io::Error,
    },
    /// Any of these, with the lines of the Dockerfile that led to it.
    #[error("{source}")]
    At {
        location: SourceLines,
        /// The id of the step; empty if none had begun.
        step: String,
        source: Box<BuildError>,
    },
}

fn ended(code: i32, is_out_of_memory: bool) -> String {
    match is_out_of_memory {
        true => format!("cannot allocate memory: exit code: {code}"),
        false => format!("exit code: {code}"),
    }
}

impl BuildError {
    /// What sort of failure this is.
    #[must_use]
    pub fn kind(&self) -> ErrorKind {
        match self {
            Self::Invalid(_) | Self::Process { .. } => ErrorKind::InvalidArgument,
            Self::NotFound(_) => ErrorKind::NotFound,
            Self::NotSupported(_) => ErrorKind::NotImplemented,
            Self::NotAllowed(_) => ErrorKind::NotAllowed,
            Self::Engine(error) => error.kind(),
            Self::Image(error) => error.kind(),
            Self::Client { .. } => ErrorKind::Unavailable,
            Self::Io { .. } => ErrorKind::Internal,
            Self::At { source, .. } => source.kind(),
        }
    }

    /// The lines of the Dockerfile that led to it.
    #[must_use]
    pub fn location(&self) -> Option<&SourceLines> {
        match self {
            Self::At { location, .. } => Some(location),
            _ => None,
        }
    }

    /// The step that failed; empty if none had begun.
    #[must_use]
    pub fn step(&self) -> &str {
        match self {
            Self::At { step, .. } => step,
            _ => "",
        }
    }

    /// The failure itself, without its lines.
    #[must_use]
    pub fn cause(&self) -> &Self {
        match self {
            Self::At { source, .. } => source.cause(),
            other => other,
        }
    }

    pub(crate) fn invalid(text: impl Into<String>) -> Self {
        Self::Invalid(text.into())
    }

    /// For `map_err` on file operations.
    pub(crate) fn io(
        action: &'static str,
        path: impl Into<PathBuf>,
    ) -> impl FnOnce(std::io::Error) -> Self {
        let path = path.into();
        move |source| Self::Io {
            action,
            path,
            source,
        }
    }

    /// For `map_err` on what was asked of the client.
    pub(crate) fn client(action: impl Into<String>) -> impl FnOnce(ClientError) -> Self {
        let action = action.into();
        move |source| Self::Client { action, source }
    }

    /// Adds the lines that led to it, unless they are known.
    pub(crate) fn at(self, location: Option<SourceLines>, step: &str) -> Self {
        match (self, location) {
            (known @ Self::At { .. }, _) => known,
            (source, Some(location)) => Self::At {
                location,
                step: step.to_owned(),
                source: Box::new(source),
            },
            (source, None) => source,
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SourceLines {
    /// The file's name.
    pub file: Arc<str>,
    pub text: Arc<str>,
    pub lines: LineRange,
}
