//! The answer to `POST /build`: lines of JSON, as the build goes on.

use std::collections::BTreeMap;
use std::convert::Infallible;

use base64::prelude::{BASE64_URL_SAFE_NO_PAD, Engine as _};
use bytes::Bytes;
use futures::{Stream, StreamExt, stream};
use serde::Serialize;
use serde_json::{Value, json};
use skep_build::BuildRequest;
use skep_build::buildkit::{TraceMessage, TracedBuild, UPLOAD_REQUEST};
use skep_build::classic::{self, ClassicBuild, ClassicRequest, Credentials};
use skep_image::RegistryAuth;
use skep_objects::api::decode;

use super::{failed, options};
use crate::http::call::{self, Call, Response};
use crate::http::error::{ApiError, Result};

/// The id of lines that have BuildKit's messages, and of the one that has the image.
const TRACE: &str = "moby.buildkit.trace";
const IMAGE: &str = "moby.image.id";

/// `POST /build`.
pub async fn build(call: Call) -> Result<Response> {
    let request = options::request(&call.query)?;
    let build = call.api.build.clone();
    let is_quiet = call.query.flag("q");
    let credentials = credentials(call.header("x-registry-config"));
    match call.query.get("version") {
        "" | "1" => {}
        "2" => return buildkit(call, request, credentials, is_quiet).await,
        other => return Err(ApiError::invalid(format!("invalid version {other:?}"))),
    }
    let classic = ClassicRequest {
        request,
        cache_from: options::cache_from(&call.query)?,
        host_config: options::host_config(&call.query)?,
        removal: options::removal(&call.query),
        credentials,
        is_quiet,
        uploads: build.uploads().to_owned(),
    };
    let builder = build.builder().clone();
    let mut build = ClassicBuild::spawn(builder, classic, call.into_reader());
    // A refusal before the first line has a status of its own; a later one is the last line.
    match build.next().await.map_err(failed)? {
        Some(first) => Ok(answer(
            stream::iter([line(&first)]),
            remaining_output(build),
        )),
        None => Ok(answer(stream::empty(), stream::empty())),
    }
}

/// The same by BuildKit. The context is the body, unless `remote` names another or a session comes without a body.
async fn buildkit(
    call: Call,
    mut request: BuildRequest,
    credentials: Credentials,
    is_quiet: bool,
) -> Result<Response> {
    options::refuse_limits(&call.query)?;
    let build = call.api.build.clone();
    let id = match call.query.given("buildid") {
        Some(id) => id.to_owned(),
        None => skep_objects::ids::new_hex_id(),
    };
    let archive_of = id.strip_prefix(UPLOAD_REQUEST);
    if let Some(id) = archive_of.and_then(|id| id.strip_prefix(':')) {
        build.upload(id, call.into_reader()).await.map_err(failed)?;
        return Ok(answer(stream::empty(), stream::empty()));
    }
    let has_body = !matches!(call.header("content-length"), "" | "0")
        || !call.header("transfer-encoding").is_empty();
    let traced = match call.query.given("session") {
        Some(session) if has_body && call.query.get("remote").is_empty() => {
            request
                .attributes
                .insert("context".to_owned(), UPLOAD_REQUEST.to_owned());
            let traced = build.trace(&id, session, request).await;
            build
                .upload(&id, call.into_reader())
                .await
                .map_err(failed)?;
            traced
        }
        Some(session) => build.trace(&id, session, request).await,
        None => {
            let archive = call.into_reader();
            build
                .trace_sent(&id, archive, credentials, request)
                .await
                .map_err(failed)?
        }
    };
    Ok(answer(stream::empty(), trace(traced, is_quiet)))
}

fn answer(
    first: impl Stream<Item = Bytes> + Send + 'static,
    rest: impl Stream<Item = Bytes> + Send + 'static,
) -> Response {
    call::stream(
        "application/json",
        first.chain(rest).map(Ok::<_, Infallible>),
    )
}

fn line<T: Serialize>(value: &T) -> Bytes {
    let mut line = serde_json::to_vec(value).unwrap_or_default();
    line.extend_from_slice(b"\r\n");
    line.into()
}

fn failure(message: &str, code: Option<i32>) -> Bytes {
    let mut detail = json!({ "message": message });
    if let Some(code) = code {
        detail["code"] = code.into();
    }
    line(&json!({ "errorDetail": detail, "error": message }))
}

fn remaining_output(build: ClassicBuild) -> impl Stream<Item = Bytes> {
    stream::unfold(Some(build), |build| async move {
        let mut build = build?;
        match build.next().await {
            Ok(Some(told)) => Some((line(&told), Some(build))),
            Ok(None) => None,
            Err(error) => {
                let (message, code) = classic::failure(&error);
                Some((failure(&message, code), None))
            }
        }
    })
}

fn trace(build: TracedBuild, is_quiet: bool) -> impl Stream<Item = Bytes> {
    stream::unfold(build, move |mut build| async move {
        let told = loop {
            match build.next().await? {
                TraceMessage::Status(_) if is_quiet => {}
                TraceMessage::Status(message) => {
                    let message = base64::prelude::BASE64_STANDARD.encode(message);
                    break line(&json!({ "id": TRACE, "aux": message }));
                }
                TraceMessage::Done(id) if is_quiet => break line(&json!({ "stream": id + "\n" })),
                TraceMessage::Done(id) => break line(&json!({ "id": IMAGE, "aux": { "ID": id } })),
                TraceMessage::Failed(message) => break failure(&message, None),
            }
        };
        Some((told, build))
    })
}

/// The header `X-Registry-Config`: credentials by registry. What cannot be read counts as none, as in Docker.
fn credentials(header: &str) -> Credentials {
    let plain = header
        .trim_end_matches('=')
        .replace('+', "-")
        .replace('/', "_");
    let json = BASE64_URL_SAFE_NO_PAD.decode(plain).unwrap_or_default();
    let all: BTreeMap<String, Value> = serde_json::from_slice(&json).unwrap_or_default();
    let read = |(name, value): (String, Value)| {
        let auth: RegistryAuth = decode::from_json(value.to_string().as_bytes()).ok()?;
        Some((name, auth))
    };
    Credentials(all.into_iter().filter_map(read).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn credentials_are_read_from_the_header() {
        let json = br#"{"https://r.example":{"username":"u","Password":"p"}}"#;
        let read = credentials(&BASE64_URL_SAFE_NO_PAD.encode(json));
        let auth = &read.0["https://r.example"];
        assert_eq!((auth.username.as_str(), auth.password.as_str()), ("u", "p"));
        assert!(credentials("%").0.is_empty());
    }
}
