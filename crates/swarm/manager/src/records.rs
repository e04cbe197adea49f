//! Records through the control API, for code that runs on any manager: the leader reads and writes them.

use std::marker::PhantomData;
use std::sync::Arc;

use skep_objects::data_format;
use skep_objects::swarmkit::list_resources_request::Filters;
use skep_objects::swarmkit::{
    CreateExtensionRequest, CreateResourceRequest, ListResourcesRequest, RemoveResourceRequest,
    Resource, UpdateResourceRequest,
};
use skep_rpc::swarmkit::control_server::Control;
use skep_store::StoreObject as _;
use skep_store::records::formats::DataFormat;
use skep_store::records::{self, Record, UnreadableRecord};
use tonic::{Code, Request, Status};

/// How often a write of a record is retried after a conflict with another writer.
const MAX_RETRIES: usize = 5;

/// The records of one kind, as the leader has them.
pub struct RecordClient<T> {
    control: Arc<dyn Control>,
    kind: PhantomData<fn() -> T>,
}

impl<T> std::fmt::Debug for RecordClient<T> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("RecordClient")
    }
}

impl<T: Record> RecordClient<T> {
    pub fn new(control: Arc<dyn Control>) -> Self {
        let kind = PhantomData;
        Self { control, kind }
    }

    pub async fn get(&self, name: &str) -> Result<Option<T>, Status> {
        let stored = self.find(name).await?;
        stored
            .map(|it| records::decode(&it).map_err(unreadable))
            .transpose()
    }

    /// The records whose names begin with `prefix`, with their names.
    pub async fn with_prefix(&self, prefix: &str) -> Result<Vec<(String, T)>, Status> {
        let stored = self.list(Vec::new(), vec![prefix.to_owned()]).await?;
        let named = |it: Resource| {
            Ok((
                it.name().to_owned(),
                records::decode(&it).map_err(unreadable)?,
            ))
        };
        stored.into_iter().map(named).collect()
    }

    /// Of several writers at the same time, the last one wins.
    pub async fn put(&self, name: &str, record: &T) -> Result<(), Status> {
        let mut retries = 0;
        loop {
            match self.try_put(name, record).await {
                Err(status) if status.code() != Code::Unavailable && retries < MAX_RETRIES => {
                    retries += 1
                }
                done => return done,
            }
        }
    }

    /// Returns whether there was one.
    pub async fn remove(&self, name: &str) -> Result<bool, Status> {
        let Some(stored) = self.find(name).await? else {
            return Ok(false);
        };
        records::decode::<T>(&stored).map_err(unreadable)?;
        let request = RemoveResourceRequest {
            resource_id: stored.id,
        };
        match self.control.remove_resource(Request::new(request)).await {
            Err(status) if status.code() == Code::NotFound => Ok(false),
            removed => removed.map(|_| true),
        }
    }

    async fn try_put(&self, name: &str, record: &T) -> Result<(), Status> {
        let stored = self.find(name).await?;
        let encoded = records::encode(record, name, stored.as_ref(), self.format().await?);
        let resource = encoded.map_err(|error| Status::failed_precondition(error.to_string()))?;
        match stored {
            None => self.create(resource).await,
            Some(stored) if stored == resource => Ok(()),
            Some(stored) => {
                let request = UpdateResourceRequest {
                    resource_id: stored.id,
                    resource_version: stored.meta.and_then(|meta| meta.version),
                    annotations: resource.annotations,
                    payload: resource.payload,
                };
                self.control
                    .update_resource(Request::new(request))
                    .await
                    .map(drop)
            }
        }
    }

    /// The store's data format, if this kind depends on it. It never falls, so it need not be current.
    async fn format(&self) -> Result<u32, Status> {
        if T::SHAPES.is_empty() {
            return Ok(data_format::OLDEST);
        }
        let formats = RecordClient::<DataFormat>::new(self.control.clone());
        let stored = formats.list(Vec::new(), Vec::new()).await?;
        Ok(DataFormat::among(&stored))
    }

    async fn create(&self, resource: Resource) -> Result<(), Status> {
        let request = CreateResourceRequest {
            annotations: resource.annotations,
            kind: resource.kind,
            payload: resource.payload,
        };
        match self
            .control
            .create_resource(Request::new(request.clone()))
            .await
        {
            // The kind is not registered yet: this is its first record.
            Err(status) if status.code() == Code::InvalidArgument => {}
            created => return created.map(drop),
        }
        let kind = CreateExtensionRequest {
            annotations: records::extension::<T>().annotations,
            description: String::new(),
        };
        match self.control.create_extension(Request::new(kind)).await {
            Err(status) if status.code() != Code::AlreadyExists => Err(status),
            _ => self
                .control
                .create_resource(Request::new(request))
                .await
                .map(drop),
        }
    }

    async fn find(&self, name: &str) -> Result<Option<Resource>, Status> {
        Ok(self.list(vec![name.to_owned()], Vec::new()).await?.pop())
    }

    async fn list(
        &self,
        names: Vec<String>,
        name_prefixes: Vec<String>,
    ) -> Result<Vec<Resource>, Status> {
        let filters = Some(Filters {
            names,
            name_prefixes,
            kind: T::KIND.to_owned(),
            ..Filters::default()
        });
        let request = Request::new(ListResourcesRequest { filters });
        Ok(self
            .control
            .list_resources(request)
            .await?
            .into_inner()
            .resources)
    }
}

fn unreadable(error: UnreadableRecord) -> Status {
    Status::failed_precondition(error.to_string())
}
