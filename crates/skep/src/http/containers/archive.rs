//! `/containers/{id}/archive`: files of a container as a tar archive, for `docker cp`.

use base64::Engine as _;
use http::{HeaderValue, StatusCode};
use skep_engine::ArchivePutOptions;
use skep_objects::api::container::PathStat;

use crate::http::call::{self, Call, Response};
use crate::http::error::{ApiError, Result};

/// `X-Docker-Container-Path-Stat`: JSON in base64.
fn stat_header(stat: &PathStat) -> Result<HeaderValue> {
    let json = serde_json::to_vec(stat).map_err(|err| ApiError::internal(err.to_string()))?;
    let text = base64::engine::general_purpose::STANDARD.encode(json);
    HeaderValue::from_bytes(text.as_bytes()).map_err(|err| ApiError::internal(err.to_string()))
}

fn path_of(call: &Call) -> Result<String> {
    match call.query.given("path") {
        Some(path) => Ok(path.to_owned()),
        None => Err(ApiError::invalid("Bad parameter: path cannot be empty")),
    }
}

pub(super) async fn stat(call: Call, id: &str) -> Result<Response> {
    let stat = call.api.engine.archive_stat(id, &path_of(&call)?).await?;
    let mut response = call::empty(StatusCode::OK);
    response
        .headers_mut()
        .insert("x-docker-container-path-stat", stat_header(&stat)?);
    Ok(response)
}

/// `/containers/{id}/files`: a folder's content, which Docker's API does not tell.
pub(super) async fn list(call: Call, id: &str) -> Result<Response> {
    call::ok(&call.api.engine.files(id, &path_of(&call)?).await?)
}

pub(super) async fn get(call: Call, id: &str) -> Result<Response> {
    let path = path_of(&call)?;
    let (stat, tar) = call.api.engine.archive_get(id, &path).await?;
    let mut response = call::reader("application/x-tar", tar);
    response
        .headers_mut()
        .insert("x-docker-container-path-stat", stat_header(&stat)?);
    Ok(response)
}

pub(super) async fn put(call: Call, id: &str) -> Result<Response> {
    let path = path_of(&call)?;
    let options = ArchivePutOptions {
        no_overwrite_dir_non_dir: call.query.flag("noOverwriteDirNonDir"),
        copy_uid_gid: call.query.flag("copyUIDGID"),
    };
    let engine = call.api.engine.clone();
    engine
        .archive_put(id, &path, options, call.into_reader())
        .await?;
    Ok(call::empty(StatusCode::OK))
}
