//! Orders certificates from a CA (ACME, RFC 8555).

use instant_acme::{
    Account, AccountCredentials, ExternalAccountKey, Identifier, NewAccount, NewOrder, Order,
    RetryPolicy,
};
use skep_objects::skep_v1::FrontCertificate;
use skep_store::records::{Json, Record};
use skep_store::{Store, View};

use super::budget::Permit;
use super::ca::CaConfig;
use super::challenge::ChallengeSolver;
use super::leaf::Leaf;
use super::server::FrontStates;
use super::stored;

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

use super::web::Web;

/// Returns a new certificate for these names. `failures` counts the failed attempts: each retry uses another challenge type.
pub(super) async fn order(
    store: &Store,
    states: &FrontStates,
    ca: &CaConfig,
    names: &[String],
    failures: u32,
    permit: Permit,
) -> Result<FrontCertificate, String> {
    let Some(directory) = &ca.directory else {
        return Err("the swarm orders no certificates".to_owned());
    };
    let failed = |error: instant_acme::Error| format!("{directory}: {error}");
    let ready = async {
        let account = account(store, &store.view(), ca, directory).await?;
        let identifiers: Vec<Identifier> = names.iter().cloned().map(Identifier::Dns).collect();
        let order = account.new_order(&NewOrder::new(&identifiers)).await;
        let mut order = order.map_err(failed)?;
        let mut solver = ChallengeSolver::new(states, ca.dns.as_deref(), failures);
        let proven = solver.solve(&mut order).await;
        solver.clean_up().await;
        proven.map_err(|error| format!("{directory}: {error}"))?;
        Ok::<Order, String>(order)
    };
    let mut order = match ready.await {
        Ok(order) => order,
        Err(error) => {
            permit.not_issued(store).await;
            return Err(error);
        }
    };
    // From here on the CA may have issued a certificate, whatever becomes of it.
    let key = order.finalize().await.map_err(failed)?;
    let chain = order.poll_certificate(&RetryPolicy::default()).await;
    let chain = chain.map_err(failed)?;
    let leaf = Leaf::read(&chain).ok_or("the CA's certificate cannot be read")?;
    Ok(FrontCertificate {
        names: names.to_vec(),
        expires: leaf.end,
        chain,
        key,
        is_challenge: false,
    })
}

/// The swarm's account at the CA, which is opened with the first order.
async fn account(
    store: &Store,
    view: &View,
    ca: &CaConfig,
    directory: &str,
) -> Result<Account, String> {
    let failed = |error: instant_acme::Error| format!("{directory}: {error}");
    let builder = Account::builder_with_http(Box::new(Web::new()?));
    let stored = StoredAccount::get(view, directory).map_err(|error| error.to_string())?;
    if let Some(StoredAccount(credentials)) = stored {
        return builder.from_credentials(credentials).await.map_err(failed);
    }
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
    let (account, credentials) = opened.map_err(failed)?;
    stored::put(store, directory, StoredAccount(credentials)).await?;
    Ok(account)
}
