//! Keeps a certificate for each domain: orders it, renews it, and removes it.

mod issue;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use skep_async::boxed;
use skep_routes::CertificateRequest;
use skep_store::records::Record as _;
use skep_store::{Store, View};
use skep_supervisor::StatusHandle;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

use crate::acme::{self, OrderSpec, StoredAccount};
use crate::attempts::{self, Attempt};
use crate::ca::CaConfig;
use crate::inventory::{Class, Inventory};
use crate::routing::RouteState;
use crate::server::FrontStates;
use crate::stored::{self, StoredCertificate, now};
use crate::unreadable::Unreadable;
use crate::web::Web;
use crate::{closed_ports, renewal_info, routing, wanted};

/// Certificates are checked at least this often, because the clock may have been changed.
const CHECK_INTERVAL: Duration = Duration::from_secs(60 * 60);
/// Requests to CAs at the same time. A domain behind a firewall must not delay the others.
const MAX_JOBS: usize = 8;
/// Doubles with each failure.
const QUERY_RETRY_SECONDS: i64 = 60;

struct Certifier {
    store: Store,
    states: Arc<FrontStates>,
    jobs: JoinSet<Finished>,
    /// The domains of the orders that are running.
    ordering: BTreeSet<String>,
    /// When to ask a CA again: about a certificate, by its identifier, or to set a contact address.
    next_queries: BTreeMap<String, i64>,
    /// The errors of the queries that have failed, and how often in a row.
    failed_queries: BTreeMap<String, (String, u32)>,
}

enum Finished {
    Order(Vec<String>),
    Query(String, Result<i64, String>),
}

/// Publishes the routes, and keeps a certificate for each domain, until `stop` is cancelled.
pub async fn run(
    store: Store,
    states: Arc<FrontStates>,
    status: &StatusHandle,
    stop: CancellationToken,
) {
    // Nodes get their first state as soon as the names are read. Without certificates it would replace theirs.
    states.set_certificates(Inventory::of(&store.view()).served());
    let names = routing::run(store.clone(), Arc::clone(&states), status, stop.clone());
    tokio::join!(
        names,
        stop.run_until_cancelled(Certifier::new(store, states).run(status))
    );
}

impl Certifier {
    fn new(store: Store, states: Arc<FrontStates>) -> Self {
        Self {
            store,
            states,
            jobs: JoinSet::new(),
            ordering: BTreeSet::new(),
            next_queries: BTreeMap::new(),
            failed_queries: BTreeMap::new(),
        }
    }

    /// The routes are published again after each change of certificates, secrets and settings, so it watches only those.
    async fn run(mut self, status: &StatusHandle) {
        let mut names = self.states.names();
        let mut logged = Unreadable::default();
        loop {
            let unreadable = Unreadable::of(&self.store.view());
            for record in unreadable.0.iter().filter(|it| !logged.0.contains(it)) {
                tracing::error!(names = %record, "a stored certificate or order cannot be decoded, and is left as it is");
            }
            logged = unreadable;
            let asked = names.borrow_and_update().clone();
            let pause = match asked {
                Some(asked) => self.start_jobs(&asked).await,
                None => CHECK_INTERVAL,
            };
            status.succeeded();
            let repeated = self
                .failed_queries
                .values()
                .find(|(_, failures)| *failures > 1);
            let _reported = repeated.map(|(error, _)| status.degrade(format!("a query for a renewal time or an account's contact fails at the ACME CA: {error}")));
            tokio::select! {
                () = tokio::time::sleep(pause) => {}
                Ok(()) = names.changed() => {}
                Some(()) = self.finish_jobs() => {}
            }
        }
    }

    /// Waits for a job to end. None if there is none.
    async fn finish_jobs(&mut self) -> Option<()> {
        let first = self.jobs.join_next().await?;
        for finished in std::iter::once(first)
            .chain(std::iter::from_fn(|| self.jobs.try_join_next()))
            .flatten()
        {
            match finished {
                Finished::Order(names) => self.ordering.retain(|it| !names.contains(it)),
                Finished::Query(key, next) => {
                    let failures = self.failed_queries.remove(&key).map_or(0, |it| it.1);
                    let next = next.unwrap_or_else(|error| {
                        tracing::warn!(error, "a query to the ACME CA failed");
                        self.failed_queries
                            .insert(key.clone(), (error, failures + 1));
                        now()
                            + (QUERY_RETRY_SECONDS << failures.min(10))
                                .min(renewal_info::DEFAULT_INTERVAL_SECONDS)
                    });
                    self.next_queries.insert(key, next);
                }
            }
        }
        Some(())
    }

    /// Starts what is due. Returns how long nothing else will be.
    async fn start_jobs(&mut self, asked: &RouteState) -> Duration {
        let view = self.store.view();
        let inventory = Inventory::of(&view);
        self.states.set_certificates(inventory.served());
        let requests = asked.requests(&view, &inventory);
        let missing: Vec<_> = requests
            .iter()
            .filter(|(it, ca)| wanted::is_missing(&inventory, &it.names, ca.directory.as_deref()))
            .collect();
        // A failure is over when another certificate has the names.
        let matters = |attempt: &Attempt| match attempt.cause.is_empty() {
            true => attempt.next_try > inventory.now,
            false => {
                !attempt.limited_by.is_empty() && attempt.next_try > inventory.now
                    || missing
                        .iter()
                        .any(|(it, _)| stored::is_same_set(&attempt.names, &it.names))
            }
        };
        let removed = stored::remove::<StoredCertificate>(
            &self.store,
            &wanted::unwanted(&inventory, &asked.certificates),
        )
        .await;
        let tidied = removed
            .and(attempts::forget(&self.store, matters).await)
            .and(closed_ports::tidy(&self.store).await);
        if let Err(error) = tidied.and(note_issuers(&self.store, &inventory, &requests).await) {
            tracing::warn!(error, "updating the records of certificates failed");
        }
        let next_try = self.start_orders(&view, &inventory, &missing, asked);
        self.start_queries(&view, &inventory, &requests);
        let times = next_try
            .into_iter()
            .chain(inventory.next_change())
            .chain(self.next_queries.values().copied());
        let pause = times.min().map_or(i64::MAX, |at| at - now());
        Duration::from_secs(u64::try_from(pause).unwrap_or(0) + 1).min(CHECK_INTERVAL)
    }

    /// Returns when the next order that has failed is tried again.
    fn start_orders(
        &mut self,
        view: &View,
        inventory: &Inventory,
        missing: &[&(&CertificateRequest, CaConfig)],
        asked: &RouteState,
    ) -> Option<i64> {
        let (attempts, unreadable) = (attempts::all(view), Unreadable::of(view));
        let ports = (
            &asked.taken_ports,
            closed_ports::explain(view).into_keys().collect::<Vec<_>>(),
        );
        let mut next_tries = Vec::new();
        for (request, ca) in missing {
            let (names, settings) = (request.names.clone(), ca.fingerprint(&ports));
            let before = attempts
                .iter()
                .find(|it| {
                    stored::is_same_set(&it.names, &names)
                        && it.applies_to(&settings, ca.directory.as_deref())
                })
                .cloned();
            if let Some(before) = before.as_ref().filter(|it| it.next_try > inventory.now) {
                next_tries.push(before.next_try);
                continue;
            }
            let must_wait =
                asked.is_blocked(ca) || ca.directory.is_some() && self.jobs.len() >= MAX_JOBS;
            if must_wait
                || unreadable.about(&names).is_some()
                || names.iter().any(|it| self.ordering.contains(it))
            {
                continue;
            }
            let current = names.iter().find_map(|it| inventory.best(it));
            let replaced = current.filter(|it| {
                it.certificate.renew_at != 0
                    && Some(&it.certificate.directory) == ca.directory.as_ref()
            });
            let spec = OrderSpec {
                ca: ca.clone(),
                names: names.clone(),
                failures: before.as_ref().map_or(0, |it| it.failures),
                taken_ports: asked.taken_ports.clone(),
                replaces: replaced.and_then(|it| it.leaf.identifier.clone()),
            };
            let (store, states) = (self.store.clone(), Arc::clone(&self.states));
            self.ordering.extend(names.clone());
            self.jobs.spawn(boxed(async move {
                issue::issue(&store, &states, spec, settings, before).await;
                Finished::Order(names)
            }));
        }
        next_tries.into_iter().min()
    }

    /// Keeps the renewal times of served certificates, and the contact addresses of accounts, up to date.
    fn start_queries(
        &mut self,
        view: &View,
        inventory: &Inventory,
        requests: &[(&CertificateRequest, CaConfig)],
    ) {
        let mut current = BTreeSet::new();
        let mut directories = BTreeSet::new();
        self.next_queries.retain(|_, at| *at > inventory.now);
        for (request, ca) in requests {
            let Some(directory) = &ca.directory else {
                continue;
            };
            if let Some(contact) = &ca.contact
                && directories.insert(directory)
                && StoredAccount::exists(view, directory)
            {
                let (store, ca, url) = (self.store.clone(), ca.clone(), directory.clone());
                let proxy = self.states.http_proxy.clone();
                current.insert(self.query(format!("{directory} {contact}"), async move {
                    let web = Web::new(proxy.as_ref())?;
                    acme::update_contact(&store, &web, &ca, &url)
                        .await
                        .map(|()| i64::MAX)
                }));
            }
            let served = request.names.iter().filter_map(|it| inventory.best(it));
            for known in served.filter(|it| {
                it.certificate.directory == *directory && it.certificate.expires > inventory.now
            }) {
                let Some(identifier) = known.leaf.identifier.as_ref().map(ToString::to_string)
                else {
                    continue;
                };
                let (store, url, name, chain) = (
                    self.store.clone(),
                    directory.clone(),
                    known.name.clone(),
                    known.certificate.chain.clone(),
                );
                let proxy = self.states.http_proxy.clone();
                current.insert(self.query(identifier.clone(), async move {
                    let web = Web::new(proxy.as_ref())?;
                    let (renew_at, next) = renewal_info::fetch(&web, &url, &identifier).await?;
                    stored::change(&store, &name, &chain, |it| {
                        it.renew_at = renew_at.unwrap_or(0)
                    })
                    .await
                    .map(|()| next)
                }));
            }
        }
        self.next_queries.retain(|key, _| current.contains(key));
        self.failed_queries.retain(|key, _| current.contains(key));
    }

    /// Starts a query if it is due, and returns its key. The query returns when it is due again.
    fn query(
        &mut self,
        key: String,
        query: impl Future<Output = Result<i64, String>> + Send + 'static,
    ) -> String {
        if self.jobs.len() < MAX_JOBS && !self.next_queries.contains_key(&key) {
            self.next_queries.insert(key.clone(), i64::MAX);
            let key = key.clone();
            self.jobs
                .spawn(boxed(async move { Finished::Query(key, query.await) }));
        }
        key
    }
}

/// Release be4ad317 did not store a certificate's CA. It is taken to be the current one, so that a later change is noticed.
async fn note_issuers(
    store: &Store,
    inventory: &Inventory,
    requests: &[(&CertificateRequest, CaConfig)],
) -> Result<(), String> {
    for (request, ca) in requests {
        let Some(directory) = ca.directory.as_ref().filter(|it| !stored::is_staging(it)) else {
            continue;
        };
        let served = request.names.iter().filter_map(|it| inventory.best(it));
        for known in served.filter(|it| {
            it.class == Class::Public
                && it.certificate.directory.is_empty()
                && it.certificate.stored_at == 0
        }) {
            stored::change(store, &known.name, &known.certificate.chain, |it| {
                it.directory.clone_from(directory)
            })
            .await?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests;
