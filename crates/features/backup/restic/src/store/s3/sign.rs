//! Signs requests with AWS Signature Version 4, in the query string.

use std::time::Duration;

use http::Method;
use reqwest::Url;
use rusty_s3::{Bucket, S3Action};

use crate::destination::Credentials;
use crate::error::{BackupError, Result};

/// Each attempt is signed again, so this only has to cover clock skew. It is S3's own limit for that.
const SIGNATURE_LIFETIME: Duration = Duration::from_secs(15 * 60);

type Pairs<'a> = &'a [(&'a str, &'a str)];

/// It has no `Debug`.
pub(super) struct Keys(rusty_s3::Credentials);

impl Keys {
    pub(super) fn of(credentials: &Credentials) -> Result<Self> {
        let get = |name: &str| {
            credentials.get(name).ok_or_else(|| {
                BackupError::Credentials(format!("the bucket needs a key: {name} is not given"))
            })
        };
        let (id, secret) = (get("AWS_ACCESS_KEY_ID")?, get("AWS_SECRET_ACCESS_KEY")?);
        Ok(Self(match credentials.get("AWS_SESSION_TOKEN") {
            Some(token) => rusty_s3::Credentials::new_with_token(id, secret, token),
            None => rusty_s3::Credentials::new(id, secret),
        }))
    }

    /// The signed URL of a PUT, DELETE or GET request, which has to be sent with `headers`. The URL grants access and
    /// contains the session token: keep it out of errors and logs.
    pub(super) fn sign(
        &self,
        bucket: &Bucket,
        method: &Method,
        path: &str,
        query: Pairs<'_>,
        headers: Pairs<'_>,
    ) -> Url {
        let keys = Some(&self.0);
        match *method {
            Method::PUT => sign(bucket.put_object(keys, path), query, headers),
            Method::DELETE => sign(bucket.delete_object(keys, path), query, headers),
            _ => sign(bucket.get_object(keys, path), query, headers),
        }
    }
}

fn sign<'a>(mut action: impl S3Action<'a>, query: Pairs<'a>, headers: Pairs<'a>) -> Url {
    for (name, value) in query {
        action.query_mut().insert(*name, *value);
    }
    for (name, value) in headers {
        action.headers_mut().insert(*name, *value);
    }
    action.sign(SIGNATURE_LIFETIME)
}
