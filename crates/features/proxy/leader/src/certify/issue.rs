//! Obtains one certificate, and stores it or the cause of the failure.

use skep_store::Store;

use crate::acme::{self, OrderSpec};
use crate::attempts::{self, Attempt};
use crate::budget::{Permit, Refusal};
use crate::order_error::OrderError;
use crate::private_ca::PrivateCa;
use crate::server::FrontStates;
use crate::stored::{self, now};
use crate::web::Web;

/// `settings` is their fingerprint, and `before` the last attempt with the same.
pub(super) async fn issue(
    store: &Store,
    states: &FrontStates,
    spec: OrderSpec,
    settings: String,
    before: Option<Attempt>,
) {
    let before = before.as_ref();
    let attempt = match &spec.ca.directory {
        Some(directory) => order(store, states, directory, &spec, before).await,
        None => match issue_privately(store, &spec.names).await {
            Ok(()) => return,
            Err(cause) => Err(cause),
        },
    };
    let attempt = attempt
        .unwrap_or_else(|cause| Attempt::after(before, &spec.names, Some(cause.into()), now()));
    if let Err(error) = attempts::keep(
        store,
        &Attempt {
            settings,
            ..attempt
        },
    )
    .await
    {
        tracing::warn!(error, "storing the result of a certificate order failed");
        tokio::time::sleep(stored::RETRY_DELAY).await;
    }
}

async fn issue_privately(store: &Store, names: &[String]) -> Result<(), String> {
    let issued = PrivateCa::load(store)
        .await?
        .issue(names)
        .map_err(|error| error.to_string())?;
    stored::keep(store, issued).await.map(drop)
}

async fn order(
    store: &Store,
    states: &FrontStates,
    directory: &str,
    spec: &OrderSpec,
    before: Option<&Attempt>,
) -> Result<Attempt, String> {
    let (names, web) = (&spec.names, Web::new(states.http_proxy.as_ref())?);
    let permit = match Permit::reserve(store, directory, names, now()).await {
        Ok(permit) => permit,
        Err(Refusal::Store(error)) => return Err(error),
        Err(Refusal::Exhausted(until)) => {
            tracing::warn!(
                ?names,
                "an ACME order is postponed, because the order budget is used up"
            );
            return Ok(Attempt::postponed(
                before,
                names,
                "the swarm's budget of ACME orders is used up".to_owned(),
                until,
            ));
        }
    };
    let kept = match acme::order(store, states, &web, directory, spec, permit).await {
        Ok(issued) => stored::keep(store, issued).await.map_err(OrderError::from),
        Err(error) => Err(error),
    };
    if kept.is_ok() {
        tracing::info!(?names, "certificate obtained");
    }
    let retry_at = web.retry_at();
    let must_wait = matches!(&kept, Err(error) if error.is_rate_limited || retry_at.is_some());
    let mut attempt = Attempt::after(before, names, kept.err(), now());
    if must_wait {
        attempt.obey(directory, retry_at, now());
    }
    Ok(attempt)
}
