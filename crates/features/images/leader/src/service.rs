//! Plugs the feature into the manager.

use skep_api::{ImagePresence, LocateImage};
use skep_async_trait::async_trait;
use skep_manager::support::{LeaderPart, is_down};
use skep_manager::{Diagnostics, LeaderService, ReadHooks, Sessions, Term, WriteHooks};
use skep_rpc::skep_v1::images_server::ImagesServer as ImagesGrpc;
use skep_store::records::{Record as _, UnreadableRecord};
use skep_store::{Store, View};
use skep_supervisor::{ServiceError, StatusHandle};
use tokio::time::Instant;
use tonic::service::RoutesBuilder;

use crate::server::ImagesServer;
use crate::tags::Tag;
use crate::{ImageParts, lost_tags, part_of};

/// Knows which nodes have which layers.
#[derive(Debug, Clone)]
pub struct ImagesLeader(LeaderPart<ImageParts>);

impl Default for ImagesLeader {
    fn default() -> Self {
        Self(LeaderPart::new("list of the nodes' images"))
    }
}

impl ImagesLeader {
    /// Whether `node` is the only one that has the image with this digest. False while that is unknown.
    pub async fn is_only_copy(&self, node: &str, digest: &str) -> bool {
        let (Ok(parts), Some(part)) = (self.0.get(), part_of(digest)) else {
            return false;
        };
        parts.heard_all().await;
        !parts.holders().has_other(node, &[part], Instant::now())
    }
}

impl LocateImage for ImagesLeader {
    fn presence(&self, digest: &str) -> ImagePresence {
        let (Ok(parts), Some(part)) = (self.0.get(), part_of(digest)) else {
            return ImagePresence::Unknown;
        };
        let view = parts.store.view();
        let nodes = view
            .nodes()
            .filter(|node| !is_down(node) && !node.runs_dockerd());
        parts
            .holders()
            .presence(&part, nodes.map(|node| node.id.as_str()))
    }
}

#[async_trait]
impl LeaderService for ImagesLeader {
    fn name(&self) -> &'static str {
        "image index"
    }

    fn add_routes(&self, routes: &mut RoutesBuilder, sessions: &Sessions) {
        routes.add_service(ImagesGrpc::new(ImagesServer::new(
            self.0.clone(),
            sessions.clone(),
        )));
    }

    fn begin_term(&self, store: &Store) {
        self.0.set(Some(ImageParts::new(store.clone())));
    }

    fn end_term(&self) {
        self.0.set(None);
    }

    async fn run(&self, term: &Term, status: &StatusHandle) -> Result<(), ServiceError> {
        let parts = self.0.get()?;
        parts.heard_all().await;
        status.succeeded();
        // The rest of its work is done in calls of nodes.
        term.stop
            .run_until_cancelled(lost_tags::watch(&parts, status))
            .await;
        Ok(())
    }
}

impl WriteHooks for ImagesLeader {}

impl ReadHooks for ImagesLeader {}

impl Diagnostics for ImagesLeader {
    fn unreadable_records(&self, view: &View) -> Vec<UnreadableRecord> {
        Tag::unreadable(view)
    }
}
