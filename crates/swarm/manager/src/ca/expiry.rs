//! When a certificate expires.

use std::time::{Duration, SystemTime};

use prost_types::Timestamp;
use skep_rpc::NodeCertificate;
use time::OffsetDateTime;

/// The end of the validity of a node's certificate, which is given as PEM.
pub fn certificate_expiry(pem: &[u8]) -> Option<SystemTime> {
    let certificate = NodeCertificate::from_pem(pem).ok()?;
    let seconds = u64::try_from(certificate.not_after().unix_timestamp()).ok()?;
    SystemTime::UNIX_EPOCH.checked_add(Duration::from_secs(seconds))
}

/// Converts a timestamp of the store.
pub fn date_time(stamp: &Timestamp) -> OffsetDateTime {
    OffsetDateTime::from_unix_timestamp(stamp.seconds).unwrap_or(OffsetDateTime::UNIX_EPOCH)
}
