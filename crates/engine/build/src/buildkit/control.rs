//! What a client asks the daemon for: builds, their progress, the cache.

use futures::stream::{self, BoxStream, StreamExt as _};
use skep_async_trait::async_trait;
use skep_buildkit::control::control_server::Control;
use skep_buildkit::control::*;
use skep_grpc::Streaming;
use tokio::sync::mpsc;
use tokio_stream::wrappers::{BroadcastStream, ReceiverStream};
use tonic::{Request, Response, Status};

use super::run::status;
use super::{BuildKit, streams, usage, version};

/// The buffer size of a session that is tunneled through messages.
const SESSION_BYTES: usize = 1 << 20;
const QUEUED_MESSAGES: usize = 16;

type Answer<T> = Result<Response<T>, Status>;
type Answers<T> = BoxStream<'static, Result<T, Status>>;

/// BuildKit's service `Control`.
#[derive(Debug)]
pub(super) struct Service {
    pub buildkit: BuildKit,
}

#[async_trait]
impl Control for Service {
    type PruneStream = Answers<UsageRecord>;
    type StatusStream = Answers<StatusResponse>;
    type SessionStream = Answers<BytesMessage>;
    type ListenBuildHistoryStream = Answers<BuildHistoryEvent>;

    async fn disk_usage(&self, request: Request<DiskUsageRequest>) -> Answer<DiskUsageResponse> {
        let filters = usage::filters(&request.into_inner().filter);
        let mut record = Vec::new();
        for entry in self.buildkit.inner.builder.cache_entries().await {
            if entry
                .matches_all(&filters)
                .map_err(|error| status(&error))?
            {
                record.push(usage::record(entry));
            }
        }
        Ok(Response::new(DiskUsageResponse { record }))
    }

    async fn prune(&self, request: Request<PruneRequest>) -> Answer<Self::PruneStream> {
        let options = usage::options(&request.into_inner());
        let pruned = self.buildkit.inner.builder.prune(options).await;
        let pruned = pruned.map_err(|error| status(&error))?;
        let records = pruned.entries.into_iter().map(usage::record).map(Ok);
        Ok(Response::new(stream::iter(records).boxed()))
    }

    async fn solve(&self, request: Request<SolveRequest>) -> Answer<SolveResponse> {
        let exporter_response = self.buildkit.solve(request.into_inner()).await?;
        Ok(Response::new(SolveResponse { exporter_response }))
    }

    async fn status(&self, request: Request<StatusRequest>) -> Answer<Self::StatusStream> {
        let build = self
            .buildkit
            .inner
            .builds
            .get(&request.into_inner().r#ref)
            .await?;
        let messages = stream::unfold((build, 0), |(build, known)| async move {
            let message = build.next(known).await?;
            Some((Ok(StatusResponse::clone(&message)), (build, known + 1)))
        });
        Ok(Response::new(messages.boxed()))
    }

    /// Clients have a session in common for folders that several of their builds need.
    async fn session(
        &self,
        request: Request<Streaming<BytesMessage>>,
    ) -> Answer<Self::SessionStream> {
        let (metadata, _, messages) = request.into_parts();
        let headers = metadata.into_headers();
        let (session, stream) = tokio::io::duplex(SESSION_BYTES);
        let (reader, writer) = tokio::io::split(stream);
        let (answers, queue) = mpsc::channel(QUEUED_MESSAGES);
        let buildkit = self.buildkit.clone();
        skep_async::spawn(async move {
            let attached = buildkit.attach_session(&headers, session);
            let sent = streams::read_into(reader, answers, |data| Ok(BytesMessage { data }));
            let received = streams::write_from(messages, writer, |message| message.data);
            // Whichever ends first ends the others.
            tokio::select! {
                () = attached => {}
                () = sent => {}
                _ = received => {}
            }
        });
        Ok(Response::new(ReceiverStream::new(queue).boxed()))
    }

    async fn list_workers(&self, _: Request<ListWorkersRequest>) -> Answer<ListWorkersResponse> {
        let record = vec![self.buildkit.worker()];
        Ok(Response::new(ListWorkersResponse { record }))
    }

    async fn info(&self, _: Request<InfoRequest>) -> Answer<InfoResponse> {
        let buildkit_version = Some(version());
        Ok(Response::new(InfoResponse { buildkit_version }))
    }

    async fn listen_build_history(
        &self,
        request: Request<BuildHistoryRequest>,
    ) -> Answer<Self::ListenBuildHistoryStream> {
        let request = request.into_inner();
        let id = request.r#ref;
        let (known, events) = self.buildkit.inner.builds.history(request.active_only, &id);
        let known = stream::iter(known.into_iter().map(Ok));
        if request.early_exit {
            return Ok(Response::new(known.boxed()));
        }
        let later = BroadcastStream::new(events).filter_map(move |event| {
            // What a slow listener missed it may ask for again.
            let event = event.ok().filter(|event| {
                let record = event.record.as_ref();
                id.is_empty() || record.is_some_and(|record| record.r#ref == id)
            });
            std::future::ready(event.map(Ok))
        });
        Ok(Response::new(known.chain(later).boxed()))
    }

    async fn update_build_history(
        &self,
        request: Request<UpdateBuildHistoryRequest>,
    ) -> Answer<UpdateBuildHistoryResponse> {
        let request = request.into_inner();
        // There is nothing to finalize: no traces are kept.
        if !request.finalize {
            let builds = &self.buildkit.inner.builds;
            builds.update(&request.r#ref, request.pinned, request.delete)?;
        }
        Ok(Response::new(UpdateBuildHistoryResponse {}))
    }
}
