//! Streams that a worker may not read, or no longer.

use skep_objects::swarmkit::{
    ListenSubscriptionsRequest, LogContext, LogMessage, LogSelector, LogSubscriptionOptions,
    PublishLogsMessage, RemoveNodeRequest, SubscribeLogsRequest,
};
use skep_rpc::swarmkit::log_broker_client::LogBrokerClient;
use skep_rpc::swarmkit::logs_client::LogsClient;

use super::{Worker, denied, service_with_secret};
use crate::manager::tests::*;

/// Creates the task that attaches a container of the node to a network.
pub(super) async fn attachment_of(fixture: &Fixture, node: &Worker) -> String {
    use skep_objects::swarmkit::{NetworkAttachmentSpec, TaskSpec};
    let task = Task {
        id: "attachment1".to_owned(),
        node_id: node.id().into(),
        spec: Some(
            TaskSpec {
                runtime: Some(Runtime::Attachment(NetworkAttachmentSpec::default())),
                ..Default::default()
            }
            .into(),
        ),
        ..Default::default()
    };
    let created = fixture
        .manager
        .store()
        .update(|tx| tx.create_task(task).map(|_| ()));
    created.await.unwrap();
    "attachment1".to_owned()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_worker_hears_of_no_other_nodes_logs_and_writes_into_none() {
    within(async {
        let fixture = founded().await;
        let (good, bad) = (Worker::join(&fixture).await, Worker::join(&fixture).await);
        service_with_secret(&fixture, "mine", good.id()).await;
        let task = fixture
            .task(|task| task.node_id == good.id() && task.observed_state() >= TaskState::Assigned)
            .await;
        let mut listening = Vec::new();
        for worker in [&good, &bad] {
            let mut client = LogBrokerClient::new(worker.channel.clone());
            let request = ListenSubscriptionsRequest::default();
            listening.push(
                client
                    .listen_subscriptions(request)
                    .await
                    .unwrap()
                    .into_inner(),
            );
        }
        let local = skep_rpc::connect_local(&fixture.manager.local_dialer()).unwrap();
        let request = SubscribeLogsRequest {
            selector: Some(LogSelector {
                service_ids: vec![task.service_id.to_string()],
                ..Default::default()
            }),
            // Only subscriptions that follow ask nodes whose tasks have not run yet.
            options: Some(LogSubscriptionOptions {
                follow: true,
                ..Default::default()
            }),
        };
        let mut lines = LogsClient::new(local)
            .subscribe_logs(request)
            .await
            .unwrap()
            .into_inner();
        let asked = listening[0].message().await.unwrap().unwrap();
        let publish = |worker: &Worker, node: &str| {
            let context = LogContext {
                service_id: task.service_id.to_string(),
                task_id: task.id.clone(),
                node_id: node.to_owned(),
            };
            let message = PublishLogsMessage {
                subscription_id: asked.id.clone(),
                messages: vec![LogMessage {
                    context: Some(context),
                    data: b"line".to_vec(),
                    ..Default::default()
                }],
                close: true,
            };
            let mut client = LogBrokerClient::new(worker.channel.clone());
            async move { client.publish_logs(tokio_stream::once(message)).await }
        };
        for node in [bad.id(), good.id()] {
            let refused = publish(&bad, node).await.unwrap_err();
            assert_eq!(refused.message(), "no such subscription");
        }
        denied(publish(&good, bad.id()).await);
        publish(&good, good.id()).await.unwrap();
        let heard = lines.message().await.unwrap().unwrap();
        assert_eq!(
            heard.messages[0].context.as_ref().unwrap().node_id,
            good.id()
        );
        let told = tokio::time::timeout(Wait::from_millis(50), listening[1].message()).await;
        assert!(told.is_err(), "{told:?}");
        fixture.manager.stop().await;
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_removed_node_is_refused_at_once_and_its_streams_end() {
    within(async {
        let fixture = founded().await;
        let mut worker = Worker::join(&fixture).await;
        let mut assignments = worker.assignments().await;
        assignments.message().await.unwrap().unwrap();
        let mut logs = LogBrokerClient::new(worker.channel.clone())
            .listen_subscriptions(ListenSubscriptionsRequest::default())
            .await
            .unwrap()
            .into_inner();
        let request = RemoveNodeRequest {
            node_id: worker.id().to_owned(),
            force: true,
        };
        let control = fixture.manager.control();
        control.remove_node(Request::new(request)).await.unwrap();
        while worker.messages.message().await.is_ok_and(|m| m.is_some()) {}
        while assignments.message().await.is_ok_and(|m| m.is_some()) {}
        while logs.message().await.is_ok_and(|m| m.is_some()) {}
        let beat = HeartbeatRequest {
            session_id: worker.session.clone(),
        };
        denied(worker.dispatcher().heartbeat(beat).await);
        let request = SessionRequest::default();
        denied(worker.dispatcher().session(request).await);
        // The removed node gets no new certificate, although its old one has not expired.
        let roots = worker.identity.current();
        let renewed = skep_rpc::renew_certificate(
            worker.channel.clone(),
            Some(&fixture.manager.listen_addr().to_string()),
            roots.roots(),
        )
        .await;
        assert!(renewed.is_err());
        let view = fixture.manager.store().view();
        let cluster = view.the_cluster().unwrap();
        let entry = &cluster.blacklisted_certificates[worker.id()];
        assert!(entry.expiry.is_some());
        fixture.manager.stop().await;
    })
    .await;
}
