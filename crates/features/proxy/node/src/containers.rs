//! Watches this node's running containers that have routing labels and belong to no service.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use skep_engine::{Engine, ListOptions};
use skep_routes::RoutedContainer;
use tokio::sync::broadcast::error::RecvError;
use tokio::sync::watch;

/// By the container's id, with its address unless it is paused or not healthy.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Containers(BTreeMap<String, (RoutedContainer, Option<IpAddr>)>);

impl Containers {
    /// The dashboard is routed like a container on the host's network, under a name that none can have.
    pub fn of_dashboard((domain, address): (&str, SocketAddr)) -> Self {
        let labels = BTreeMap::from([(skep_objects::HTTP_LABEL.to_owned(), domain.to_owned())]);
        let routed = RoutedContainer::new("skep/dashboard", &labels, Some(address.port()));
        let entry = routed.map(|it| (it.id(), (it, Some(address.ip()))));
        Self(entry.into_iter().collect())
    }

    /// For the leader, as JSON. Replicas appear once.
    pub fn report(&self) -> String {
        let by_name: BTreeMap<_, _> = self.0.values().map(|(it, _)| (&it.name, it)).collect();
        serde_json::to_string(&Vec::from_iter(by_name.into_values())).unwrap_or_default()
    }

    /// By the id that backends have for them.
    pub fn addresses(&self) -> BTreeMap<String, BTreeSet<IpAddr>> {
        let mut addresses: BTreeMap<_, BTreeSet<_>> = BTreeMap::new();
        for (container, address) in self.0.values() {
            addresses.entry(container.id()).or_default().extend(address);
        }
        addresses
    }
}

/// Publishes them, together with the `fixed` ones, until the engine stops.
pub(super) async fn run(
    engine: &Engine,
    fixed: &Containers,
    published: &watch::Sender<Option<Containers>>,
) {
    loop {
        let (_, mut events) = engine.events().subscribe();
        let mut known = fixed.clone();
        for listed in engine
            .list(&ListOptions::default())
            .await
            .unwrap_or_default()
        {
            if RoutedContainer::new("", &listed.labels, None).is_some() {
                known
                    .0
                    .extend(inspect(engine, &listed.id).await.map(|it| (listed.id, it)));
            }
        }
        published.send_replace(Some(known.clone()));
        loop {
            let event = match events.recv().await {
                Ok(event) => event,
                Err(RecvError::Lagged(_)) => break,
                Err(RecvError::Closed) => return,
            };
            let id = match event.kind.as_str() {
                "container" if !event.action.starts_with("exec") => {
                    RoutedContainer::new("", &event.actor.attributes, None).map(|_| &event.actor.id)
                }
                "network" => event
                    .actor
                    .attributes
                    .get("container")
                    .filter(|it| known.0.contains_key(*it)),
                _ => None,
            };
            let Some(id) = id else { continue };
            let now = inspect(engine, id).await;
            if known.0.get(id) != now.as_ref() {
                known.0.remove(id);
                known.0.extend(now.map(|it| (id.clone(), it)));
                published.send_replace(Some(known.clone()));
            }
        }
    }
}

async fn inspect(engine: &Engine, id: &str) -> Option<(RoutedContainer, Option<IpAddr>)> {
    let found = serde_json::to_value(
        engine
            .inspect(id, false)
            .await
            .ok()
            .filter(|it| it.state.running)?,
    )
    .ok()?;
    let exposed = engine.exposed_ports(id).unwrap_or_default();
    let port = exposed
        .iter()
        .filter_map(|it| it.trim_end_matches("/tcp").parse().ok())
        .min();
    let labels = serde_json::from_value(found["Config"]["Labels"].clone()).ok()?;
    let container = RoutedContainer::new(
        found["Name"].as_str()?.trim_start_matches('/'),
        &labels,
        port,
    )?;
    let mut address = None;
    for (name, endpoint) in found["NetworkSettings"]["Networks"]
        .as_object()
        .into_iter()
        .flatten()
    {
        // The host has no address on overlay and macvlan networks.
        address = address.or(
            match engine
                .networks()
                .inspect(name, false)
                .await
                .map(|it| it.driver)
                .as_deref()
            {
                Ok("host") => Some(Ipv4Addr::LOCALHOST.into()),
                Ok("bridge") => endpoint["IPAddress"]
                    .as_str()
                    .and_then(|it| it.parse().ok()),
                _ => None,
            },
        );
    }
    let state = &found["State"];
    let is_ready = state["Status"] == "running"
        && state["Health"]["Status"]
            .as_str()
            .is_none_or(|it| it == "healthy");
    Some((container, address.filter(|_| is_ready)))
}
