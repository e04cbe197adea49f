//! A client of the control API. It repeats a request that an election has interrupted. A scenario has one service, or
//! one stack.

use skep_manager::parts::ControlServer;
use skep_objects::jobs::Run;
use skep_objects::release::Release;
use skep_objects::swarmkit::node_spec::Availability;
use skep_objects::swarmkit::service_spec::Mode;
use skep_objects::swarmkit::{
    Annotations, ContainerSpec, CreateServiceRequest, GetServiceRequest, ReplicatedJob,
    ReplicatedService, Service, ServiceSpec, TaskSpec, UpdateNodeRequest, UpdateServiceRequest,
};
use skep_releases::messages::{Action, Query, Submission};
use skep_rpc::skep_v1::releases_client::ReleasesClient;
use skep_rpc::swarmkit::control_server::Control as _;
use tonic::{Code, Request, Status};

use super::Swarm;

const NAME: &str = "app";
pub const STACK: &str = "shop";
const MAX_RETRIES: usize = 10;

impl Swarm<'_> {
    pub fn create(&mut self, spec: &ServiceSpec) {
        self.retry(|swarm| {
            let spec = Some(spec.clone());
            let (control, request) = (swarm.control(), Request::new(CreateServiceRequest { spec }));
            match swarm.complete(async move { control.create_service(request).await }) {
                Err(status) if status.code() == Code::AlreadyExists => Ok(()),
                other => other.map(drop),
            }
        });
    }

    pub fn update(&mut self, spec: &ServiceSpec) {
        self.retry(|swarm| swarm.try_update(&swarm.inspect(), spec));
    }

    /// One request of a client that has read the service as `read`.
    pub fn try_update(&mut self, read: &Service, spec: &ServiceSpec) -> Result<(), Status> {
        let request = Request::new(UpdateServiceRequest {
            service_id: read.id.clone(),
            service_version: read.meta.as_ref().unwrap().version,
            spec: Some(spec.clone()),
            ..UpdateServiceRequest::default()
        });
        let control = self.control();
        self.complete(async move { control.update_service(request).await.map(drop) })
    }

    /// Returns the number of the release, or why it was refused.
    pub fn submit(&mut self, action: Action) -> Result<u64, String> {
        let text = serde_json::to_vec(&Submission {
            deployer: None,
            stack: STACK.to_owned(),
            action,
        })
        .unwrap();
        let mut answer = Err(String::new());
        for _ in 0..MAX_RETRIES {
            let (mut client, text) = (
                ReleasesClient::new(self.managers.serving().unwrap().routes.clone()),
                text.clone(),
            );
            answer = answer.or_else(|_| {
                let answer = self.complete(async move { client.submit(text).await });
                answer
                    .map(|it| serde_json::from_slice(it.get_ref()).unwrap())
                    .map_err(|it| it.message().to_owned())
            });
        }
        answer
    }

    /// The newest first. Empty until a new leader serves them.
    pub fn releases(&self) -> Vec<Release> {
        let query = Query {
            stack: STACK.to_owned(),
            number: None,
            after_lines: None,
        };
        let mut client = ReleasesClient::new(self.managers.serving().unwrap().routes.clone());
        let answer = self
            .runtime
            .block_on(client.list(serde_json::to_vec(&query).unwrap()));
        answer
            .map(|it| serde_json::from_slice(it.get_ref()).unwrap())
            .unwrap_or_default()
    }

    pub fn drain(&mut self, id: &str) {
        self.set_availability(id, Availability::Drain);
    }

    pub fn set_availability(&mut self, id: &str, availability: Availability) {
        self.retry(|swarm| {
            let node = swarm.view().node(id).unwrap().clone();
            let mut spec = node.spec.clone().unwrap();
            spec.set_availability(availability);
            let request = Request::new(UpdateNodeRequest {
                node_id: id.to_owned(),
                node_version: node.meta.as_ref().unwrap().version,
                spec: Some(spec),
            });
            let control = swarm.control();
            swarm.complete(async move { control.update_node(request).await.map(drop) })
        });
    }

    pub fn inspect(&self) -> Service {
        let request = Request::new(GetServiceRequest {
            service_id: self.view().service_by_name(NAME).unwrap().id.clone(),
            ..GetServiceRequest::default()
        });
        let answer = self.runtime.block_on(self.control().get_service(request));
        answer.unwrap().into_inner().service.unwrap()
    }

    /// The service's scheduled runs and hooks, the oldest first.
    pub fn runs(&self) -> Vec<Run> {
        let view = self.view();
        let all = skep_jobs::runs(&view, view.service_by_name(NAME).unwrap());
        all.unwrap().runs.into_iter().rev().collect()
    }

    pub(super) fn control(&self) -> ControlServer {
        self.managers.serving().unwrap().control.clone()
    }

    pub(super) fn retry(&mut self, call: impl Fn(&mut Self) -> Result<(), Status>) {
        if !(0..MAX_RETRIES).any(|_| call(self).is_ok()) {
            call(self).unwrap();
        }
    }
}

/// A service with one replica.
pub fn service(image: &str, labels: &[(&str, &str)]) -> ServiceSpec {
    let task = TaskSpec::with_container(ContainerSpec::with_image(image));
    ServiceSpec {
        annotations: Some(Annotations {
            name: NAME.to_owned(),
            labels: labels.iter().map(|it| (it.0.into(), it.1.into())).collect(),
            ..Annotations::default()
        }),
        task: Some(task.into()),
        mode: Some(Mode::Replicated(ReplicatedService { replicas: 1 })),
        ..ServiceSpec::default()
    }
}

/// A job with one task, which succeeds after this time.
pub fn job(seconds: u64, labels: &[(&str, &str)]) -> ServiceSpec {
    let mut spec = service("job", labels);
    container_of(&mut spec).args = vec![seconds.to_string(), "0".to_owned()];
    spec.mode = Some(Mode::ReplicatedJob(ReplicatedJob {
        max_concurrent: 1,
        total_completions: 1,
    }));
    spec
}

pub fn container_of(spec: &mut ServiceSpec) -> &mut ContainerSpec {
    spec.task.as_mut().unwrap().container_spec_mut().unwrap()
}
