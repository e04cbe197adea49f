//! `/containers/*` and `/commit`.

mod archive;

use futures::{FutureExt, StreamExt};
use http::{Method, StatusCode};
use skep_engine::{
    AttachOptions, CommitOptions, CreateContainer, ListOptions, RemoveOptions, WaitCondition,
};
use skep_objects::api::container::{
    self as api, CommitResponse, CreateResponse, HostAndNetworkConfig,
};
use skep_objects::api::decode;
use skep_objects::labels::Kind;

use super::call::{self, Call, Response};
use super::error::{ApiError, Result};
use super::version::{answers, requests};
use super::{attach, logs, terminal_size, websocket};
use crate::http::label_check;

/// What clients send as the body of a start that has none: `{}`, `null` and a line's end.
const EMPTY_JSON_LEN: usize = 7;

pub async fn route(call: Call, path: &[&str]) -> Result<Response> {
    let method = call.method();
    if let Some((link, rest)) = link(method.as_str(), path) {
        if method == Method::DELETE && call.query.flag("link") {
            return remove(call, &link).await;
        }
        let id = call.api.engine.container_of_link(&link)?;
        let path = [&["containers", id.as_str()][..], rest].concat();
        return Box::pin(route(call, &path)).await;
    }
    match (method.as_str(), path) {
        ("GET", ["containers", "json"]) => list(call).await,
        ("POST", ["containers", "create"]) => create(call).await,
        ("POST", ["containers", "prune"]) => prune(call).await,
        ("POST", ["commit"]) => commit(call).await,
        ("GET", ["containers", id, what]) => get(call, id, what).await,
        ("POST", ["containers", id, what]) => post(call, id, what).await,
        ("DELETE", ["containers", id]) => remove(call, id).await,
        ("HEAD", ["containers", id, "archive"]) => archive::stat(call, id).await,
        ("PUT", ["containers", id, "archive"]) => archive::put(call, id).await,
        ("GET", ["containers", id, "attach", "ws"]) => websocket::attach(call, id).await,
        (_, ["containers", _, "checkpoints", ..]) => Err(ApiError::not_implemented(
            "checkpoints are not supported by skep",
        )),
        _ => Err(ApiError::no_route()),
    }
}

/// The name of a link, `web/db`, and what a path has after it.
fn link<'a>(method: &str, path: &'a [&'a str]) -> Option<(String, &'a [&'a str])> {
    match (method, path) {
        (_, ["containers", _, "attach", "ws"] | ["containers", _, "checkpoints", ..]) => None,
        ("DELETE", ["containers", parent, alias]) => Some((format!("{parent}/{alias}"), &[])),
        (_, ["containers", parent, alias, rest @ ..]) if !rest.is_empty() => {
            Some((format!("{parent}/{alias}"), rest))
        }
        _ => None,
    }
}

async fn get(call: Call, id: &str, what: &str) -> Result<Response> {
    let engine = call.api.engine.clone();
    match what {
        "json" => {
            let mut container = engine.inspect(id, call.query.flag("size")).await?;
            answers::container(call.version, &mut container);
            call::ok(&container)
        }
        "top" => call::ok(&engine.top(id, call.query.get("ps_args")).await?),
        "logs" => logs::of_container(call, id).await,
        "changes" => call::ok(&engine.changes(id).await?),
        "export" => Ok(call::reader("application/x-tar", engine.export(id).await?)),
        "stats" => stats(call, id).await,
        "archive" => archive::get(call, id).await,
        "files" => archive::list(call, id).await,
        "checkpoints" => Err(ApiError::not_implemented(
            "checkpoints are not supported by skep",
        )),
        _ => Err(ApiError::no_route()),
    }
}

async fn post(mut call: Call, id: &str, what: &str) -> Result<Response> {
    let engine = call.api.engine.clone();
    match what {
        "start" => {
            if call.bytes().await?.len() > EMPTY_JSON_LEN {
                return Err(ApiError::invalid(
                    "starting container with non-empty request body was deprecated since API v1.22 and removed in v1.24",
                ));
            }
            engine.start(id).await?;
        }
        "stop" => {
            let timeout = call.query.strict("t")?;
            let signal = call.version.knows(42, call.query.given("signal"));
            engine.stop(id, signal, timeout).await?;
        }
        "restart" => {
            let timeout = call.query.strict("t")?;
            let signal = call.version.knows(42, call.query.given("signal"));
            engine.restart(id, signal, timeout).await?;
        }
        "kill" => {
            let signal = call.query.given("signal").unwrap_or("SIGKILL");
            engine.kill(id, signal).await?;
        }
        "pause" => engine.pause(id).await?,
        "unpause" => engine.unpause(id).await?,
        "rename" => engine.rename(id, call.query.get("name")).await?,
        "resize" => {
            let (height, width) = terminal_size::of(&call.query)?;
            engine.resize(id, height, width).await?;
            return Ok(call::empty(StatusCode::OK));
        }
        "update" => {
            let mut update: api::UpdateConfig = call.json().await?;
            requests::update(call.version, &mut update);
            return call::ok(&engine.update(id, &update).await?);
        }
        "wait" => return wait(call, id).await,
        "attach" => return attach_streams(call, id).await,
        "forward" => return super::port_forward::to_container(call, id).await,
        "exec" => return super::exec::create(call, id).await,
        "checkpoints" => {
            return Err(ApiError::not_implemented(
                "checkpoints are not supported by skep",
            ));
        }
        _ => return Err(ApiError::no_route()),
    }
    Ok(call::empty(StatusCode::NO_CONTENT))
}

async fn list(call: Call) -> Result<Response> {
    let options = ListOptions {
        all: call.query.flag("all"),
        limit: call
            .query
            .strict::<i64>("limit")?
            .unwrap_or(0)
            .try_into()
            .unwrap_or(0),
        size: call.query.flag("size"),
        filters: call.query.filters()?,
    };
    let mut rows = call.api.engine.list(&options).await?;
    rows.iter_mut()
        .for_each(|row| answers::row(call.version, row));
    call::list(rows)
}

async fn create(mut call: Call) -> Result<Response> {
    let body = call.bytes().await?;
    call.check_content_type(&body)?;
    let platform = call.version.knows(41, call.query.given("platform"));
    // The configuration's fields and two more share one object.
    let config: api::Config = decode::from_json(&body)?;
    label_check::new(Kind::Container, &config)?;
    let rest: HostAndNetworkConfig = decode::from_json(&body)?;
    if config == api::Config::default() {
        return Err(ApiError::invalid(
            "config cannot be empty in order to create a container",
        ));
    }
    let mut request = CreateContainer {
        name: call.query.get("name").trim_start_matches('/').to_owned(),
        config,
        host_config: rest.host_config.unwrap_or_default(),
        networking_config: rest.networking_config.unwrap_or_default(),
        platform: platform.unwrap_or_default().to_owned(),
        has_writable_submounts: requests::has_writable_submounts(call.version),
        managed: None,
    };
    let mut warnings = requests::create(
        call.version,
        &mut request.config,
        &mut request.host_config,
        &mut request.networking_config,
    )?;
    let created = call.api.engine.create_container(request).await?;
    warnings.splice(..0, created.warnings);
    let answer = CreateResponse {
        id: created.id,
        warnings,
    };
    call::json(StatusCode::CREATED, &answer)
}

async fn remove(call: Call, id: &str) -> Result<Response> {
    let options = RemoveOptions {
        force: call.query.flag("force"),
        volumes: call.query.flag("v"),
        link: call.query.flag("link"),
    };
    call.api.engine.remove(id, options).await?;
    Ok(call::empty(StatusCode::NO_CONTENT))
}

async fn prune(call: Call) -> Result<Response> {
    let filters = call.query.filters()?;
    call::ok(&call.api.engine.prune(&filters).await?)
}

/// The head goes out at once: `docker run` starts the container only after it.
async fn wait(call: Call, id: &str) -> Result<Response> {
    let condition = call.version.knows(30, call.query.given("condition"));
    let condition = match condition.unwrap_or_default() {
        "" | "not-running" => WaitCondition::NotRunning,
        "next-exit" => WaitCondition::NextExit,
        "removed" => WaitCondition::Removed,
        other => return Err(ApiError::invalid(format!("invalid condition: {other:?}"))),
    };
    let exit = call.api.engine.wait(id, condition)?;
    Ok(call::json_lines(exit.into_stream()))
}

async fn stats(call: Call, id: &str) -> Result<Response> {
    let stream = call.query.flag_or("stream", true);
    let one_shot = call.version.knows(41, Some(call.query.flag("one-shot")));
    let one_shot = one_shot.unwrap_or_default();
    if stream && one_shot {
        return Err(ApiError::invalid(
            "cannot have stream=true and one-shot=true",
        ));
    }
    let stats = call.api.engine.stats(id, stream, one_shot).await?;
    let version = call.version;
    Ok(call::json_lines(stats.map(move |mut stats| {
        answers::stats(version, &mut stats);
        stats
    })))
}

/// Which streams the query of an attach asks for.
pub fn attach_options(call: &Call) -> AttachOptions {
    let query = &call.query;
    AttachOptions {
        logs: query.flag("logs"),
        stream: query.flag("stream"),
        stdin: query.flag("stdin"),
        stdout: query.flag("stdout"),
        stderr: query.flag("stderr"),
        detach_keys: query.get("detachKeys").to_owned(),
        is_lossless: false,
    }
}

async fn attach_streams(mut call: Call, id: &str) -> Result<Response> {
    call.bytes().await?;
    let attached = call.api.engine.attach(id, &attach_options(&call)).await?;
    Ok(attach::respond(call, attached))
}

async fn commit(mut call: Call) -> Result<Response> {
    let config: Option<api::Config> = match call.method() {
        Method::POST => {
            let body = call.bytes().await?;
            let empty = body.iter().all(u8::is_ascii_whitespace);
            if empty {
                None
            } else {
                call.check_content_type(&body)?;
                decode::from_json(&body)?
            }
        }
        _ => None,
    };
    let query = &call.query;
    let options = CommitOptions {
        repo: query.get("repo").to_owned(),
        tag: query.get("tag").to_owned(),
        comment: query.get("comment").to_owned(),
        author: query.get("author").to_owned(),
        pause: query.flag_or("pause", true),
        changes: query.all("changes").map(str::to_owned).collect(),
        config,
    };
    let id = call
        .api
        .engine
        .commit(query.get("container"), options)
        .await?;
    call.api.images().tell_others().await;
    call::json(StatusCode::CREATED, &CommitResponse { id })
}
