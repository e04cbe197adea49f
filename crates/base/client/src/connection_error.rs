//! Describes connection errors in the words of Go's network library, which users search for.

use std::error::Error;
use std::io::ErrorKind;

use rustls::{AlertDescription, CertificateError, InvalidMessage};

use crate::error::CliError;

#[derive(Debug)]
pub enum NoConnection {
    /// The connection was never attempted. Holds the message for the user.
    Refused(CliError),
    Lost(String),
}

impl From<CliError> for NoConnection {
    fn from(error: CliError) -> Self {
        Self::Refused(error)
    }
}

impl From<NoConnection> for CliError {
    fn from(error: NoConnection) -> Self {
        match error {
            NoConnection::Refused(error) => error,
            NoConnection::Lost(why) => Self::connection_lost(why),
        }
    }
}

/// The deepest cause that has a useful message.
pub(super) fn cause(error: &(dyn Error + 'static)) -> String {
    if let Some(tls) = error.downcast_ref::<rustls::Error>() {
        return of_tls(tls);
    }
    if let Some(io) = error.downcast_ref::<std::io::Error>() {
        // The wrapped error is not reported as a separate source.
        return match (io.get_ref(), io.kind()) {
            (_, ErrorKind::UnexpectedEof) => "EOF".to_owned(),
            (Some(inner), _) => cause(inner),
            (None, ErrorKind::ConnectionReset) => "read: connection reset by peer".to_owned(),
            (None, ErrorKind::BrokenPipe) => "write: broken pipe".to_owned(),
            (None, _) => io.to_string(),
        };
    }
    if let Some(http) = error.downcast_ref::<hyper::Error>()
        && http.is_incomplete_message()
    {
        return "EOF".to_owned();
    }
    error.source().map_or_else(|| error.to_string(), cause)
}

fn of_tls(error: &rustls::Error) -> String {
    let certificate = |why: &str| format!("tls: failed to verify certificate: x509: {why}");
    match error {
        rustls::Error::InvalidCertificate(why) => match why {
            CertificateError::UnknownIssuer => {
                certificate("certificate signed by unknown authority")
            }
            CertificateError::Expired
            | CertificateError::ExpiredContext { .. }
            | CertificateError::NotValidYet
            | CertificateError::NotValidYetContext { .. } => {
                certificate("certificate has expired or is not yet valid")
            }
            other => certificate(&other.to_string()),
        },
        rustls::Error::InvalidMessage(InvalidMessage::InvalidContentType) => {
            "tls: first record does not look like a TLS handshake".to_owned()
        }
        rustls::Error::AlertReceived(alert) => {
            let why = match alert {
                AlertDescription::BadCertificate => "bad certificate",
                AlertDescription::CertificateExpired => "expired certificate",
                AlertDescription::CertificateRequired => "certificate required",
                AlertDescription::HandshakeFailure => "handshake failure",
                AlertDescription::ProtocolVersion => "protocol version not supported",
                AlertDescription::UnknownCA => "unknown certificate authority",
                other => return format!("remote error: tls: {other:?}"),
            };
            format!("remote error: tls: {why}")
        }
        other => format!("tls: {other}"),
    }
}

#[cfg(test)]
mod tests {
    use std::io;

    use super::*;

    #[test]
    fn the_deepest_cause_is_reported_in_gos_words() {
        let tls = rustls::Error::InvalidCertificate(CertificateError::UnknownIssuer);
        let wrapped = io::Error::new(ErrorKind::InvalidData, tls);
        assert_eq!(
            cause(&wrapped),
            "tls: failed to verify certificate: x509: certificate signed by unknown authority"
        );
        let alert = rustls::Error::AlertReceived(AlertDescription::CertificateRequired);
        assert_eq!(cause(&alert), "remote error: tls: certificate required");
        assert_eq!(cause(&io::Error::from(ErrorKind::UnexpectedEof)), "EOF");
        assert_eq!(
            cause(&io::Error::new(ErrorKind::UnexpectedEof, "no close_notify")),
            "EOF"
        );
        assert_eq!(cause(&io::Error::other("command [ssh]")), "command [ssh]");
    }
}
