//! Registers the feature, with `/routes`, `/certificates` and its checks of specs.

use std::time::Duration;

use http::StatusCode;
use serde_json::{Value, json};
use skep_api::Role::{Operator, Viewer};
use skep_api::{
    ApiError, Call, ChangeKind, Daemon, Feature, Response, Result, Route, ServiceChange, Setup,
    call, call_leader, lookup,
};
use skep_async_trait::async_trait;
use skep_objects::canary::CanaryMode;
use skep_objects::skep_v1::CertificateMessage;
use skep_objects::swarmkit::{ClusterSpec, SecretSpec, Service, ServiceSpec};
use skep_objects::{ACME_DNS_LABEL, CERTIFICATE_LABEL, HTTP_LABEL};
use skep_rpc::skep_v1::certificates_client::CertificatesClient;

use crate::commands::CertificateCommand as Command;
use crate::derived::domains_in_use;
use crate::leaf::check_certificate;
use crate::report::{ServiceNames, routes};
use crate::{canary, routing_commands};

/// An import stores each certificate by itself.
const LEADER_TIMEOUT: Duration = Duration::from_secs(120);

const ROUTES: &[Route] = &[
    Route::unaudited("GET routes", Viewer, |call, _| {
        Box::pin(async move { call::ok(&routes(&call.api.swarm.view()?)) })
    }),
    Route::unaudited("GET routes/traffic", Viewer, |call, _| {
        Box::pin(traffic(call))
    }),
    Route::unaudited("GET services/*/names", Viewer, |call, id| {
        Box::pin(names(call, id))
    }),
    Route::audited(
        "POST services/*/maintenance",
        Operator,
        |it| format!("began the maintenance of the service {}", it.name),
        |call, id| Box::pin(routing_commands::begin_maintenance(call, id)),
    ),
    Route::audited(
        "DELETE services/*/maintenance",
        Operator,
        |it| format!("ended the maintenance of the service {}", it.name),
        |call, id| Box::pin(routing_commands::set_maintenance(call, id, "")),
    ),
    Route::audited(
        "POST services/*/promote",
        Operator,
        |it| format!("promoted the canary of the service {}", it.name),
        |call, id| Box::pin(routing_commands::promote(call, id)),
    ),
    Route::unaudited("GET certificates", Viewer, |call, _| {
        Box::pin(execute(call, Command::List))
    }),
    Route::unaudited("GET certificates/ca", Viewer, |call, _| {
        Box::pin(execute(call, Command::Ca))
    }),
    Route::unaudited("GET certificates/*", Viewer, |call, name| {
        Box::pin(execute(call, Command::Inspect(name.to_owned())))
    }),
    Route::audited(
        "POST certificates/import",
        Operator,
        |_| "imported certificates".to_owned(),
        |call, _| Box::pin(import(call)),
    ),
    Route::audited(
        "POST certificates/*/renew",
        Operator,
        |it| format!("requested renewal of the certificate {}", it.name),
        |call, name| Box::pin(execute(call, Command::Renew(name.to_owned()))),
    ),
    Route::audited(
        "DELETE certificates/*",
        Operator,
        |it| format!("removed the certificate {}", it.name),
        |call, name| {
            let (name, is_forced) = (name.to_owned(), call.query.flag("force"));
            Box::pin(execute(call, Command::Remove { name, is_forced }))
        },
    ),
];

#[derive(Debug)]
pub struct ProxyFeature;

#[async_trait]
impl Feature for ProxyFeature {
    fn routes(&self) -> &'static [Route] {
        ROUTES
    }

    fn register(&self, setup: &mut Setup) {
        setup.add_leader(canary::Canaries(setup.program.clone()));
    }

    /// Refuses a new DNS provider whose secret is invalid. One that is missing may still be created.
    fn admit_swarm(
        &self,
        daemon: &Daemon,
        spec: &ClusterSpec,
        current: Option<&ClusterSpec>,
    ) -> Result<()> {
        let new = dns_of(spec).filter(|it| Some(*it) != current.and_then(dns_of));
        let error = new.and_then(|it| crate::ca::credentials_error(&daemon.swarm.view().ok()?, it));
        error.map_or(Ok(()), |it| Err(ApiError::invalid(it)))
    }

    /// Refuses a canary that cannot work and a protection that another manager would not apply, and warns of domains that other services keep.
    async fn admit_service(&self, call: &Call, change: &mut ServiceChange) -> Result<()> {
        let current = change.current.as_ref();
        let restored = current.filter(|_| change.kind == ChangeKind::Rollback);
        let spec = restored
            .and_then(|it| it.previous_spec.as_ref())
            .unwrap_or(&change.spec);
        if restored.is_none() && CanaryMode::of(spec).is_some() {
            let service = Service {
                spec: Some(spec.clone()),
                ..current.cloned().unwrap_or_default()
            };
            canary::check(&call.api.swarm.view()?, &service).map_err(ApiError::invalid)?;
        }
        if let Some((name, domains)) = domains_of(spec) {
            let view = call.api.swarm.view()?;
            change.warnings.extend(domains_in_use(&view, name, domains));
        }
        Ok(())
    }

    /// Refuses a certificate that the proxy could not serve.
    fn admit_secret(&self, spec: &SecretSpec) -> Result<()> {
        let annotations = spec.annotations.as_ref();
        if annotations.is_none_or(|it| !it.labels.contains_key(CERTIFICATE_LABEL)) {
            return Ok(());
        }
        let explain = |why| format!("the secret has the label {CERTIFICATE_LABEL}, but {why}");
        check_certificate(&spec.data).map_err(|why| ApiError::invalid(explain(why)))
    }
}

fn dns_of(spec: &ClusterSpec) -> Option<&String> {
    spec.annotations.as_ref()?.labels.get(ACME_DNS_LABEL)
}

/// The service's name, and the value of its label.
fn domains_of(spec: &ServiceSpec) -> Option<(&str, &str)> {
    let annotations = spec.annotations.as_ref()?;
    Some((&annotations.name, annotations.labels.get(HTTP_LABEL)?))
}

async fn import(mut call: Call) -> Result<Response> {
    let body: Value = call.json().await?;
    let invalid = || ApiError::invalid("Data must be PEM, or an acme.json");
    let data = body["Data"].as_str().ok_or_else(invalid)?;
    execute(call, Command::Import(data.to_owned())).await
}

async fn execute(call: Call, command: Command) -> Result<Response> {
    call.api.manager()?;
    let json = json!(command).to_string();
    let message = CertificateMessage { json };
    let asked = call_leader(call.api.leader()?, message, |leader, message| async {
        CertificatesClient::new(leader).execute(message).await
    });
    let answer = tokio::time::timeout(LEADER_TIMEOUT, asked)
        .await
        .map_err(|_| ApiError::unavailable("the leader does not answer"))?
        .map_err(|status| match status.code() {
            tonic::Code::InvalidArgument => ApiError::invalid(status.message()),
            tonic::Code::NotFound => ApiError::not_found(status.message()),
            _ => status.into(),
        })?;
    if matches!(command, Command::Remove { .. }) {
        return Ok(call::empty(StatusCode::NO_CONTENT));
    }
    let answer = serde_json::from_str::<Value>(&answer.get_ref().json);
    call::ok(&answer.map_err(|error| ApiError::internal(error.to_string()))?)
}

/// A service's domains, with their certificates.
async fn names(call: Call, id: &str) -> Result<Response> {
    let found = lookup::service(&call.api.manager()?, id).await?;
    call::ok(&ServiceNames::of(&call.api.swarm.view()?, &found.id))
}

/// The counters of this node's proxy. There are none where it does not run. Those of one `service` include its tasks.
async fn traffic(call: Call) -> Result<Response> {
    let socket = call.api.engine.config().exec_root.join(skep_proxy::SOCKET);
    let ask = move || skep_proxy::Control::connect(&socket)?.send(&skep_proxy::Command::Traffic);
    match skep_async::spawn_blocking(ask).await {
        Ok(Ok(skep_proxy::Reply::Traffic(mut backends))) => {
            match call.query.given("service") {
                Some(id) => {
                    backends.retain(|_, traffic| traffic.service_ids.iter().any(|own| own == id))
                }
                None => backends
                    .values_mut()
                    .for_each(|traffic| traffic.tasks.clear()),
            }
            call::ok(&backends)
        }
        // Only these errors prove that no proxy runs.
        Ok(Err(skep_proxy::ControlError::Connect(_, error)))
            if matches!(
                error.kind(),
                std::io::ErrorKind::NotFound | std::io::ErrorKind::ConnectionRefused
            ) =>
        {
            call::ok(&json!({}))
        }
        _ => Err(ApiError::unavailable("the reverse proxy does not answer")),
    }
}
