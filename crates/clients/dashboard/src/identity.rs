//! The identity of an authenticated user, and the credentials in request headers.

use http::{HeaderMap, header};
use skep_objects::api::role::Role;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Identity {
    /// The user name. Empty for the user of a one-time link.
    pub name: String,
    pub role: Role,
    /// The stack of a deployer.
    pub stack: Option<String>,
}

/// The API key of a request.
pub(crate) fn bearer(headers: &HeaderMap) -> Option<&str> {
    let value = headers.get(header::AUTHORIZATION)?.to_str().ok()?;
    let (scheme, key) = value.split_once(' ')?;
    scheme.eq_ignore_ascii_case("bearer").then_some(key.trim())
}

pub(crate) fn cookie<'a>(headers: &'a HeaderMap, name: &str) -> Option<&'a str> {
    let lines = headers.get_all(header::COOKIE).into_iter();
    let pairs = lines
        .filter_map(|line| line.to_str().ok())
        .flat_map(|line| line.split(';'));
    pairs
        .filter_map(|pair| pair.trim().split_once('='))
        .find_map(|(known, value)| (known == name).then_some(value))
}
