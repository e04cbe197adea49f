//! Errors of commands.

pub use skep_client::{CliError, io_text};
pub(crate) use skep_objects::api::error::ErrorCause;

pub(crate) fn cause_of(error: &CliError) -> ErrorCause {
    ErrorCause::parse(error.reason())
}

/// One error out of many, a line each; success where there is none.
pub fn join(errors: Vec<CliError>) -> Result<(), CliError> {
    if errors.is_empty() {
        return Ok(());
    }
    let messages: Vec<_> = errors.into_iter().map(|error| error.message).collect();
    Err(CliError::new(messages.join("\n")))
}
