//! Asks the leader which of the images that are here for tasks are unneeded, and removes them.

use std::convert::Infallible;
use std::time::Duration;

use skep_agent::ManagerSession;
use skep_async::spawn_blocking;
use skep_image::Images;
use skep_objects::skep_v1::{UnneededRequest, UnusedImage};
use skep_rpc::{CALL_TIMEOUT, skep_v1::images_client::ImagesClient};
use tokio::time::{sleep, timeout};

/// Services and containers go without a change of the images.
const CHECK_INTERVAL: Duration = Duration::from_secs(300);
/// Short, so that each of many quick builds is seen while it is needed.
const BATCH_DELAY: Duration = Duration::from_millis(250);

pub(crate) async fn run(images: &Images, session: &ManagerSession) -> Infallible {
    let mut changes = images.changes();
    loop {
        let _ = timeout(CHECK_INTERVAL, changes.changed()).await;
        sleep(BATCH_DELAY).await;
        changes.borrow_and_update();
        if let Err(error) = collect(images.clone(), session).await {
            tracing::debug!(%error, "the leader did not name the unneeded images; all are kept");
        }
    }
}

async fn collect(
    images: Images,
    session: &ManagerSession,
) -> Result<(), Box<dyn std::error::Error + Send + Sync>> {
    let own = images.clone();
    let mut candidates = spawn_blocking(move || own.gc_candidates()).await?;
    if candidates.is_empty() {
        return Ok(());
    }
    let mut request = UnneededRequest {
        session_id: session.id.clone(),
        images: Vec::new(),
    };
    for (id, names) in candidates.clone() {
        request.images.push(UnusedImage {
            id,
            names,
            goes: false,
        });
    }
    let mut client = ImagesClient::new(session.channel.clone());
    let answer = timeout(CALL_TIMEOUT, client.unneeded(request)).await??;
    let removal = spawn_blocking(move || {
        for image in answer.into_inner().images {
            candidates.remove(&image.id);
            if let Err(error) = images.collect_unneeded(&image.id, image.is_replaced) {
                tracing::warn!(image.id = %image.id, %error, "removing an unneeded image failed");
            }
        }
        candidates.keys().for_each(|id| images.mark_deployed(id));
    });
    Ok(removal.await?)
}
