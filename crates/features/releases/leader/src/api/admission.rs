//! Converts the body of a release. Each spec passes the admission of a single service.

use futures::{StreamExt as _, TryStreamExt as _};
use skep_api::upload::Upload;
use skep_api::{ApiError, Call, ChangeKind, Result, ServiceChange, ask};
use skep_objects::api::{decode::from_value, service::ServiceSpec};
use skep_objects::automation::DEPLOYER_HEADER;
use skep_objects::convert::{network, secret};
use skep_objects::release::{Dependencies, ReleaseRequest, ServiceRequest};
use skep_objects::service_image::IMAGE_CHANGES;
use skep_objects::swarmkit::{ListServicesRequest, Service, list_services_request::Filters};
use skep_store::StoreObject as _;
use skep_store::records::Protobuf;

use crate::messages::{Deployment, NewObjects};

/// Each may wait for a registry.
const CONCURRENT_SERVICES: usize = 8;
/// Content of these sizes is valid, and is left out of a check so that it fits into one message.
const OMITTED_SECRET_BYTES: std::ops::Range<usize> = 16 << 10..500 << 10;
const OMITTED_CONFIG_BYTES: std::ops::Range<usize> = 1..1000 << 10;

/// Also returns the warnings for the client.
pub async fn services(
    call: &Call,
    kind: ChangeKind,
    request: ReleaseRequest,
) -> Result<(Deployment, Vec<String>)> {
    let names = request
        .services
        .iter()
        .filter_map(|it| Some(it.spec["Name"].as_str()?.to_owned()));
    let filters = Some(Filters {
        names: names.collect(),
        ..Filters::default()
    });
    let stored = ask!(
        call.api.manager()?,
        list_services,
        ListServicesRequest { filters }
    )?
    .services;
    let admissions = Vec::from_iter(
        request
            .services
            .into_iter()
            .map(|it| admit(call, kind, it, &stored)),
    );
    let admitted: Vec<_> = futures::stream::iter(admissions)
        .buffered(CONCURRENT_SERVICES)
        .try_collect()
        .await?;
    let (mut services, mut warnings) = (Vec::new(), Vec::new());
    for (change, depends_on) in admitted {
        services.push((Protobuf(change.spec), depends_on));
        // The log of the release has these, when they happen.
        warnings.extend(
            change
                .warnings
                .into_iter()
                .filter(|it| !it.starts_with(IMAGE_CHANGES)),
        );
    }
    Ok((
        Deployment {
            options: request.options,
            services,
            stack: request.stack.map(Box::new),
        },
        warnings,
    ))
}

async fn admit(
    call: &Call,
    kind: ChangeKind,
    service: ServiceRequest,
    stored: &[Service],
) -> Result<(ServiceChange, Option<Dependencies>)> {
    let spec: ServiceSpec = decode(service.spec)?;
    let name = spec.name.clone();
    let mut request = http::Request::builder();
    for (header, value) in service.headers {
        request = request.header(header, value.as_bytes());
    }
    if let Some(name) = call.headers().get(DEPLOYER_HEADER) {
        request = request.header(DEPLOYER_HEADER, name);
    }
    let request = request.body(Upload::read_before(Default::default()));
    let own = Call {
        api: call.api.clone(),
        version: call.version,
        query: Default::default(),
        request: request.map_err(|it| ApiError::invalid(format!("service {name}: {it}")))?,
    };
    let current = stored.iter().find(|it| it.name() == name).cloned();
    let change = call.api.program.admit(own, kind, spec, current).await;
    // Clients take 403 and 501 for a manager without releases.
    let change = change.map_err(|it| match it.status {
        http::StatusCode::SERVICE_UNAVAILABLE => it,
        _ => ApiError::invalid(format!("service {name}: {it}")),
    })?;
    if let Some(refusal) = change.refusal() {
        return Err(refusal);
    }
    Ok((change, service.depends_on))
}

pub fn new_objects(request: &mut ReleaseRequest) -> Result<NewObjects> {
    let mut objects = NewObjects::default();
    for body in request.networks.drain(..) {
        objects
            .networks
            .push(Protobuf(network::to_spec(decode(body)?)));
    }
    for body in request.secrets.drain(..) {
        let mut spec = secret::to_secret_spec(decode(body)?);
        if OMITTED_SECRET_BYTES.contains(&spec.data.len()) {
            spec.data = b"omitted".into();
        }
        objects.secrets.push(Protobuf(spec));
    }
    for body in request.configs.drain(..) {
        let mut spec = secret::to_config_spec(decode(body)?);
        if OMITTED_CONFIG_BYTES.contains(&spec.data.len()) {
            spec.data = b"omitted".into();
        }
        objects.configs.push(Protobuf(spec));
    }
    Ok(objects)
}

fn decode<T: serde::de::DeserializeOwned>(body: serde_json::Value) -> Result<T> {
    from_value(body).map_err(|it| ApiError::invalid(it.to_string()))
}
