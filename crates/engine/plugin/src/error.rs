//! What can go wrong with a plugin. Every text names it.

use std::path::PathBuf;

use skep_objects::ErrorKind;

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum PluginError {
    #[error("plugin {0:?} not found")]
    NotFound(String),
    #[error("plugin {0:?} found but disabled")]
    Disabled(String),
    #[error("plugin {plugin:?} does not implement {capability}")]
    NotImplemented {
        plugin: String,
        capability: &'static str,
    },
    /// The plugin's discovery file cannot be used.
    #[error("plugin {plugin:?}: {path}: {reason}")]
    Definition {
        plugin: String,
        path: String,
        reason: String,
    },
    /// A path of the plugin leads nowhere.
    #[error("plugin {plugin:?}: {path}: too many levels of symbolic links", path = path.display())]
    Links { plugin: String, path: PathBuf },
    /// The plugin refused a call, or did not answer as it should.
    #[error("plugin {plugin:?}: {method}: {reason}")]
    Call {
        plugin: String,
        method: String,
        reason: String,
        failure: Failure,
    },
}

/// Distinguishes a plugin's refusal from a missing response.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Failure {
    /// The plugin understood the request and refused it.
    Refused,
    /// The plugin does not know the method.
    Unknown,
    /// No response, or an invalid one. The plugin may have carried out the request.
    Silent,
}

impl PluginError {
    #[must_use]
    pub fn kind(&self) -> ErrorKind {
        match self {
            Self::NotFound(_) | Self::NotImplemented { .. } => ErrorKind::NotFound,
            Self::Disabled(_) => ErrorKind::Conflict,
            Self::Definition { .. } => ErrorKind::InvalidArgument,
            Self::Links { .. } | Self::Call { .. } => ErrorKind::Internal,
        }
    }

    /// Whether the plugin does not have the method that was called; some are optional.
    #[must_use]
    pub fn is_unknown_method(&self) -> bool {
        matches!(self, Self::Call { failure, .. } if *failure == Failure::Unknown)
    }

    /// Whether the plugin itself refused. Otherwise it could not be asked.
    #[must_use]
    pub fn is_refusal(&self) -> bool {
        matches!(self, Self::Call { failure, .. } if *failure == Failure::Refused)
    }

    /// Whether the plugin gave no valid response.
    #[must_use]
    pub fn is_silence(&self) -> bool {
        matches!(self, Self::Call { failure, .. } if *failure == Failure::Silent)
    }

    /// Whether the plugin is not there, and may come.
    #[must_use]
    pub fn is_absent(&self) -> bool {
        matches!(self, Self::NotFound(_) | Self::Disabled(_))
    }
}
