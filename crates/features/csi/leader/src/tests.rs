//! Calls are made, made again, and end with the leadership.

use std::time::Duration;

use parking_lot::Mutex;
use skep_objects::swarmkit::{Annotations, Node, NodeDescription, VolumeInfo, VolumeSpec};
use skep_objects::volume_notes::{self, Note};
use skep_store::Watch;

use super::*;

/// Fails as often as configured, and then does all.
#[derive(Default)]
struct FakeControllers {
    failures: Mutex<u32>,
    made: Mutex<Vec<VolumeCall>>,
}

#[async_trait]
impl Controllers for FakeControllers {
    fn has_driver(&self, _view: &View, _volume: &Volume) -> bool {
        true
    }

    async fn make(
        &self,
        _view: &View,
        _volume: &Volume,
        call: &VolumeCall,
    ) -> Result<Answer, CallError> {
        self.made.lock().push(call.clone());
        let mut failures = self.failures.lock();
        if *failures > 0 {
            *failures -= 1;
            return Err(CallError {
                text: "storage is full".to_owned(),
                is_final: false,
            });
        }
        Ok(match call {
            VolumeCall::Create => Answer::Created(VolumeInfo {
                volume_id: "disk".to_owned(),
                ..Default::default()
            }),
            _ => Answer::Deleted,
        })
    }
}

fn volume() -> Volume {
    Volume {
        id: "v".to_owned(),
        spec: Some(VolumeSpec {
            annotations: Some(Annotations::named("data")),
            ..Default::default()
        }),
        ..Default::default()
    }
}

async fn wait_for(watch: &mut Watch, is_meant: impl Fn(&View) -> bool) {
    while !is_meant(watch.view()) {
        assert!(watch.recv_commit().await.is_some(), "the store is open");
    }
}

fn problem(view: &View) -> Option<String> {
    let volume = view.volume("v")?;
    volume_notes::read(volume, Note::Problem).map(str::to_owned)
}

fn is_created(view: &View) -> bool {
    let volume = view.volume("v");
    volume.is_some_and(|volume| volume.volume_info.is_some())
}

#[tokio::test(start_paused = true)]
async fn a_call_that_fails_is_made_again_and_says_why_meanwhile() {
    let store = Store::in_memory();
    let (_, mut watch) = store.watch();
    let controllers = Arc::new(FakeControllers::default());
    *controllers.failures.lock() = 2;
    let stop = CancellationToken::new();
    let running = skep_async::spawn(run(
        store.clone(),
        controllers.clone(),
        skep_supervisor::Supervisor::default().register("test"),
        stop.clone(),
    ));
    store.update(|tx| tx.create_volume(volume())).await.unwrap();
    wait_for(&mut watch, |view| problem(view).is_some()).await;
    assert_eq!(problem(watch.view()).unwrap(), "storage is full");
    wait_for(&mut watch, is_created).await;
    assert_eq!(problem(watch.view()), None);
    store
        .update(|tx| tx.edit_volume("v", |volume| volume.pending_delete = true))
        .await
        .unwrap();
    wait_for(&mut watch, |view| view.volume("v").is_none()).await;
    let made = controllers.made.lock().clone();
    let create = VolumeCall::Create;
    let expected = [create.clone(), create.clone(), create, VolumeCall::Delete];
    assert_eq!(made, expected);
    stop.cancel();
    running.await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_new_driver_is_asked_at_once() {
    let store = Store::in_memory();
    let (_, mut watch) = store.watch();
    let node = Node {
        id: "n1".to_owned(),
        ..Default::default()
    };
    store.update(|tx| tx.create_node(node)).await.unwrap();
    store.update(|tx| tx.create_volume(volume())).await.unwrap();
    let controllers = Arc::new(FakeControllers::default());
    *controllers.failures.lock() = 8;
    let stop = CancellationToken::new();
    let running = skep_async::spawn(run(
        store.clone(),
        controllers.clone(),
        skep_supervisor::Supervisor::default().register("test"),
        stop.clone(),
    ));
    // By now the next try is a minute away.
    while *controllers.failures.lock() > 0 {
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    let start = Instant::now();
    let describe = |tx: &mut Tx| {
        tx.edit_node("n1", |node| {
            node.description = Some(NodeDescription::default());
        })
    };
    store.update(describe).await.unwrap();
    wait_for(&mut watch, is_created).await;
    assert!(start.elapsed() < Duration::from_secs(1));
    stop.cancel();
    running.await.unwrap();
}
