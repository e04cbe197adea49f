//! Asks the managers which node has a part of an image, for the pulls of this host.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures::FutureExt as _;
use futures::future::BoxFuture;
use skep_image::{LastCopy, NamedImage, Neighbour, Neighbours, SwarmTag, TagInfo};
use skep_objects::skep_v1::{
    LastCopiesRequest, LocateRequest, LocateResponse, PartHolder, UnusedImage,
};
use skep_rpc::{CALL_TIMEOUT, node_client_config, skep_v1::images_client::ImagesClient};
use tokio::time::timeout;

use super::{ImageExchange, part_of};

/// How long it may take until the managers know of an image that was made here.
const REPORT_TIMEOUT: Duration = Duration::from_secs(1);

impl ImageExchange {
    async fn ask(&self, digest: &str, small: bool, failed: &[String]) -> Option<Neighbour> {
        let request = LocateRequest {
            part: part_of(digest)?,
            small,
            failed: failed.to_vec(),
            newest: false,
        };
        self.neighbour(self.locate_part(request).await?.holder?)
            .await
    }

    async fn locate_part(&self, request: LocateRequest) -> Option<LocateResponse> {
        self.ask_leader(
            request,
            |mut client, it| async move { client.locate(it).await },
        )
        .await
    }

    async fn neighbour(&self, holder: PartHolder) -> Option<Neighbour> {
        self.identity.dialer().settle(Some(&holder.node_id)).await;
        let advertised = holder.addr.parse().ok()?;
        let target = self
            .identity
            .dialer()
            .target(&holder.node_id, advertised)
            .ok()?;
        Some(Neighbour {
            addr: target.addr,
            runtime: target.runtime,
            id: holder.node_id,
            hostname: holder.hostname,
            asker: self.identity.node_id().to_owned(),
            tls: Arc::new(node_client_config(&self.identity)),
        })
    }
}

impl Neighbours for ImageExchange {
    fn locate<'a>(
        &'a self,
        digest: &'a str,
        is_small: bool,
        failed: &'a [String],
    ) -> BoxFuture<'a, Option<Neighbour>> {
        self.ask(digest, is_small, failed).boxed()
    }

    fn locate_for_client<'a>(
        &'a self,
        digest: &'a str,
        failed: &'a [String],
    ) -> BoxFuture<'a, Option<Neighbour>> {
        async move {
            // Listing this node as a failed source tells the managers that it only forwards the part and does not keep it.
            let own = [self.identity.node_id().to_owned()];
            self.ask(digest, true, &[&own, failed].concat()).await
        }
        .boxed()
    }

    fn newest_tag<'a>(&'a self, tag: &'a str) -> BoxFuture<'a, Option<SwarmTag>> {
        async move {
            let request = LocateRequest {
                part: part_of(tag)?,
                small: true,
                failed: vec![self.identity.node_id().to_owned()],
                newest: true,
            };
            let answer = self.locate_part(request).await?;
            let tag = answer.tag.unwrap_or_default();
            Some(SwarmTag {
                info: TagInfo {
                    unix_nanos: tag.unix_nanos,
                    is_built: tag.is_built,
                    ..TagInfo::default()
                },
                node: Some(self.neighbour(answer.holder?).await?),
            })
        }
        .boxed()
    }

    fn last_copies(&self, images: Vec<NamedImage>) -> BoxFuture<'_, Option<Vec<LastCopy>>> {
        async {
            if self.is_dockerd.load(Ordering::Relaxed) {
                return Some(Vec::new());
            }
            let managers = self.managers.borrow().clone()?;
            let images = images.into_iter().map(|image| UnusedImage {
                id: image.id,
                names: image.names,
                goes: image.goes,
            });
            let request = LastCopiesRequest {
                images: images.collect(),
            };
            let mut client = ImagesClient::new(managers);
            let answer = timeout(CALL_TIMEOUT, client.last_copies(request)).await;
            let copies = answer.ok()?.ok()?.into_inner().images.into_iter();
            let copies = copies.map(|copy| LastCopy {
                id: copy.id,
                service: copy.service,
                image: copy.image,
            });
            Some(copies.collect())
        }
        .boxed()
    }

    fn told(&self) -> BoxFuture<'_, ()> {
        async {
            if self.managers.borrow().is_none() {
                return;
            }
            let now = *self.images.changes().borrow();
            let mut told = self.told.subscribe();
            if *told.borrow() < now {
                self.hurry.notify_one();
            }
            let _ = timeout(REPORT_TIMEOUT, told.wait_for(|told| *told >= now)).await;
        }
        .boxed()
    }
}
