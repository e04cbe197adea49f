//! `/routes` and `/certificates`, which only skep has.

use std::time::Duration;

use http::StatusCode;
use serde_json::{Value, json};
use skep_node::{Finding, SwarmNode};
use skep_objects::skep_v1::CertificateMessage;
use skep_objects::swarmkit::{SecretSpec, ServiceSpec};
use skep_objects::{CERTIFICATE_LABEL, HTTP_LABEL};
use skep_proxy_leader::CertificateCommand;
use skep_rpc::skep_v1::certificates_client::CertificatesClient;

use crate::http::call::{self, Call, Response};
use crate::http::error::{ApiError, Result};

/// An import stores each certificate by itself.
const LEADER_TIMEOUT: Duration = Duration::from_secs(120);

pub async fn route(mut call: Call, path: &[&str]) -> Result<Response> {
    let command = match (call.method().as_str(), path) {
        ("GET", ["routes"]) => {
            return call::ok(&skep_proxy_leader::routes(&call.api.swarm.view()?));
        }
        ("GET", ["routes", "traffic"]) => return traffic(&call).await,
        ("GET", ["certificates"]) => CertificateCommand::List,
        ("GET", ["certificates", "ca"]) => CertificateCommand::Ca,
        ("GET", ["certificates", name]) => CertificateCommand::Inspect((*name).to_owned()),
        ("POST", ["certificates", name, "renew"]) => CertificateCommand::Renew((*name).to_owned()),
        ("DELETE", ["certificates", name]) => CertificateCommand::Remove {
            name: (*name).to_owned(),
            is_forced: call.query.flag("force"),
        },
        ("POST", ["certificates", "import"]) => {
            let body: Value = call.json().await?;
            CertificateCommand::Import(
                body["Data"]
                    .as_str()
                    .ok_or_else(|| ApiError::invalid("Data must be PEM, or an acme.json"))?
                    .to_owned(),
            )
        }
        _ => return Err(ApiError::no_route()),
    };
    call.api.manager()?;
    let channel = skep_rpc::connect_local(&call.api.swarm.local_dialer()?);
    let mut leader =
        CertificatesClient::new(channel.map_err(|error| ApiError::unavailable(error.to_string()))?);
    let answer = tokio::time::timeout(
        LEADER_TIMEOUT,
        leader.execute(CertificateMessage {
            json: json!(command).to_string(),
        }),
    )
    .await;
    let answer = answer
        .map_err(|_| ApiError::unavailable("the leader does not answer"))?
        .map_err(|status| match status.code() {
            tonic::Code::InvalidArgument => ApiError::invalid(status.message()),
            tonic::Code::NotFound => ApiError::not_found(status.message()),
            _ => status.into(),
        })?;
    match command {
        CertificateCommand::Remove { .. } => Ok(call::empty(StatusCode::NO_CONTENT)),
        _ => call::ok(
            &serde_json::from_str::<Value>(&answer.get_ref().json)
                .map_err(|error| ApiError::internal(error.to_string()))?,
        ),
    }
}

/// The counters of this node's proxy. There are none where it does not run.
async fn traffic(call: &Call) -> Result<Response> {
    let socket = call.api.engine.config().exec_root.join(skep_proxy::SOCKET);
    let ask = move || skep_proxy::Control::connect(&socket)?.send(&skep_proxy::Command::Traffic);
    match tokio::task::spawn_blocking(ask).await {
        Ok(Ok(skep_proxy::Reply::Traffic(traffic))) => call::ok(&traffic),
        Ok(Err(skep_proxy::ControlError::Connect(..))) => call::ok(&json!({})),
        _ => Err(ApiError::unavailable("the reverse proxy does not answer")),
    }
}

/// Refuses a certificate that the proxy could not serve.
pub fn check_secret(spec: &SecretSpec) -> Result<()> {
    match spec
        .annotations
        .as_ref()
        .is_some_and(|it| it.labels.contains_key(CERTIFICATE_LABEL))
    {
        true => skep_proxy_leader::check_certificate(&spec.data).map_err(|why| {
            ApiError::invalid(format!(
                "the secret has the label {CERTIFICATE_LABEL}, but {why}"
            ))
        }),
        false => Ok(()),
    }
}

/// Refuses a protection that another manager would not apply.
pub fn check_service(call: &Call, spec: &ServiceSpec, current: Option<&ServiceSpec>) -> Result<()> {
    if !spec
        .annotations
        .as_ref()
        .is_some_and(|it| it.labels.contains_key(HTTP_LABEL))
    {
        return Ok(());
    }
    skep_proxy_leader::check_protections(&call.api.swarm.view()?, spec, current)
        .map_err(ApiError::invalid)
}

/// What the doctor must find without the leader, because an older one does not know it.
pub fn findings(node: &SwarmNode) -> Vec<Finding> {
    let texts = node
        .view()
        .map(|it| skep_proxy_leader::ignored_protections(&it));
    let advice = "its routes are unprotected while that manager is the leader";
    texts
        .into_iter()
        .flatten()
        .map(|text| Finding::problem("versions", "swarm", text, advice))
        .collect()
}

/// Warnings for the domains that stay with other services.
pub fn domains_in_use(call: &Call, spec: &ServiceSpec) -> Vec<String> {
    let warnings = || {
        let service = spec.annotations.as_ref()?;
        let label = service.labels.get(HTTP_LABEL)?;
        Some(skep_proxy_leader::domains_in_use(
            &call.api.swarm.view().ok()?,
            &service.name,
            label,
        ))
    };
    warnings().unwrap_or_default()
}
