//! A build that its client drives step by step, as buildx does: it asks for the Dockerfile to be built, looks
//! at the result, and declares the build finished.

use std::sync::Arc;

use skep_async_trait::async_trait;
use skep_buildkit::apicaps::ApiCap;
use skep_buildkit::failure;
use skep_buildkit::gateway::llb_bridge_server::LlbBridge;
use skep_buildkit::gateway::*;
use skep_buildkit::names;
use tonic::{Request, Response, Status};

use super::BuildKit;
use super::build::Build;
use super::result_graph::result_of;
use super::source::source_address;

type Answer<T> = Result<Response<T>, Status>;

/// What clients may ask of the gateway, by BuildKit's names.
const GATEWAY_CAPABILITIES: [&str; 14] = [
    "solve.base",
    "return",
    "readfile",
    "statfile",
    "returnmap",
    "proto.refarray",
    "reference.output",
    "importcaches",
    "frontend.inputs",
    "frontend.caps",
    "gateway.solve.metadata",
    "gateway.solve.evaluate",
    "gateway.evaluate",
    "gateway.warnings",
];
/// What steps of builds can have, by BuildKit's names.
const LLB_CAPABILITIES: [&str; 43] = [
    "source.image",
    "source.image.resolvemode",
    "source.local",
    "source.local.unique",
    "source.local.sessionid",
    "source.local.includepatterns",
    "source.local.followpaths",
    "source.local.excludepatterns",
    "source.local.sharedkeyhint",
    "source.git",
    "source.git.keepgitdir",
    "source.git.fullurl",
    "source.git.httpauth",
    "source.git.knownsshhosts",
    "source.git.mountsshsock",
    "source.git.subdir",
    "source.git.checksum",
    "source.git.skipsubmodules",
    "source.http",
    "source.http.checksum",
    "source.http.perm",
    "source.http.uidgid",
    "source.http.auth",
    "exec.meta.base",
    "exec.meta.network",
    "exec.meta.proxyenv",
    "exec.meta.security",
    "exec.meta.ulimit",
    "exec.mount.bind",
    "exec.mount.cache",
    "exec.mount.cache.sharing",
    "exec.mount.secret",
    "exec.mount.ssh",
    "exec.mount.tmpfs",
    "file.base",
    "constraints",
    "platform",
    "meta.ignorecache",
    "meta.description",
    "exporter.image.annotations",
    "exporter.image.attestations",
    "exporter.sourcedateepoch",
    "exporter.multiple",
];

/// BuildKit's service `LLBBridge`.
#[derive(Debug)]
pub(super) struct Service {
    pub buildkit: BuildKit,
}

impl Service {
    async fn build<T>(&self, request: &Request<T>) -> Result<Arc<Build>, Status> {
        let id = request.metadata().get(names::BUILD_ID);
        let id = id.and_then(|id| id.to_str().ok());
        let id = id.ok_or_else(|| Status::invalid_argument("no buildid found in context"))?;
        self.buildkit.inner.builds.get(id).await
    }
}

fn unsupported<T>(what: &str) -> Answer<T> {
    Err(Status::unimplemented(format!("{what} is not supported")))
}

#[async_trait]
impl LlbBridge for Service {
    async fn resolve_image_config(
        &self,
        _: Request<ResolveImageConfigRequest>,
    ) -> Answer<ResolveImageConfigResponse> {
        unsupported("asking a build for an image's configuration")
    }

    async fn solve(&self, request: Request<SolveRequest>) -> Answer<SolveResponse> {
        let build = self.build(&request).await?;
        let request = request.into_inner();
        let graph = request.definition.as_ref();
        let graph = graph.filter(|_| request.frontend.is_empty());
        if let Some(address) = graph.and_then(source_address) {
            let result = Some(self.buildkit.fetch(&build, address).await?);
            return Ok(Response::new(SolveResponse {
                r#ref: String::new(),
                result,
            }));
        }
        let inputs = self
            .buildkit
            .inner
            .builds
            .inputs(&request.frontend_inputs)?;
        let attributes = request.frontend_opt;
        let run = self
            .buildkit
            .run(&build, &request.frontend, attributes, inputs);
        let built = run.await?;
        *build.solved.lock() = built.attributes;
        let outputs: Vec<Arc<_>> = built.outputs.into_iter().map(Arc::new).collect();
        let result = match built.answer.is_empty() {
            true => result_of(&outputs),
            false => SolveResult {
                kind: None,
                metadata: built.answer,
            },
        };
        build.outputs.lock().extend(outputs);
        Ok(Response::new(SolveResponse {
            r#ref: String::new(),
            result: Some(result),
        }))
    }

    async fn read_file(&self, request: Request<ReadFileRequest>) -> Answer<ReadFileResponse> {
        let build = self.build(&request).await?;
        let data = build.read(&request.get_ref().file_path)?;
        Ok(Response::new(ReadFileResponse { data }))
    }

    async fn read_dir(&self, _: Request<ReadDirRequest>) -> Answer<ReadDirResponse> {
        unsupported("listing folders of a build's result")
    }

    async fn stat_file(&self, request: Request<StatFileRequest>) -> Answer<StatFileResponse> {
        let build = self.build(&request).await?;
        let stat = Some(build.stat(&request.get_ref().path)?);
        Ok(Response::new(StatFileResponse { stat }))
    }

    async fn evaluate(&self, _: Request<EvaluateRequest>) -> Answer<EvaluateResponse> {
        // Results are always whole.
        Ok(Response::new(EvaluateResponse {}))
    }

    async fn ping(&self, request: Request<PingRequest>) -> Answer<PongResponse> {
        self.build(&request).await?;
        let capability = |id: &&str| ApiCap {
            id: (*id).to_owned(),
            enabled: true,
        };
        Ok(Response::new(PongResponse {
            frontend_api_caps: GATEWAY_CAPABILITIES.iter().map(capability).collect(),
            llb_caps: LLB_CAPABILITIES.iter().map(capability).collect(),
            workers: vec![self.buildkit.worker()],
        }))
    }

    async fn r#return(&self, request: Request<ReturnRequest>) -> Answer<ReturnResponse> {
        let build = self.build(&request).await?;
        let outcome = match request.into_inner().error {
            Some(error) => Err(failure::from_message(&error)),
            None => Ok(()),
        };
        build.returned.send_replace(Some(outcome));
        Ok(Response::new(ReturnResponse {}))
    }

    async fn inputs(&self, _: Request<InputsRequest>) -> Answer<InputsResponse> {
        Ok(Response::new(InputsResponse::default()))
    }

    async fn warn(&self, _: Request<WarnRequest>) -> Answer<WarnResponse> {
        // The client shows its own warnings by itself.
        Ok(Response::new(WarnResponse {}))
    }
}
