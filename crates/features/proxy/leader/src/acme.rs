//! Orders certificates from a CA (ACME, RFC 8555).

use std::collections::BTreeSet;

use instant_acme::{
    Account, AccountCredentials, CertificateIdentifier, ExternalAccountKey, Identifier, NewAccount,
    NewOrder, Order,
};
use skep_objects::skep_v1::FrontCertificate;
use skep_store::Store;
use skep_store::records::{Json, Record};

use super::budget::Permit;
use super::ca::CaConfig;
use super::challenge::{ChallengeSolver, POLLING};
use super::keys;
use super::leaf::Leaf;
use super::order_error::OrderError;
use super::server::FrontStates;
use super::stored;
use super::web::Web;

/// The swarm's account at a CA. The record's name is the URL of the CA's directory.
#[derive(serde::Serialize, serde::Deserialize)]
pub(super) struct StoredAccount(AccountCredentials);

impl Record for StoredAccount {
    const KIND: &str = "skep.acme-account";
    type Encoding = Json;

    fn new_id(_: &str) -> String {
        skep_objects::ids::new_id()
    }
}

pub(super) struct OrderSpec {
    pub ca: CaConfig,
    pub names: Vec<String>,
    /// Each retry uses another challenge type.
    pub failures: u32,
    /// Of 80 and 443, those at which another program would get the challenge.
    pub taken_ports: BTreeSet<u16>,
    /// A renewal that the CA has suggested is exempt from its rate limits (RFC 9773, 5).
    pub replaces: Option<CertificateIdentifier<'static>>,
}

/// Returns a new certificate.
pub(super) async fn order(
    store: &Store,
    states: &FrontStates,
    web: &Web,
    directory: &str,
    spec: &OrderSpec,
    permit: Permit,
) -> Result<FrontCertificate, OrderError> {
    let names = &spec.names;
    let failed = |error: instant_acme::Error| OrderError::from(error).at(directory);
    let ready = async {
        let (key, request) = keys::signing_request(names.clone())
            .map_err(|error| format!("make the certificate request: {error}"))?;
        let (mut order, account) = {
            // One at a time, or each would open an account.
            let _accounts = states.accounts.lock().await;
            place(store, web, directory, spec).await?
        };
        let mut solver = ChallengeSolver::new(
            states,
            spec.ca.dns_provider(web),
            names,
            spec.failures,
            &spec.taken_ports,
        );
        let proven = solver.solve(&mut order, account.key_thumbprint()).await;
        solver.clean_up().await;
        proven.map_err(|error| error.at(directory))?;
        Ok::<_, OrderError>((order, key, request))
    };
    let (mut order, key, request) = match ready.await {
        Ok(ready) => ready,
        Err(error) => {
            permit.not_issued(store).await;
            return Err(error);
        }
    };
    // From here on the CA may have issued a certificate, whatever becomes of it.
    order.finalize_csr(request.der()).await.map_err(failed)?;
    let chain = order.poll_certificate(&POLLING).await;
    let chain = chain.map_err(failed)?;
    let leaf = Leaf::read(&chain).ok_or("the CA's certificate cannot be read")?;
    Ok(FrontCertificate {
        names: names.to_vec(),
        expires: leaf.end,
        chain,
        key: key.serialize_pem(),
        directory: directory.to_owned(),
        ..FrontCertificate::default()
    })
}

async fn place(
    store: &Store,
    web: &Web,
    directory: &str,
    spec: &OrderSpec,
) -> Result<(Order, Account), OrderError> {
    let identifiers: Vec<Identifier> = spec.names.iter().cloned().map(Identifier::Dns).collect();
    let (mut replaces, mut successor) = (spec.replaces.clone(), None);
    let mut account = account(store, web, &spec.ca, directory).await?;
    loop {
        let mut new = NewOrder::new(&identifiers);
        if let Some(profile) = &spec.ca.profile {
            new = new.profile(profile);
        }
        if let Some(replaces) = replaces.clone() {
            new = new.replaces(replaces);
        }

        if let Some(profile) = spec
            .ca
            .profile
            .as_ref()
            .filter(|name| !account.profiles().any(|it| it.name == *name))
        {
            return Err(format!("{directory}: the CA has no profile {profile:?}").into());
        }
        let error = match account.new_order(&new).await {
            Ok(order) => {
                if let Some(credentials) = successor {
                    stored::put(store, directory, credentials).await?;
                }
                return Ok((order, account));
            }
            Err(error) => OrderError::from(error).at(directory),
        };
        if error.is_rate_limited || web.retry_at().is_some() {
            return Err(error);
        }
        if replaces.take().is_some() {
            continue;
        }
        if successor.is_some() || !error.is_account_refused {
            return Err(error);
        }
        // A private CA may have been set up again. The stored account stays unless the new one works.
        let (new, credentials) = open_account(web, &spec.ca, directory)
            .await
            .map_err(|_| error)?;
        (account, successor) = (new, Some(credentials));
    }
}

/// Tells the CA the contact address of an account that exists.
pub(super) async fn update_contact(
    store: &Store,
    web: &Web,
    ca: &CaConfig,
    directory: &str,
) -> Result<(), String> {
    let contact: Vec<&str> = ca.contact.iter().map(String::as_str).collect();
    account(store, web, ca, directory)
        .await
        .map_err(|error| error.message)?
        .update_contacts(&contact)
        .await
        .map_err(|error| error.to_string())
}

/// The swarm's account at the CA, which is opened with the first order.
async fn account(
    store: &Store,
    web: &Web,
    ca: &CaConfig,
    directory: &str,
) -> Result<Account, OrderError> {
    let failed = |error: instant_acme::Error| OrderError::from(error).at(directory);
    let builder = Account::builder_with_http(Box::new(web.clone()));
    let stored = StoredAccount::get(&store.view(), directory).map_err(|error| error.to_string())?;
    if let Some(StoredAccount(credentials)) = stored {
        return builder.from_credentials(credentials).await.map_err(failed);
    }
    let (account, credentials) = open_account(web, ca, directory).await.map_err(failed)?;
    stored::put(store, directory, credentials).await?;
    Ok(account)
}

async fn open_account(
    web: &Web,
    ca: &CaConfig,
    directory: &str,
) -> Result<(Account, StoredAccount), instant_acme::Error> {
    let builder = Account::builder_with_http(Box::new(web.clone()));
    let contact: Vec<&str> = ca.contact.iter().map(String::as_str).collect();
    let wanted = NewAccount {
        contact: &contact,
        terms_of_service_agreed: true,
        only_return_existing: false,
    };
    let key = ca.account_key.as_ref();
    let key = key.map(|(id, key)| ExternalAccountKey::new(id.clone(), key));
    let opened = builder
        .create(&wanted, directory.to_owned(), key.as_ref())
        .await;
    opened.map(|(account, credentials)| (account, StoredAccount(credentials)))
}
