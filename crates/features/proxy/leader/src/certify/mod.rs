//! Keeps a certificate for each domain: orders it, renews it, and removes it.

use std::sync::Arc;
use std::time::Duration;

use skep_manager::support::labels_of_swarm;
use skep_objects::skep_v1::FrontCertificate;
use skep_routes::{CertificateRequest, Issuer};
use skep_store::records::Record as _;
use skep_store::{Event, Object, Store};
use skep_supervisor::StatusHandle;
use time::OffsetDateTime;
use tokio_util::sync::CancellationToken;

use crate::attempts::Attempt;
use crate::budget::{Permit, Refusal};
use crate::ca::CaConfig;
use crate::routing::RouteState;
use crate::server::FrontStates;
use crate::stored::StoredCertificate;
use crate::unreadable::Unreadable;
use crate::{acme, attempts, closed_ports, routing, stored, wanted};

/// Certificates are checked at least this often, because the clock may have been changed.
const CHECK_INTERVAL: Duration = Duration::from_secs(60 * 60);
/// After a write that the store has refused.
const STORE_RETRY_DELAY: Duration = Duration::from_secs(5);

/// Publishes the routes, and keeps a certificate for each domain, until `stop` is cancelled.
pub async fn run(
    store: Store,
    states: Arc<FrontStates>,
    status: &StatusHandle,
    stop: CancellationToken,
) {
    // Nodes get their first state as soon as the names are read. Without certificates it would replace theirs.
    states.set_certificates(stored::all(&store.view()));
    let names = routing::run(store.clone(), Arc::clone(&states), stop.clone());
    let certificates = stop.run_until_cancelled(certify(&store, &states, status));
    tokio::join!(names, certificates);
}

async fn certify(store: &Store, states: &FrontStates, status: &StatusHandle) {
    let (_, mut watch) = store.watch();
    let mut names = states.names();
    let mut logged = Unreadable::default();
    loop {
        let unreadable = Unreadable::of(&store.view());
        for record in unreadable.0.iter().filter(|it| !logged.0.contains(it)) {
            tracing::error!(names = %record, "a stored certificate or order cannot be decoded, and is left as it is");
        }
        logged = unreadable;
        let asked = names.borrow_and_update().clone();
        let pause = match asked {
            Some(asked) => next(store, states, &asked).await,
            None => CHECK_INTERVAL,
        };
        states.set_certificates(stored::all(&store.view()));
        status.succeeded();
        let look = tokio::time::Instant::now() + pause;
        loop {
            tokio::select! {
                () = tokio::time::sleep_until(look) => break,
                changed = names.changed() => match changed {
                    Ok(()) => break,
                    Err(_) => return,
                },
                event = watch.recv() => match event {
                    Some(event) if is_new_setting(&event) => {
                        // After the settings are fixed, failed orders are retried at once.
                        if let Err(error) = attempts::forget(store, |_| false).await {
                            tracing::warn!(error, "resetting the retry delays of certificate orders failed");
                        }
                        break;
                    }
                    Some(event) if concerns(&event) => break,
                    Some(_) => {}
                    None => return,
                },
            }
        }
    }
}

fn is_new_setting(event: &Event) -> bool {
    let Event::Updated {
        old: Object::Cluster(old),
        new: Object::Cluster(new),
    } = event
    else {
        return false;
    };
    labels_of_swarm(old) != labels_of_swarm(new)
}

/// Whether an event can change which certificates there are.
fn concerns(event: &Event) -> bool {
    StoredCertificate::name_in(event).is_some()
        || matches!(event.object(), Some(Object::Secret(secret)) if crate::secrets::is_certificate(secret))
}

/// Makes or orders the certificate that is due. Returns how long there is nothing to do.
async fn next(store: &Store, states: &FrontStates, asked: &RouteState) -> Duration {
    let now = || OffsetDateTime::now_utc().unix_timestamp();
    let view = store.view();
    let ca = CaConfig::of(&view, &asked.account);
    let wanted = &asked.certificates;
    let unwanted = wanted::unwanted(&view, wanted, now());
    let mut missing = wanted::missing(&view, wanted, ca.directory.is_some(), now());
    let is_for = |attempt: &Attempt, wanted: &CertificateRequest| {
        stored::is_same_set(&attempt.names, &wanted.names)
    };
    // A failure is over when another certificate has the names.
    let matters = |attempt: &Attempt| match attempt.cause.is_empty() {
        true => wanted.iter().any(|it| is_for(attempt, it)),
        false => missing.iter().any(|it| is_for(attempt, it)),
    };
    let tidied = stored::remove::<StoredCertificate>(store, &unwanted).await;
    if let Err(error) = tidied.and(attempts::forget(store, matters).await) {
        tracing::warn!(error, "removing unused certificates failed");
    }
    if let Err(error) = closed_ports::tidy(store).await {
        tracing::debug!(error, "removing the port conflicts of removed nodes failed");
    }
    let unreadable = Unreadable::of(&view);
    missing.retain(|it| unreadable.about(&it.names).is_none());
    let attempts = attempts::all(&view);
    let before = |wanted: &CertificateRequest| attempts.iter().find(|it| is_for(it, wanted));
    let next_try =
        |wanted: &CertificateRequest| before(wanted).map_or(0, |attempt| attempt.next_try);
    let due = missing.iter().copied().filter(|it| next_try(it) <= now());
    // Self-signed certificates do not wait for a CA.
    let Some(due) = due.max_by(|one, other| one.from.cmp(&other.from)) else {
        let next_tries = missing.iter().map(|it| next_try(it));
        let next = next_tries.chain(wanted::next_renewal(&view, now())).min();
        let pause = next.map_or(i64::MAX, |at| at - now());
        return Duration::from_secs(u64::try_from(pause).unwrap_or(0) + 1).min(CHECK_INTERVAL);
    };
    let Some(attempt) = make(store, states, &ca, due, before(due)).await else {
        return Duration::ZERO;
    };
    match attempts::keep(store, &attempt).await {
        Ok(()) => Duration::ZERO,
        Err(error) => {
            tracing::warn!(error, "storing the result of a certificate order failed");
            STORE_RETRY_DELAY
        }
    }
}

/// Returns the attempt to record; none for a self-signed certificate.
async fn make(
    store: &Store,
    states: &FrontStates,
    ca: &CaConfig,
    wanted: &CertificateRequest,
    before: Option<&Attempt>,
) -> Option<Attempt> {
    let now = || OffsetDateTime::now_utc().unix_timestamp();
    let names = &wanted.names;
    let directory = ca
        .directory
        .as_ref()
        .filter(|_| wanted.from == Issuer::Acme);
    let made = match directory {
        None => self_signed(names),
        Some(directory) => match Permit::reserve(store, directory, names, now()).await {
            Ok(permit) => {
                let failures = before.map_or(0, |attempt| attempt.failures);
                acme::order(store, states, ca, names, failures, permit).await
            }
            Err(Refusal::Store(error)) => Err(error),
            Err(Refusal::Exhausted(until)) => {
                tracing::warn!(
                    ?names,
                    "an ACME order is postponed, because the order budget is used up"
                );
                let cause = "the swarm's budget of ACME orders is used up".to_owned();
                return Some(Attempt::postponed(before, names, cause, until));
            }
        },
    };
    let kept = async { stored::keep(store, made?).await }.await;
    if kept.is_ok() {
        tracing::info!(?names, "certificate obtained");
    }
    (directory.is_some() || kept.is_err()).then(|| Attempt::after(before, names, kept.err(), now()))
}

fn self_signed(names: &[String]) -> Result<FrontCertificate, String> {
    let failed = |error: rcgen::Error| error.to_string();
    let mut params = rcgen::CertificateParams::new(names.to_vec()).map_err(failed)?;
    // Browsers show the subject in the details of their warning.
    let mut about = rcgen::DistinguishedName::new();
    about.push(rcgen::DnType::OrganizationName, "skep");
    about.push(
        rcgen::DnType::CommonName,
        names.first().map_or("", String::as_str),
    );
    params.distinguished_name = about;
    let key = rcgen::KeyPair::generate().map_err(failed)?;
    Ok(FrontCertificate {
        names: names.to_vec(),
        chain: params.self_signed(&key).map_err(failed)?.pem(),
        key: key.serialize_pem(),
        expires: i64::MAX,
        is_challenge: false,
    })
}

#[cfg(test)]
mod tests;
