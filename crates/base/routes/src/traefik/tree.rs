//! Groups Traefik's labels by router, service and middleware. Keys ignore case.

use std::collections::BTreeMap;

/// The labels of one router, service or middleware: `tls.certresolver` and similar, in lower case.
pub(super) type Keys = BTreeMap<String, String>;

#[derive(Debug, Default, Clone, PartialEq, Eq)]
pub(super) struct Tree {
    pub routers: BTreeMap<String, Keys>,
    pub services: BTreeMap<String, Keys>,
    pub middlewares: BTreeMap<String, Keys>,
    /// Labels that belong to none of them.
    pub unknown: Vec<String>,
    pub streams: Streams,
}

/// Labels below `traefik.tcp.`.
#[derive(Debug, Default, Clone, PartialEq, Eq)]
pub(super) struct Streams {
    pub routers: BTreeMap<String, Keys>,
    pub services: BTreeMap<String, Keys>,
}

impl Streams {
    pub fn is_empty(&self) -> bool {
        self.routers.is_empty()
    }
}

impl Tree {
    pub fn new(labels: &BTreeMap<String, String>) -> Self {
        let mut tree = Self::default();
        for (label, value) in labels {
            let lower = label.to_ascii_lowercase();
            if !lower.starts_with("traefik.") {
                continue;
            }
            let mut parts = lower.splitn(5, '.').skip(1);
            let protocol = parts.next().unwrap_or_default();
            if !["http", "tcp", "udp"].contains(&protocol) {
                continue;
            }
            let (kind, name, key) = (parts.next(), parts.next(), parts.next());
            let place = match (protocol, kind) {
                ("http", Some("routers")) => &mut tree.routers,
                ("http", Some("services")) => &mut tree.services,
                ("http", Some("middlewares")) => &mut tree.middlewares,
                ("tcp", Some("routers")) => &mut tree.streams.routers,
                ("tcp", Some("services")) => &mut tree.streams.services,
                _ => {
                    tree.unknown.push(label.clone());
                    continue;
                }
            };
            let (Some(name), Some(key)) = (name, key) else {
                tree.unknown.push(label.clone());
                continue;
            };
            let keys = place.entry(name.to_owned()).or_default();
            keys.insert(key.to_owned(), value.clone());
        }
        tree
    }

    pub fn is_empty(&self) -> bool {
        self.routers.is_empty() && self.services.is_empty() && self.middlewares.is_empty()
    }
}
