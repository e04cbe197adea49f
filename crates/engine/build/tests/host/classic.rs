//! What a cancelled build of the legacy builder leaves.

use std::io::Cursor;
use std::time::Duration;

use skep_build::classic::{ClassicBuild, ClassicRequest};
use skep_engine::Phase;

use crate::bench::{Bench, request};

fn context(dockerfile: &str) -> Cursor<Vec<u8>> {
    let mut tar = tar::Builder::new(Vec::new());
    let mut header = tar::Header::new_gnu();
    header.set_size(dockerfile.len() as u64);
    tar.append_data(&mut header, "Dockerfile", dockerfile.as_bytes())
        .unwrap();
    Cursor::new(tar.into_inner().unwrap())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cancelled_build_removes_its_container_in_every_phase() {
    let bench = Bench::new().await;
    let uploads = tempfile::tempdir().unwrap();
    let phases = [
        (Phase::Created, "sleep 999"),
        (Phase::Running, "sleep 999"),
        (Phase::Removing, "true"),
    ];
    for (round, (phase, command)) in phases.repeat(5).into_iter().enumerate() {
        let (_, mut events) = bench.engine.events().subscribe();
        let request = ClassicRequest {
            request: request("t", &[("force-network-mode", "none")]),
            uploads: uploads.path().to_owned(),
            ..ClassicRequest::default()
        };
        let context = context(&format!("FROM busybox\nRUN {command} # {round}\n"));
        let build = ClassicBuild::spawn(bench.builder.clone(), request, context);
        let cancel = async {
            let created = loop {
                let event = events.recv().await.unwrap();
                if event.kind == "container" && event.action == "create" {
                    break event;
                }
            };
            // A short step may be over already.
            if let Ok(mut status) = bench.engine.watch_container(&created.actor.id) {
                let is_due = |now| phase == Phase::Created || now == phase || now == Phase::Removed;
                status.wait_for(|it| is_due(it.phase)).await.unwrap();
            }
            drop(build);
            while events.recv().await.unwrap().action != "destroy" {}
        };
        let removed = tokio::time::timeout(Duration::from_secs(60), cancel).await;
        assert!(removed.is_ok(), "cancelled in the phase {phase:?}");
        assert!(bench.engine.images().count_users().is_empty());
    }
}
