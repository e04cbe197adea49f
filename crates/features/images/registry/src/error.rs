//! Registry errors, with the codes of the distribution specification.

use http::{HeaderName, HeaderValue, StatusCode};
use serde_json::{Value, json};
use skep_image::ImageError;
use skep_objects::ErrorKind;

/// The specification's codes, and the status that goes with each.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ErrorCode {
    BlobUnknown,
    BlobUploadInvalid,
    BlobUploadUnknown,
    DigestInvalid,
    ManifestBlobUnknown,
    ManifestInvalid,
    ManifestUnknown,
    NameInvalid,
    NameUnknown,
    SizeInvalid,
    Unauthorized,
    Denied,
    Unsupported,
    TooManyRequests,
    /// Not of the specification: this host's internal error.
    Unknown,
}

impl ErrorCode {
    fn text(self) -> &'static str {
        match self {
            Self::BlobUnknown => "BLOB_UNKNOWN",
            Self::BlobUploadInvalid => "BLOB_UPLOAD_INVALID",
            Self::BlobUploadUnknown => "BLOB_UPLOAD_UNKNOWN",
            Self::DigestInvalid => "DIGEST_INVALID",
            Self::ManifestBlobUnknown => "MANIFEST_BLOB_UNKNOWN",
            Self::ManifestInvalid => "MANIFEST_INVALID",
            Self::ManifestUnknown => "MANIFEST_UNKNOWN",
            Self::NameInvalid => "NAME_INVALID",
            Self::NameUnknown => "NAME_UNKNOWN",
            Self::SizeInvalid => "SIZE_INVALID",
            Self::Unauthorized => "UNAUTHORIZED",
            Self::Denied => "DENIED",
            Self::Unsupported => "UNSUPPORTED",
            Self::TooManyRequests => "TOOMANYREQUESTS",
            Self::Unknown => "UNKNOWN",
        }
    }

    fn status(self) -> StatusCode {
        match self {
            Self::BlobUnknown
            | Self::BlobUploadUnknown
            | Self::ManifestUnknown
            | Self::NameUnknown => StatusCode::NOT_FOUND,
            Self::BlobUploadInvalid
            | Self::DigestInvalid
            | Self::ManifestBlobUnknown
            | Self::ManifestInvalid
            | Self::NameInvalid => StatusCode::BAD_REQUEST,
            Self::SizeInvalid => StatusCode::PAYLOAD_TOO_LARGE,
            Self::Unauthorized => StatusCode::UNAUTHORIZED,
            Self::Denied => StatusCode::FORBIDDEN,
            Self::Unsupported => StatusCode::METHOD_NOT_ALLOWED,
            Self::TooManyRequests => StatusCode::TOO_MANY_REQUESTS,
            Self::Unknown => StatusCode::INTERNAL_SERVER_ERROR,
        }
    }
}

/// An error response: the message that clients print, and the code that they act on.
#[derive(Debug, Clone, thiserror::Error)]
#[error("{message}")]
pub struct RegistryError {
    pub code: ErrorCode,
    pub status: StatusCode,
    pub message: String,
    /// Headers that tell the client how to proceed.
    pub headers: Vec<(HeaderName, HeaderValue)>,
}

impl RegistryError {
    /// The refusal to delete a blob before its manifests.
    #[must_use]
    pub fn blob_in_use() -> Self {
        Self::unsupported("removing a blob that a manifest names")
    }

    pub fn new(code: ErrorCode, message: impl Into<String>) -> Self {
        Self {
            code,
            status: code.status(),
            message: message.into(),
            headers: Vec::new(),
        }
    }

    /// The client is denied access, regardless of its identity.
    pub fn denied(message: impl Into<String>) -> Self {
        Self::new(ErrorCode::Denied, message)
    }

    /// There is no such repository, or none that the client may know of.
    pub fn unknown(repository: &str) -> Self {
        let message = format!("repository {repository} is not known to this registry");
        Self::new(ErrorCode::NameUnknown, message)
    }

    /// A request that this registry never takes.
    pub(crate) fn unsupported(what: &str) -> Self {
        Self::new(ErrorCode::Unsupported, format!("{what} is not supported"))
    }

    /// The same with another status than the code has by itself.
    #[must_use]
    pub fn with_status(mut self, status: StatusCode) -> Self {
        self.status = status;
        self
    }

    /// The same with one more header. An invalid value is skipped.
    #[must_use]
    pub fn with_header(mut self, name: HeaderName, value: &str) -> Self {
        self.headers.extend(
            HeaderValue::from_bytes(value.as_bytes())
                .ok()
                .map(|value| (name, value)),
        );
        self
    }

    /// An image that was asked for and is not there, or this host's internal error.
    pub(crate) fn of_image(missing: ErrorCode, error: &ImageError) -> Self {
        match error.kind() {
            ErrorKind::NotFound => Self::new(missing, error.to_string()),
            ErrorKind::InvalidArgument => Self::new(ErrorCode::ManifestInvalid, error.to_string()),
            _ => Self::new(ErrorCode::Unknown, error.to_string()),
        }
    }

    /// The body that the specification has for it.
    pub(crate) fn body(&self) -> Value {
        json!({"errors": [{"code": self.code.text(), "message": self.message}]})
    }
}
