//! Creations and updates that wait for the lookup of their image.

use skep_objects::jobs::UpdateKind;
use skep_store::StoreObject as _;

use super::*;
use crate::LeaderServices;
use crate::control::service::with_features;
use crate::orchestrator::Hold;
use crate::pending_lookup::PendingLookup;

const ROLLBACK: i32 = update_service_request::Rollback::Previous as i32;

fn with_image(image: &str) -> ServiceSpec {
    with_container("web", |container| container.image = image.to_owned())
}

fn waiting(image: &str) -> ServiceSpec {
    let mut spec = with_image(image);
    spec.container_spec_mut().unwrap().image_resolution = Some(ImageResolution {
        pending: Some(ImageRequest::default()),
        ..ImageResolution::default()
    });
    spec
}

fn image(spec: Option<&ServiceSpec>) -> Option<&str> {
    Some(&spec?.container_spec()?.image)
}

impl Fixture {
    async fn updated(&self, service: &Service, spec: ServiceSpec, rollback: i32) -> Service {
        ask(self.update_service(service, spec, rollback).await)
            .service
            .unwrap()
    }

    fn stored(&self, service: &Service) -> Service {
        Service::clone(self.store.view().service(&service.id).unwrap())
    }

    fn pending(&self, service: &Service) -> Option<PendingLookup> {
        PendingLookup::of(&self.store.view(), &service.id).unwrap()
    }

    async fn finish(&self, pending: &PendingLookup, outcome: Result<ServiceSpec, String>) {
        let features = LeaderServices::default();
        self.store
            .update(|tx| with_features::finish_lookup(tx, &features, pending, outcome))
            .await
            .unwrap();
    }
}

#[tokio::test]
async fn a_new_service_is_on_hold_until_its_image_is_known() {
    let fixture = Fixture::new(Vec::new());
    let service = fixture.service(waiting("web:1")).await;
    assert!(Hold::is_on(&fixture.store.view(), &service.id));
    let pending = fixture.pending(&service).unwrap();
    fixture.finish(&pending, Ok(with_image("web:1.0"))).await;
    let stored = fixture.stored(&service);
    assert_eq!(image(stored.spec.as_ref()), Some("web:1.0"));
    assert_eq!(stored.previous_spec, None);
    assert!(!Hold::is_on(&fixture.store.view(), &service.id));
}

#[tokio::test]
async fn only_the_last_update_is_applied_and_a_scaling_does_not_wait() {
    let fixture = Fixture::new(Vec::new());
    let created = fixture.service(with_image("web:1")).await;
    let shown = fixture.updated(&created, waiting("web:2"), 0).await;
    assert_eq!(image(shown.spec.as_ref()), Some("web:2"));
    assert_eq!(
        shown.update_status.as_ref().unwrap().kind(),
        UpdateKind::ImageLookup
    );
    assert_eq!(fixture.stored(&created).spec, created.spec);
    let replaced = fixture.pending(&created).unwrap();

    // This client has not seen the waiting update, and would discard it.
    let stale = fixture.update_service(&created, with_image("web:1"), 0);
    assert!(stale.await.is_err());

    let mut scaled = waiting("web:2");
    scaled.mode = Some(Mode::Replicated(ReplicatedService { replicas: 5 }));
    fixture.updated(&shown, scaled.clone(), 0).await;
    fixture.finish(&replaced, Ok(with_image("web:2.0"))).await;
    let stored = fixture.stored(&created).spec;
    assert_eq!(image(stored.as_ref()), Some("web:1"));
    assert_eq!(stored.unwrap().mode, scaled.mode);

    let last = fixture.pending(&created).unwrap();
    fixture.finish(&last, Ok(with_image("web:2.1"))).await;
    let stored = fixture.stored(&created);
    assert_eq!(image(stored.spec.as_ref()), Some("web:2.1"));
    assert_eq!(image(stored.previous_spec.as_ref()), Some("web:1"));
    assert!(fixture.pending(&created).is_none());
}

#[tokio::test]
async fn a_failed_lookup_is_a_problem_until_a_rollback_that_changes_nothing() {
    let fixture = Fixture::new(Vec::new());
    let created = fixture.service(with_image("web:1")).await;
    let running = fixture.updated(&created, with_image("web:2"), 0).await;
    fixture.updated(&running, waiting("web:3"), 0).await;
    let pending = fixture.pending(&created).unwrap();
    let failure = "image web:3 cannot be resolved".to_owned();
    fixture.finish(&pending, Err(failure.clone())).await;
    let problems = || Vec::from_iter(PendingLookup::problems(&fixture.store.view()));
    assert_eq!(problems()[0].why, failure);

    let failed = fixture.stored(&created);
    let restored = fixture
        .updated(&failed, with_image("web:2"), ROLLBACK)
        .await;
    assert_eq!(restored.spec, running.spec);
    assert!(restored.version() > failed.version());
    assert!(problems().is_empty());
}
