//! The leader's loop comes to rest, with a CA that hangs up on every connection.

use std::sync::atomic::{AtomicUsize, Ordering};

use prost::Message as _;
use skep_objects::skep_v1::FrontCertificate;
use skep_objects::swarmkit::{Annotations, Extension, Resource};
use skep_routes::Issuer;
use skep_store::StoreObject as _;
use time::OffsetDateTime;

use super::*;
use crate::budget;
use crate::inventory::Known;

struct Leader {
    store: Store,
    asked: RouteState,
    connections: Arc<AtomicUsize>,
}

fn names(names: &str) -> Vec<String> {
    names.split(',').map(str::to_owned).collect()
}

/// As a CA issues it: valid for 90 days, of which `days_left` are left.
fn issued(of: &str, days_left: i64) -> FrontCertificate {
    let mut params = rcgen::CertificateParams::new(names(of)).unwrap();
    params.not_after = OffsetDateTime::now_utc() + time::Duration::days(days_left);
    params.not_before = params.not_after - time::Duration::days(90);
    let key = rcgen::KeyPair::generate().unwrap();
    FrontCertificate {
        names: names(of),
        chain: params.self_signed(&key).unwrap().pem(),
        expires: params.not_after.unix_timestamp(),
        ..FrontCertificate::default()
    }
}

impl Leader {
    async fn wanting(sets: &[&str], from: &Issuer) -> Self {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let mut asked = RouteState::default();
        asked.account.server = Some(format!("http://{}/", listener.local_addr().unwrap()));
        asked
            .certificates
            .extend(sets.iter().map(|set| CertificateRequest {
                names: names(set),
                from: from.clone(),
            }));
        let connections = Arc::new(AtomicUsize::new(0));
        let counted = Arc::clone(&connections);
        skep_async::spawn(async move {
            while let Ok(_connection) = listener.accept().await {
                counted.fetch_add(1, Ordering::SeqCst);
            }
        });
        Self {
            store: Store::in_memory(),
            asked,
            connections,
        }
    }

    /// Runs a new leader's loop until it pauses. Returns how often the CA was called so far.
    async fn settle(&self) -> usize {
        let mut certifier = Certifier::new(
            self.store.clone(),
            FrontStates::new(self.store.clone(), None),
        );
        for _ in 0..10 {
            certifier.start_jobs(&self.asked).await;
            if certifier.finish_jobs().await.is_none() {
                return self.connections.load(Ordering::SeqCst);
            }
        }
        panic!("the loop does not pause");
    }

    /// Stores any bytes, as another version may have.
    async fn put(&self, kind: &str, name: &str, value: Vec<u8>) {
        let named = |name: &str| Some(Annotations::named(name));
        let extension = Extension {
            id: kind.to_owned(),
            annotations: named(kind),
            ..Extension::default()
        };
        let resource = Resource {
            id: skep_objects::ids::new_id(),
            annotations: named(name),
            kind: kind.to_owned(),
            payload: Some(prost_types::Any {
                type_url: kind.to_owned(),
                value,
            }),
            ..Resource::default()
        };
        let write = |tx: &mut skep_store::Tx| {
            tx.create_extension(extension)?;
            tx.create_resource(resource)
        };
        self.store.update(write).await.unwrap();
    }

    fn records(&self, kind: &str) -> Vec<(String, Vec<u8>)> {
        let view = self.store.view();
        let all = view.resources_by_kind(kind);
        all.map(|it| (it.name().to_owned(), it.payload.clone().unwrap().value))
            .collect()
    }
}

#[tokio::test]
async fn certificates_with_the_same_first_name_do_not_replace_each_other() {
    let leader = Leader::wanting(&["a.test,b.test", "a.test,c.test"], &Issuer::Private).await;
    leader.settle().await;
    assert_eq!(leader.records(StoredCertificate::KIND).len(), 2);
}

#[tokio::test]
async fn failed_orders_with_the_same_first_name_each_wait() {
    let leader = Leader::wanting(
        &["a.example.com", "a.example.com,www.example.com"],
        &Issuer::Acme,
    )
    .await;
    assert_eq!(leader.settle().await, 2);
    assert_eq!(leader.settle().await, 2);
    // One certificate for both ends both failures.
    stored::keep(&leader.store, issued("a.example.com,www.example.com", 90))
        .await
        .unwrap();
    assert_eq!(leader.settle().await, 2);
    assert_eq!(attempts::all(&leader.store.view()), []);
}

#[tokio::test]
async fn the_budget_stops_orders_when_their_pauses_are_lost() {
    let leader = Leader::wanting(&["a.example.com"], &Issuer::Acme).await;
    for round in 1..20 {
        attempts::forget(&leader.store, |_| false).await.unwrap();
        assert_eq!(leader.settle().await, round.min(5));
    }
    let said = attempts::all(&leader.store.view())[0].explain();
    assert!(said.contains("budget of ACME orders is used up"), "{said}");
}

#[tokio::test]
async fn records_stored_under_their_first_name_stay_valid_and_are_replaced_in_place() {
    let leader = Leader::wanting(
        &["a.example.com,b.example.com", "c.example.com"],
        &Issuer::Acme,
    )
    .await;
    let certificate = issued("a.example.com,b.example.com", 80).encode_to_vec();
    leader
        .put(StoredCertificate::KIND, "a.example.com", certificate)
        .await;
    let attempt =
        r#"{"names":["c.example.com"],"cause":"refused","failures":3,"next_try":99999999999}"#;
    leader
        .put(Attempt::KIND, "order of c.example.com", attempt.into())
        .await;
    assert_eq!(leader.settle().await, 0);
    let renewed = issued("b.example.com,a.example.com", 90);
    stored::keep(&leader.store, renewed.clone()).await.unwrap();
    let stored = stored::named(&leader.store.view())
        .into_iter()
        .map(|(name, it)| (name, it.chain));
    assert_eq!(
        stored.collect::<Vec<_>>(),
        [("a.example.com".to_owned(), renewed.chain)]
    );
}

#[tokio::test]
async fn the_newest_certificate_of_a_name_is_served_and_superseded_ones_go_when_they_end() {
    let leader = Leader::wanting(&["a.example.com,b.example.com"], &Issuer::Acme).await;
    let (newest, older) = (
        issued("a.example.com,b.example.com", 90),
        issued("a.example.com", 10),
    );
    let ended = issued("a.example.com,c.example.com", -1);
    let local = FrontCertificate {
        expires: i64::MAX,
        ..issued("b.example.com", 90)
    };
    for certificate in [&older, &newest, &ended, &local] {
        stored::keep(&leader.store, certificate.clone())
            .await
            .unwrap();
    }
    let served = Inventory::of(&leader.store.view())
        .served()
        .all
        .into_iter()
        .map(|it| (it.names, it.chain));
    assert_eq!(
        served.collect::<BTreeMap<_, _>>(),
        [
            (newest.names, newest.chain.clone()),
            (names("c.example.com"), ended.chain)
        ]
        .into()
    );
    assert_eq!(leader.settle().await, 0);
    let kept = stored::named(&leader.store.view())
        .into_iter()
        .map(|(_, it)| it.chain);
    assert_eq!(
        kept.collect::<BTreeSet<_>>(),
        [older.chain, newest.chain].into()
    );
}

#[tokio::test]
async fn a_valid_wildcard_wins_over_an_expired_certificate_of_the_domain() {
    let store = Store::in_memory();
    for certificate in [issued("*.example.com", 80), issued("a.example.com", -1)] {
        stored::keep(&store, certificate).await.unwrap();
    }
    let served = Inventory::of(&store.view())
        .served()
        .all
        .into_iter()
        .flat_map(|it| it.names);
    assert_eq!(served.collect::<Vec<_>>(), ["*.example.com"]);
}

#[test]
fn the_renewal_follows_from_the_lifetime_unless_the_ca_suggests_a_time() {
    const DAY: i64 = 24 * 60 * 60;
    for (days, suggested, expected) in [
        (90, 0, 60),
        (6, 0, 3),
        (90, 5, 5),
        (90, 70, 70),
        (90, 200, 81),
    ] {
        let certificate = FrontCertificate {
            expires: days * DAY,
            renew_at: suggested * DAY,
            ..FrontCertificate::default()
        };
        assert_eq!(
            Known::new(String::new(), certificate, false).renewal(),
            expected * DAY
        );
    }
}

#[tokio::test]
async fn a_change_of_ca_orders_again_unless_it_is_to_a_staging_environment() {
    for (path, orders) in [("other", 1), ("staging", 0)] {
        let mut leader = Leader::wanting(&["a.example.com"], &Issuer::Acme).await;
        leader
            .put(
                StoredCertificate::KIND,
                "a.example.com",
                issued("a.example.com", 80).encode_to_vec(),
            )
            .await;
        assert_eq!(leader.settle().await, 0);
        leader.asked.account.server.as_mut().unwrap().push_str(path);
        assert_eq!(leader.settle().await, orders, "{path}");
    }
}

#[tokio::test]
async fn nothing_is_ordered_while_another_program_has_the_ports() {
    let mut leader = Leader::wanting(&["a.example.com"], &Issuer::Acme).await;
    for (taken, orders) in [(&[80, 443][..], 0), (&[80], 1), (&[80], 1), (&[], 2)] {
        leader.asked.taken_ports = taken.iter().copied().collect();
        assert_eq!(leader.settle().await, orders, "{taken:?}");
    }
}

#[tokio::test]
async fn a_router_without_a_resolver_has_only_an_existing_certificate_renewed() {
    let leader = Leader::wanting(&["a.example.com"], &Issuer::RenewalOnly).await;
    assert_eq!(leader.settle().await, 0);
    stored::keep(&leader.store, issued("a.example.com", 5))
        .await
        .unwrap();
    assert_eq!(leader.settle().await, 1);
}

#[tokio::test]
async fn a_record_that_cannot_be_decoded_is_kept_and_nothing_is_ordered_in_its_place() {
    let key = stored::key(&names("a.example.com"));
    for (kind, name) in [
        (StoredCertificate::KIND, "a.example.com".to_owned()),
        (StoredCertificate::KIND, format!("certificate {key}")),
        (Attempt::KIND, "order of a.example.com".to_owned()),
        (Attempt::KIND, format!("order {key}")),
        (budget::Budget::KIND, budget::NAME.to_owned()),
        (acme::StoredAccount::KIND, String::new()),
    ] {
        let leader = Leader::wanting(&["a.example.com"], &Issuer::Acme).await;
        let name = if name.is_empty() {
            leader.asked.account.server.clone().unwrap()
        } else {
            name
        };
        leader.put(kind, &name, vec![0xff]).await;
        attempts::forget(&leader.store, |_| false).await.unwrap();
        assert_eq!(leader.settle().await, 0, "{name}");
        let written = stored::put(&leader.store, &name, Attempt::default());
        assert!(written.await.is_err(), "{name}");
        assert_eq!(leader.records(kind), [(name.clone(), vec![0xff])]);
        let view = leader.store.view();
        let mut causes = attempts::all(&view).into_iter().map(|it| it.cause);
        let is_reported = Unreadable::of(&view).about(&names("a.example.com")) == Some(&name)
            || causes.any(|cause| cause.contains("cannot be decoded"));
        assert!(is_reported, "{name}");
    }
}

#[tokio::test]
async fn a_failed_query_is_repeated_with_backoff_until_it_succeeds() {
    let store = Store::in_memory();
    let mut certifier = Certifier::new(store.clone(), FrontStates::new(store, None));
    for (failures, seconds) in [(1, 60), (2, 120), (3, 240)] {
        let begun = now();
        let key = certifier.query("a".to_owned(), async { Err("refused".to_owned()) });
        certifier.finish_jobs().await.unwrap();
        assert_eq!(certifier.failed_queries[&key].1, failures);
        let due = certifier.next_queries.remove(&key).unwrap();
        assert!((begun..=now()).contains(&(due - seconds)));
    }
    certifier.query("a".to_owned(), async { Ok(i64::MAX) });
    certifier.finish_jobs().await.unwrap();
    assert!(certifier.failed_queries.is_empty());
}
