//! The gRPC service Certificates: `skep certificate`, as the leader executes it.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use skep_manager::support::LeaderPart;
use skep_objects::labels::routes::ascii_domain;
use skep_objects::skep_v1::CertificateMessage;
use skep_rpc::skep_v1::certificates_server::Certificates;
use skep_store::Store;
use tonic::{Request, Response, Status};

use crate::attempts::{self, Attempt};
use crate::inventory::{Class, Inventory, Known};
use crate::listing::{self, CertificateInfo};
use crate::private_ca::PrivateCa;
use crate::server::FrontStates;
use crate::stored::{self, StoredCertificate};
use crate::{import, routing};

/// A certificate is named by its id or by a domain. No `Debug`, because an import has keys.
#[allow(missing_debug_implementations)]
#[derive(Serialize, Deserialize)]
pub enum CertificateCommand {
    List,
    Inspect(String),
    Renew(String),
    Remove { name: String, is_forced: bool },
    Import(String),
    Ca,
}

pub(crate) struct CertificateServer(pub LeaderPart<FrontStates>);

#[skep_async_trait::async_trait]
impl Certificates for CertificateServer {
    async fn execute(
        &self,
        request: Request<CertificateMessage>,
    ) -> Result<Response<CertificateMessage>, Status> {
        let command = serde_json::from_str(&request.get_ref().json)
            .map_err(|_| Status::unimplemented("the leader does not know this command"))?;
        let json = execute(&self.0.get()?.store, command).await?.to_string();
        Ok(Response::new(CertificateMessage { json }))
    }
}

async fn execute(store: &Store, command: CertificateCommand) -> Result<Value, Status> {
    let view = store.view();
    let (inventory, routes) = (Inventory::of(&view), routing::read(&view));
    let rows = listing::list(&view, &inventory, &routes);
    let stored = |row: &CertificateInfo| match inventory
        .all
        .iter()
        .find(|it| listing::id(&it.name) == row.id)
    {
        Some(known) if known.class == Class::Secret => Err(Status::invalid_argument(format!(
            "certificate {} is the secret {}: replace or remove that",
            row.id, row.secret
        ))),
        known => Ok(known),
    };
    match command {
        CertificateCommand::List => Ok(json!(rows)),
        CertificateCommand::Inspect(name) => Ok(json!(find(&rows, &inventory, &name)?)),
        CertificateCommand::Import(text) => import::import(store, &text).await,
        CertificateCommand::Ca => Ok(
            json!({"Certificate": PrivateCa::load(store).await.map_err(Status::unavailable)?.certificate}),
        ),
        CertificateCommand::Renew(name) => {
            let row = find(&rows, &inventory, &name)?;
            let known = stored(row)?;
            let requests = routes.requests(&view, &inventory);
            let mut own = requests.iter().filter(|(it, _)| {
                it.names
                    .iter()
                    .filter_map(|it| inventory.best(it))
                    .any(|it| listing::id(&it.name) == row.id)
            });
            let has_ca = own.any(|(_, ca)| {
                ca.directory
                    .as_ref()
                    .is_some_and(|it| !stored::is_staging(it))
            });
            if row.in_use && !has_ca && known.is_some_and(|it| it.class == Class::Public) {
                return Err(Status::invalid_argument(format!(
                    "certificate {name} would be replaced by one that browsers do not trust: remove it to do that"
                )));
            }
            renew(store, row, known).await.map(|()| json!(row))
        }
        CertificateCommand::Remove { name, is_forced } => {
            let row = find(&rows, &inventory, &name)?;
            let known = stored(row)?.ok_or_else(|| {
                Status::invalid_argument(format!(
                    "certificate {name} is not issued yet: remove its route"
                ))
            })?;
            if row.in_use && !is_forced {
                return Err(Status::invalid_argument(format!(
                    "certificate {name} is in use: renew it, or use --force and accept an invalid one until the next is issued"
                )));
            }
            stored::remove::<StoredCertificate>(store, std::slice::from_ref(&known.name))
                .await
                .map_err(Status::unavailable)?;
            attempts::forget(store, |it| !it.cause.is_empty() || !is_about(it, row))
                .await
                .map_err(Status::unavailable)?;
            Ok(json!(row))
        }
    }
}

fn find<'a>(
    rows: &'a [CertificateInfo],
    inventory: &Inventory,
    name: &str,
) -> Result<&'a CertificateInfo, Status> {
    let domain = ascii_domain(name).unwrap_or_default();
    let with_id = |id: &str| rows.iter().find(|it| it.id == id);
    let found = with_id(name)
        .or_else(|| with_id(&listing::id(&inventory.best(&domain)?.name)))
        .or_else(|| rows.iter().find(|it| it.domains.contains(&domain)));
    found.ok_or_else(|| Status::not_found(format!("certificate {name} not found")))
}

fn is_about(attempt: &Attempt, row: &CertificateInfo) -> bool {
    attempt.names.iter().any(|it| row.domains.contains(it))
}

/// The certificate is served until its successor is there.
async fn renew(store: &Store, row: &CertificateInfo, known: Option<&Known>) -> Result<(), Status> {
    if !row.in_use {
        return Err(Status::invalid_argument(format!(
            "certificate {} is not in use",
            row.id
        )));
    }
    let is_limited = |it: &Attempt| {
        is_about(it, row) && !it.limited_by.is_empty() && it.next_try > stored::now()
    };
    if let Some(limited) = attempts::all(&store.view()).into_iter().find(is_limited) {
        return Err(Status::invalid_argument(format!(
            "the CA has asked to wait: {}",
            limited.explain()
        )));
    }
    attempts::forget(store, |it| !is_about(it, row))
        .await
        .map_err(Status::unavailable)?;
    let Some(known) = known else { return Ok(()) };
    stored::change(store, &known.name, &known.certificate.chain, |it| {
        it.is_renewal_forced = true
    })
    .await
    .map_err(Status::unavailable)
}
