//! The gRPC service Images.

use skep_manager::{Sessions, support::LeaderPart};
use skep_objects::skep_v1::{
    AdmitRequest, AdmitResponse, ImageReport, ImageReportAnswer, LastCopiesRequest,
    LastCopiesResponse, LocateRequest, LocateResponse, UnneededRequest, UnneededResponse,
};
use skep_rpc::{caller_of, skep_v1::images_server};
use tokio::time::Instant;
use tonic::{Request, Response, Status};

use super::ImageParts;
use super::holders::{Part, PartsReport};
use super::needs::unneeded_images;

/// Nodes that one request may say did not give a part.
const MAX_FAILED: usize = 64;

/// The service. It uses what the leader knows while this manager leads.
#[derive(Debug, Clone)]
pub(crate) struct ImagesServer {
    images: LeaderPart<ImageParts>,
    sessions: Sessions,
}

impl ImagesServer {
    /// Creates the service. Only nodes that have a session with the dispatcher may report.
    pub fn new(images: LeaderPart<ImageParts>, sessions: Sessions) -> Self {
        Self { images, sessions }
    }
}

#[skep_async_trait::async_trait]
impl images_server::Images for ImagesServer {
    async fn report(
        &self,
        request: Request<ImageReport>,
    ) -> Result<Response<ImageReportAnswer>, Status> {
        let images = self.images.get()?;
        let node = caller_of(&request)?.node_id;
        let report = request.into_inner();
        let ended = self.sessions.check(&node, &report.session_id)?;
        let report = PartsReport {
            is_complete: report.complete,
            added: parts(report.added),
            removed: parts(report.removed),
            tags: report.tags,
            address: report.addr.parse().ok(),
        };
        images.report(&node, report, ended);
        Ok(Response::new(ImageReportAnswer {}))
    }

    async fn locate(
        &self,
        request: Request<LocateRequest>,
    ) -> Result<Response<LocateResponse>, Status> {
        let images = self.images.get()?;
        let node = caller_of(&request)?.node_id;
        let mut request = request.into_inner();
        let part = Part::try_from(request.part);
        let part = part.map_err(|_| Status::invalid_argument("a digest has 32 bytes"))?;
        request.failed.truncate(MAX_FAILED);
        images.heard_all().await;
        if request.newest {
            let (holder, tag) = images.holders().newest(&node, &part).unzip();
            let holder = holder.and_then(|holder| images.describe(&holder));
            return Ok(Response::new(LocateResponse {
                holder,
                tag: tag.flatten(),
            }));
        }
        let found =
            images
                .holders()
                .locate(&node, part, request.small, &request.failed, Instant::now());
        let holder = found.and_then(|holder| images.describe(&holder));
        Ok(Response::new(LocateResponse { holder, tag: None }))
    }

    async fn admit(
        &self,
        request: Request<AdmitRequest>,
    ) -> Result<Response<AdmitResponse>, Status> {
        let admitted = self.images.get()?.admits(&request.into_inner());
        Ok(Response::new(AdmitResponse { admitted }))
    }

    async fn last_copies(
        &self,
        request: Request<LastCopiesRequest>,
    ) -> Result<Response<LastCopiesResponse>, Status> {
        let images = self.images.get()?;
        let node = caller_of(&request)?.node_id;
        // Copies that a new leader has not heard of would seem to be missing.
        images.heard_all().await;
        let images = images.last_copies(&node, &request.into_inner(), Instant::now());
        let images = images.map_err(|it| Status::failed_precondition(it.to_string()))?;
        Ok(Response::new(LastCopiesResponse { images }))
    }

    async fn unneeded(
        &self,
        request: Request<UnneededRequest>,
    ) -> Result<Response<UnneededResponse>, Status> {
        let view = self.images.get()?.store.view();
        let node = caller_of(&request)?.node_id;
        let request = request.into_inner();
        // A deposed leader does not know what its successor has assigned to the node.
        self.sessions.check(&node, &request.session_id)?;
        let images = unneeded_images(&view, &request.images);
        let images = images.map_err(|it| Status::failed_precondition(it.to_string()))?;
        Ok(Response::new(UnneededResponse { images }))
    }
}

/// Invalid digests are skipped.
fn parts(given: Vec<Vec<u8>>) -> Vec<Part> {
    let parts = given.into_iter();
    parts
        .filter_map(|bytes| Part::try_from(bytes).ok())
        .collect()
}
