//! The kinds of errors, common to all crates.

/// The sort of failure; the HTTP server and the gRPC services map it to their codes in one place each.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum ErrorKind {
    /// The request is invalid.
    InvalidArgument,
    /// The object named does not exist.
    NotFound,
    /// The object's state does not allow the request now.
    Conflict,
    /// An object of that name or id exists.
    AlreadyExists,
    /// The caller, or this kind of object, may not do that.
    NotAllowed,
    /// The caller is not authenticated.
    Unauthenticated,
    /// The service cannot answer now. Another try may succeed.
    Unavailable,
    /// skep does not support this.
    NotImplemented,
    /// The request changes nothing.
    NotModified,
    /// Any other failure: a defect of skep, or of the machine.
    Internal,
}
