//! Errors of the Engine API that their HTTP status does not identify. The texts are Docker's.

pub const NO_ROUTE: &str = "page not found";
pub const OUT_OF_SEQUENCE: &str = "update out of sequence";
pub const IMMUTABLE: &str = "only updates to Labels are allowed";

/// The causes on which clients act.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ErrorCause {
    /// The daemon lacks the route. A missing object has the same status.
    NoRoute,
    OutOfSequence,
    /// An update would change the content of a secret or config.
    Immutable,
    NoSuchImage,
    AmbiguousAdvertiseAddress,
    InUse,
    Other,
}

impl ErrorCause {
    #[must_use]
    pub fn parse(message: &str) -> Self {
        let has = |text: &str| message.contains(text);
        match message {
            NO_ROUTE => Self::NoRoute,
            _ if has(OUT_OF_SEQUENCE) => Self::OutOfSequence,
            _ if has(IMMUTABLE) => Self::Immutable,
            _ if has("No such image") => Self::NoSuchImage,
            _ if has("could not choose an IP address to advertise") => {
                Self::AmbiguousAdvertiseAddress
            }
            _ if has("in use") => Self::InUse,
            _ => Self::Other,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn causes_are_parsed_from_the_texts_of_dockerd() {
        use ErrorCause::*;
        for (message, cause) in [
            ("page not found", NoRoute),
            ("service page not found", Other),
            ("desc = update out of sequence", OutOfSequence),
            ("desc = only updates to Labels are allowed", Immutable),
            ("No such image: web:1", NoSuchImage),
            ("network n1 is in use by task t1", InUse),
        ] {
            assert_eq!(ErrorCause::parse(message), cause);
        }
    }
}
