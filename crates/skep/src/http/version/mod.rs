//! The API version of a client: `/v1.43/...`, or the newest without a version. [`requests`] and
//! [`answers`] hold the differences between versions, [`ApiVersion`] those of query parameters.
//!
//! A client that sends no version may be of any age. It gets the newest answer, plus the fields that versions have removed.
//!
//! Since version 1.52 Docker omits redundant fields: a container's addresses outside its networks, and
//! `status`, `id` and `from` of events. Skep keeps them, because programs such as docker-py use the
//! newest version of the daemon and read these fields.

pub mod answers;
pub mod requests;
pub mod services;
#[cfg(test)]
mod tests;

use super::call::Call;
use super::error::{ApiError, Result};
use crate::settings::ApiVersion;

/// The versions whose fields an answer has: the client's, or all if it sent none.
#[derive(Debug, Clone, Copy)]
pub struct Fields {
    /// Decides about fields that a version has removed.
    pub oldest: ApiVersion,
    /// Decides about everything else.
    pub newest: ApiVersion,
}

impl Fields {
    pub fn of(call: &Call) -> Self {
        let path = call.request.uri().path();
        let has_version = strip(path, ApiVersion::OLDEST).is_ok_and(|(rest, _)| rest != path);
        if has_version {
            return call.version.into();
        }
        Self {
            oldest: ApiVersion::OLDEST,
            newest: call.version,
        }
    }
}

impl From<ApiVersion> for Fields {
    fn from(version: ApiVersion) -> Self {
        Self {
            oldest: version,
            newest: version,
        }
    }
}

/// Takes the version off a path: what is left, and the version asked for, which is `oldest` at least.
pub fn strip(path: &str, oldest: ApiVersion) -> Result<(&str, ApiVersion)> {
    let Some(rest) = path.strip_prefix("/v") else {
        return Ok((path, ApiVersion::NEWEST));
    };
    let (text, rest) = match rest.find('/') {
        Some(at) => rest.split_at(at),
        None => (rest, "/"),
    };
    let Some(version) = ApiVersion::parse(text) else {
        return Ok((path, ApiVersion::NEWEST));
    };
    if version > ApiVersion::NEWEST {
        return Err(ApiError::invalid(format!(
            "client version {version} is too new. Maximum supported API version is {}",
            ApiVersion::NEWEST
        )));
    }
    if version < oldest {
        return Err(ApiError::invalid(format!(
            "client version {version} is too old. Minimum supported API version is {oldest}, please upgrade your client to a newer version"
        )));
    }
    Ok((rest, version))
}
