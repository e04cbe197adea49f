//! `/system/upgrade`: the steps by which `swarm upgrade` replaces this node's program.

use http::{Method, StatusCode};
use skep_dashboard::upgrade_event;
use skep_objects::ErrorKind;
use skep_upgrade::{Status, UpgradeError};
use tokio_util::io::ReaderStream;

use super::call::{self, Call, Response};
use super::error::{ApiError, Result};
use super::{Api, audit, server};

const CHUNK_BYTES: usize = 256 << 10;

pub async fn route(call: Call, path: &[&str]) -> Result<Response> {
    let (api, digest) = (call.api.clone(), call.query.get("digest").to_owned());
    let (upgrader, refusal) = (&api.upgrader, refusal(&api));
    if let Some(what) = upgrade_event(&call.method(), &path.join("/"), |it| {
        call.query.get(it).to_owned()
    }) {
        let place = match path.last() {
            // They name their nodes themselves.
            Some(&("failure" | "step" | "send")) => String::new(),
            _ => format!(
                " on the node {}",
                rustix::system::uname().nodename().to_string_lossy()
            ),
        };
        audit::describe(&call.request, what + &place);
    }
    match (call.method().as_str(), path) {
        ("GET", ["system", "upgrade"]) => {
            let refusal = refusal.unwrap_or_default().to_owned();
            return call::ok(&Status {
                refusal,
                ..upgrader.status().await?
            });
        }
        ("DELETE", ["system", "upgrade"]) => upgrader.discard().await?,
        ("DELETE", ["system", "upgrade", "result"]) => upgrader.forget_result().await?,
        // They are only for the audit log.
        ("POST", ["system", "upgrade", "failure"]) => {}
        ("POST", ["system", "upgrade", "step"]) => {}
        _ if refusal.is_some() => {
            return Err(ApiError::new(
                ErrorKind::NotAllowed,
                refusal.unwrap_or_default(),
            ));
        }
        ("PUT", ["system", "upgrade", "file"]) => {
            upgrader.receive(&digest, call.into_reader()).await?
        }
        ("POST", ["system", "upgrade", "send"]) => {
            let file = tokio::fs::File::open(upgrader.path_of(&digest)?)
                .await
                .map_err(UpgradeError::from)?;
            let body = skep_client::streamed(ReaderStream::with_capacity(file, CHUNK_BYTES));
            let node = server::client(&api).of_node(&skep_client::escape(call.query.get("node")));
            node.send(
                Method::PUT,
                &format!("/system/upgrade/file?digest={digest}"),
                &[],
                body,
            )
            .await?;
        }
        ("POST", ["system", "upgrade", "stage"]) => {
            return call::ok(&upgrader.stage(&digest).await?);
        }
        ("POST", ["system", "upgrade", "install"]) => {
            let timeout = call
                .query
                .strict("timeout")?
                .ok_or_else(|| ApiError::invalid("timeout is required"))?;
            upgrader.install(&digest, timeout).await?;
        }
        ("POST", ["system", "upgrade", "confirm"]) => upgrader.confirm().await?,

        _ => return Err(ApiError::no_route()),
    }
    Ok(call::empty(StatusCode::NO_CONTENT))
}

fn refusal(api: &Api) -> Option<&'static str> {
    let config = api.facts.config();
    let reasons = [
        (
            !config.allows_remote_upgrade,
            "it forbids upgrades through the API (remote-upgrade is false)",
        ),
        (
            config.stop_containers,
            "its containers stop with its daemon (live-restore is false)",
        ),
        (
            std::process::id() == 1,
            "its daemon is the first process of a container: replace that container",
        ),
    ];
    reasons
        .into_iter()
        .find_map(|(applies, reason)| applies.then_some(reason))
}
