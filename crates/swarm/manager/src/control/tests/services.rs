//! Tests of services.

use skep_objects::swarmkit::{Node, NodeStatus, node_status};

use super::*;

#[tokio::test]
async fn a_service_s_name_is_taken_whatever_its_case() {
    let fixture = Fixture::new(vec![]);
    fixture.service(spec("web")).await;
    refused(
        fixture.create_service(spec("WEB")).await,
        Code::AlreadyExists,
        "name conflicts with an existing object: service WEB already exists",
    );
}

#[tokio::test]
async fn an_update_keeps_the_spec_before_it_and_the_version_of_the_object_before_it() {
    let fixture = Fixture::new(vec![]);
    let created = fixture.service(spec("web")).await;
    let second = with_container("web", |container| container.image = "nginx:2".to_owned());
    let updated = ask(fixture.update_service(&created, second.clone(), 0).await)
        .service
        .unwrap();
    assert_eq!(updated.spec, Some(second.clone()));
    assert_eq!(updated.previous_spec, created.spec);
    assert_eq!(updated.spec_version, created.meta.as_ref().unwrap().version);
    assert_eq!(updated.previous_spec_version, created.spec_version);

    let back = ask(fixture.update_service(&updated, spec("web"), 1).await)
        .service
        .unwrap();
    assert_eq!(back.spec, created.spec);
    assert_eq!(back.previous_spec, Some(second));
    assert_eq!(back.spec_version, created.spec_version);
    let status = back.update_status.unwrap();
    assert_eq!(status.state(), update_status::UpdateState::RollbackStarted);
    assert_eq!(status.message, "manually requested rollback");
}

#[tokio::test]
async fn updates_that_a_service_cannot_follow_are_refused() {
    let fixture = Fixture::new(vec![]);
    let service = fixture.service(spec("web")).await;
    refused(
        fixture.update_service(&service, spec("other"), 0).await,
        Code::Unimplemented,
        "renaming services is not supported",
    );
    let global = ServiceSpec {
        mode: Some(Mode::Global(GlobalService {})),
        ..spec("web")
    };
    refused(
        fixture.update_service(&service, global, 0).await,
        Code::Unimplemented,
        "service mode change is not allowed",
    );
    refused(
        fixture.update_service(&service, spec("web"), 1).await,
        Code::FailedPrecondition,
        &format!("service {} does not have a previous spec", service.id),
    );
    ask(fixture.update_service(&service, spec("web"), 0).await);
    refused(
        fixture.update_service(&service, spec("web"), 0).await,
        Code::Unknown,
        "update out of sequence",
    );
    let gone = Service {
        id: "gone".to_owned(),
        ..service
    };
    refused(
        fixture.update_service(&gone, spec("web"), 0).await,
        Code::NotFound,
        "service gone not found",
    );
}

#[tokio::test]
async fn every_update_runs_a_job_again() {
    let fixture = Fixture::new(vec![]);
    let job = ServiceSpec {
        mode: Some(Mode::GlobalJob(GlobalJob {})),
        ..spec("job")
    };
    let created = fixture.service(job.clone()).await;
    assert_eq!(created.job_status.unwrap().job_iteration.unwrap().index, 0);
    let updated = ask(fixture.update_service(&created, job, 0).await)
        .service
        .unwrap();
    assert_eq!(updated.job_status.unwrap().job_iteration.unwrap().index, 1);
    assert_eq!(fixture.service(spec("web")).await.job_status, None);
}

#[tokio::test]
async fn a_published_port_belongs_to_one_service() {
    let fixture = Fixture::new(vec![]);
    fixture.network("ingress", true).await;
    let service = fixture.service(published("web", 80, 0)).await;
    let text = |how: &str| {
        format!(
            "port '80' is already in use by service 'web' ({}) as {how}",
            service.id
        )
    };
    let taken = text("an ingress port");
    refused(
        fixture.create_service(published("b", 80, 0)).await,
        Code::InvalidArgument,
        &taken,
    );
    refused(
        fixture.create_service(published("b", 80, 1)).await,
        Code::InvalidArgument,
        &taken,
    );
    ask(fixture
        .update_service(&service, published("web", 80, 0), 0)
        .await);

    let host = fixture.service(published("host", 81, 1)).await;
    fixture.service(published("host2", 81, 1)).await;
    let answer = fixture.create_service(published("c", 81, 0)).await;
    let status = answer.unwrap_err();
    assert!(
        status.message().ends_with("as a host-published port"),
        "{status}"
    );
    assert!(status.message().contains(&host.id) || status.message().contains("host2"));
}

#[tokio::test]
async fn statuses_count_what_runs_and_what_should() {
    let fixture = Fixture::new(vec![]);
    let service = fixture.service(spec("web")).await;
    let of_mode = async |name: &str, mode: Mode| {
        let mode = Some(mode);
        fixture.service(ServiceSpec { mode, ..spec(name) }).await
    };
    let global = of_mode("all", Mode::Global(GlobalService {})).await;
    let job = of_mode("job", Mode::GlobalJob(GlobalJob {})).await;
    let lost = Node {
        id: "lost".to_owned(),
        status: Some(NodeStatus {
            state: node_status::State::Down.into(),
            ..Default::default()
        }),
        ..Default::default()
    };
    fixture.put(|tx| tx.create_node(lost)).await;
    let (running, complete) = (TaskState::Running, TaskState::Complete);
    for (id, service, node, state, desired) in [
        ("t1", &service.id, "", running, running),
        ("t2", &service.id, "", TaskState::Pending, running),
        ("t3", &global.id, "", running, running),
        ("t4", &global.id, "lost", running, TaskState::Shutdown),
        ("t5", &job.id, "", running, complete),
        ("t6", &job.id, "", complete, complete),
    ] {
        let task = Task {
            id: id.to_owned(),
            service_id: service.as_str().into(),
            node_id: node.into(),
            status: Some(TaskStatus::with_state(state)),
            desired_state: desired.into(),
            ..Default::default()
        };
        fixture.put(|tx| tx.create_task(task)).await;
    }
    let services = vec![service.id, global.id, job.id, "gone".to_owned()];
    let request = Request::new(ListServiceStatusesRequest { services });
    let statuses = ask(fixture.control.list_service_statuses(request).await).statuses;
    let counts: Vec<_> = statuses
        .iter()
        .map(|s| (s.running_tasks, s.desired_tasks, s.completed_tasks))
        .collect();
    assert_eq!(counts, [(1, 2, 0), (1, 1, 0), (1, 1, 1), (0, 0, 0)]);
}

#[tokio::test]
async fn a_spec_may_have_a_megabyte_and_a_half() {
    let fixture = Fixture::new(vec![]);
    let of_bytes = |bytes: usize| {
        with_container("web", |container| {
            container.env = vec![format!("LARGE={}", "x".repeat(bytes))];
        })
    };
    fixture.service(of_bytes(1_550_000)).await;
    let refusal = fixture
        .create_service(of_bytes(1_572_864))
        .await
        .unwrap_err();
    assert_eq!(refusal.code(), Code::InvalidArgument);
    assert!(
        refusal.message().contains("is larger than 1572864 bytes"),
        "{refusal}"
    );
}
