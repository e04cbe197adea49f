//! Maps errors to HTTP status codes. This is the only place where that happens.

use http::StatusCode;
use skep_objects::ErrorKind;
use skep_objects::api::decode::DecodeError;
use skep_objects::convert::ConvertError;

/// A refusal: status code and the text that clients show.
#[derive(Debug, Clone, thiserror::Error)]
#[error("{message}")]
pub struct ApiError {
    pub status: StatusCode,
    /// Docker's text.
    pub message: String,
}

pub type Result<T, E = ApiError> = std::result::Result<T, E>;

impl ApiError {
    /// A refusal of some kind.
    pub fn new(kind: ErrorKind, message: impl Into<String>) -> Self {
        Self {
            status: status_of(kind),
            message: message.into(),
        }
    }

    /// The request is invalid.
    pub fn invalid(message: impl Into<String>) -> Self {
        Self::new(ErrorKind::InvalidArgument, message)
    }

    /// The object named does not exist.
    pub fn not_found(message: impl Into<String>) -> Self {
        Self::new(ErrorKind::NotFound, message)
    }

    pub fn no_route() -> Self {
        Self::not_found(skep_objects::api::error::NO_ROUTE)
    }

    /// Temporarily unavailable.
    pub fn unavailable(message: impl Into<String>) -> Self {
        Self::new(ErrorKind::Unavailable, message)
    }

    pub fn not_implemented(message: impl Into<String>) -> Self {
        Self::new(ErrorKind::NotImplemented, message)
    }

    pub fn internal(message: impl Into<String>) -> Self {
        Self::new(ErrorKind::Internal, message)
    }
}

/// The status code of a kind of failure.
pub fn status_of(kind: ErrorKind) -> StatusCode {
    match kind {
        ErrorKind::InvalidArgument => StatusCode::BAD_REQUEST,
        ErrorKind::NotFound => StatusCode::NOT_FOUND,
        ErrorKind::Conflict | ErrorKind::AlreadyExists => StatusCode::CONFLICT,
        ErrorKind::NotAllowed => StatusCode::FORBIDDEN,
        ErrorKind::Unauthenticated => StatusCode::UNAUTHORIZED,
        ErrorKind::Unavailable => StatusCode::SERVICE_UNAVAILABLE,
        ErrorKind::NotImplemented => StatusCode::NOT_IMPLEMENTED,
        ErrorKind::NotModified => StatusCode::NOT_MODIFIED,
        ErrorKind::Internal => StatusCode::INTERNAL_SERVER_ERROR,
    }
}

impl From<skep_engine::EngineError> for ApiError {
    fn from(error: skep_engine::EngineError) -> Self {
        Self::new(error.kind(), error.to_string())
    }
}

impl From<skep_node::SwarmError> for ApiError {
    fn from(error: skep_node::SwarmError) -> Self {
        Self::new(error.kind(), error.to_string())
    }
}

impl From<skep_client::CliError> for ApiError {
    /// The answer of another node.
    fn from(error: skep_client::CliError) -> Self {
        let status = error.status.and_then(|it| StatusCode::from_u16(it).ok());
        Self {
            status: status.unwrap_or(StatusCode::SERVICE_UNAVAILABLE),
            message: error.reason().to_owned(),
        }
    }
}

impl From<DecodeError> for ApiError {
    fn from(error: DecodeError) -> Self {
        Self::invalid(error.to_string())
    }
}

impl From<ConvertError> for ApiError {
    fn from(error: ConvertError) -> Self {
        Self::invalid(error.to_string())
    }
}

impl From<tonic::Status> for ApiError {
    /// A manager's answer: Docker shows it with gRPC's code, whatever the status code is.
    fn from(status: tonic::Status) -> Self {
        use tonic::Code;
        let (kind, code) = match status.code() {
            Code::InvalidArgument => (ErrorKind::InvalidArgument, "InvalidArgument"),
            Code::FailedPrecondition => (ErrorKind::InvalidArgument, "FailedPrecondition"),
            Code::OutOfRange => (ErrorKind::InvalidArgument, "OutOfRange"),
            Code::NotFound => (ErrorKind::NotFound, "NotFound"),
            Code::AlreadyExists => (ErrorKind::AlreadyExists, "AlreadyExists"),
            Code::PermissionDenied => (ErrorKind::NotAllowed, "PermissionDenied"),
            Code::Unauthenticated => (ErrorKind::Unauthenticated, "Unauthenticated"),
            Code::Unimplemented => (ErrorKind::NotImplemented, "Unimplemented"),
            Code::Unavailable => (ErrorKind::Unavailable, "Unavailable"),
            Code::DeadlineExceeded => (ErrorKind::Internal, "DeadlineExceeded"),
            Code::Cancelled => (ErrorKind::Internal, "Canceled"),
            Code::Aborted => (ErrorKind::Internal, "Aborted"),
            Code::Internal => (ErrorKind::Internal, "Internal"),
            Code::DataLoss => (ErrorKind::Internal, "DataLoss"),
            Code::ResourceExhausted => (ErrorKind::Internal, "ResourceExhausted"),
            Code::Unknown | Code::Ok => (ErrorKind::Internal, "Unknown"),
        };
        let message = status.message();
        Self::new(kind, format!("rpc error: code = {code} desc = {message}"))
    }
}

impl From<skep_image::ImageError> for ApiError {
    fn from(error: skep_image::ImageError) -> Self {
        Self::new(error.kind(), error.to_string())
    }
}

impl From<skep_objects::reference::ReferenceError> for ApiError {
    fn from(error: skep_objects::reference::ReferenceError) -> Self {
        Self::invalid(error.to_string())
    }
}

impl From<skep_objects::platform::PlatformError> for ApiError {
    fn from(error: skep_objects::platform::PlatformError) -> Self {
        Self::invalid(error.to_string())
    }
}
