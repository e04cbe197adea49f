//! Signs requests with a secret key, as AWS has it in version 4.

use std::fmt::Write as _;

use http::Method;
use reqwest::Url;
use ring::{digest, hmac};
use time::OffsetDateTime;
use time::macros::format_description;

use crate::error::{BackupError, Result};
use crate::place::Credentials;

/// It has no `Debug`.
pub(super) struct Keys {
    id: String,
    secret: String,
    session: Option<String>,
}

impl Keys {
    pub(super) fn of(credentials: &Credentials) -> Result<Self> {
        let get = |name: &str| {
            credentials.get(name).map(str::to_owned).ok_or_else(|| {
                BackupError::Credentials(format!("the bucket needs a key: {name} is not given"))
            })
        };
        Ok(Self {
            id: get("AWS_ACCESS_KEY_ID")?,
            secret: get("AWS_SECRET_ACCESS_KEY")?,
            session: credentials.get("AWS_SESSION_TOKEN").map(str::to_owned),
        })
    }

    /// The headers that a request needs.
    pub(super) fn sign(
        &self,
        method: &Method,
        url: &Url,
        content: &[u8],
        region: &str,
    ) -> Vec<(&'static str, String)> {
        self.sign_at(OffsetDateTime::now_utc(), method, url, content, region)
    }

    fn sign_at(
        &self,
        now: OffsetDateTime,
        method: &Method,
        url: &Url,
        content: &[u8],
        region: &str,
    ) -> Vec<(&'static str, String)> {
        let format = format_description!("[year][month][day]T[hour][minute][second]Z");
        let time = now.format(&format).unwrap_or_default();
        let day = time.get(..8).unwrap_or_default().to_owned();
        let content = hex::encode(digest::digest(&digest::SHA256, content));
        // In the order of their names.
        let mut headers = vec![
            ("host", host(url)),
            ("x-amz-content-sha256", content.clone()),
            ("x-amz-date", time.clone()),
        ];
        if let Some(session) = &self.session {
            headers.push(("x-amz-security-token", session.clone()));
        }
        let names: Vec<&str> = headers.iter().map(|(name, _)| *name).collect();
        let names = names.join(";");
        let lines = headers.iter().fold(String::new(), |mut lines, header| {
            let _ = writeln!(lines, "{}:{}", header.0, header.1);
            lines
        });
        let (path, query) = (url.path(), url.query().unwrap_or_default());
        let request = format!("{method}\n{path}\n{query}\n{lines}\n{names}\n{content}");
        let scope = format!("{day}/{region}/s3/aws4_request");
        let digest = hex::encode(digest::digest(&digest::SHA256, request.as_bytes()));
        let text = format!("AWS4-HMAC-SHA256\n{time}\n{scope}\n{digest}");
        let start = format!("AWS4{}", self.secret).into_bytes();
        let key = [&day, region, "s3", "aws4_request"]
            .iter()
            .fold(start, |key, part| mac(&key, part));
        let signature = hex::encode(mac(&key, &text));
        let id = &self.id;
        let authorization = format!(
            "AWS4-HMAC-SHA256 Credential={id}/{scope}, SignedHeaders={names}, Signature={signature}"
        );
        // The client sets it.
        headers.remove(0);
        headers.push(("authorization", authorization));
        headers
    }
}

fn mac(key: &[u8], text: &str) -> Vec<u8> {
    let key = hmac::Key::new(hmac::HMAC_SHA256, key);
    hmac::sign(&key, text.as_bytes()).as_ref().to_vec()
}

fn host(url: &Url) -> String {
    let host = url.host_str().unwrap_or_default();
    match url.port() {
        Some(port) => format!("{host}:{port}"),
        None => host.to_owned(),
    }
}

/// A query as it is signed: sorted, and with all that is no letter, digit or `-._~` encoded.
pub(super) fn query(pairs: &[(&str, &str)]) -> String {
    let mut pairs: Vec<String> = pairs
        .iter()
        .map(|(name, value)| format!("{}={}", encode(name), encode(value)))
        .collect();
    pairs.sort();
    pairs.join("&")
}

fn encode(text: &str) -> String {
    text.bytes().fold(String::new(), |mut out, byte| {
        match byte {
            b'A'..=b'Z' | b'a'..=b'z' | b'0'..=b'9' | b'-' | b'.' | b'_' | b'~' => {
                out.push(char::from(byte));
            }
            byte => {
                let _ = write!(out, "%{byte:02X}");
            }
        }
        out
    })
}

#[cfg(test)]
mod tests {
    use time::macros::datetime;

    use super::*;

    /// The example in the documentation of S3.
    #[test]
    fn a_signature_is_that_of_the_documentation() {
        let keys = Keys {
            id: "AKIAIOSFODNN7EXAMPLE".to_owned(),
            secret: "wJalrXUtnFEMI/K7MDENG/bPxRfiCYEXAMPLEKEY".to_owned(),
            session: None,
        };
        let url = format!(
            "https://examplebucket.s3.amazonaws.com/?{}",
            query(&[("prefix", "J"), ("max-keys", "2")])
        );
        let headers = keys.sign_at(
            datetime!(2013-05-24 0:00 UTC),
            &Method::GET,
            &Url::parse(&url).unwrap(),
            b"",
            "us-east-1",
        );
        let (_, authorization) = headers.last().unwrap();
        let expect = "34b48302e7b5fa45bde8084f4b7868a86f0a534bc59db6670ed5711ef69dc6f7";
        assert!(authorization.ends_with(expect), "{authorization}");
        assert_eq!(query(&[("b", "a/ü"), ("a", "+")]), "a=%2B&b=a%2F%C3%BC");
    }
}
