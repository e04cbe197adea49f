//! Names of services and nodes by their ids, each asked for once.

use std::collections::BTreeMap;

use serde_json::Value;

use crate::cmd::objects::text;
use crate::context::Context;

pub(crate) struct NameCache<'a> {
    context: &'a Context,
    resolve: bool,
    services: BTreeMap<String, String>,
    nodes: BTreeMap<String, String>,
}

impl<'a> NameCache<'a> {
    pub(crate) fn new(context: &'a Context, resolve: bool) -> Self {
        Self {
            context,
            resolve,
            services: BTreeMap::new(),
            nodes: BTreeMap::new(),
        }
    }

    /// `service.slot`, or `service.node` for global services.
    pub(crate) async fn task(&mut self, task: &Value) -> String {
        let service = self.service(text(task, "/ServiceID")).await;
        match task["Slot"].as_u64() {
            Some(slot) if slot != 0 => format!("{service}.{slot}"),
            _ => format!("{service}.{}", text(task, "/NodeID")),
        }
    }

    async fn service(&mut self, id: &str) -> String {
        let path = format!("/services/{id}");
        cached_name(
            self.context,
            self.resolve,
            &mut self.services,
            id,
            &path,
            "/Spec/Name",
        )
        .await
    }

    pub(crate) async fn node(&mut self, id: &str) -> String {
        let path = format!("/nodes/{id}");
        cached_name(
            self.context,
            self.resolve,
            &mut self.nodes,
            id,
            &path,
            "/Description/Hostname",
        )
        .await
    }
}

async fn cached_name(
    context: &Context,
    resolve: bool,
    known: &mut BTreeMap<String, String>,
    id: &str,
    path: &str,
    field: &str,
) -> String {
    if !resolve || id.is_empty() {
        return id.to_owned();
    }
    if let Some(name) = known.get(id) {
        return name.clone();
    }
    // A removed object is shown by its id.
    let name = match context.client.get(path).await {
        Ok(object) if !text(&object, field).is_empty() => text(&object, field).to_owned(),
        _ => id.to_owned(),
    };
    known.insert(id.to_owned(), name.clone());
    name
}
