//! Generates Compose projects from a seed.

use std::collections::BTreeMap;

use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use rand::{RngExt as _, SeedableRng as _};

use super::{BOX, address_of};

/// Sources and options of mounts. Git ignores `./data`, and no checkout has `./missing`.
const MOUNTS: [&str; 12] = [
    "./conf",
    "./conf:ro",
    "./conf/sub:ro",
    "./app.conf",
    "./app.conf:ro",
    "./html:ro",
    "./html/index:ro",
    "./orders.json",
    "./data",
    "./missing",
    "shared",
    "",
];
/// Each service answers with its name on this port plus its index.
const FIRST_PORT: usize = 8000;

pub struct Project {
    pub services: Vec<Service>,
    seed: u64,
}

pub struct Service {
    pub name: String,
    /// The targets, each with its entry of [`MOUNTS`].
    pub mounts: Vec<(String, &'static str)>,
    network: Network,
    has_volumes_of_first: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Network {
    Plain,
    ListensOnItsName,
    Alias,
    LoopbackPort,
    Host,
    OfFirst,
}

impl Project {
    pub fn new(seed: u64) -> Self {
        use Network::{Alias, Host, ListensOnItsName, LoopbackPort, OfFirst, Plain};
        let mut random = StdRng::seed_from_u64(seed);
        let mut service = |index: usize| {
            let networks = [Plain, Alias, LoopbackPort, ListensOnItsName, Host, OfFirst];
            let networks = &networks[..if index == 0 { 3 } else { networks.len() }];
            let mounts = MOUNTS.sample(&mut random, 3).enumerate();
            Service {
                name: format!("s{index}"),
                mounts: mounts
                    .map(|(number, mount)| (format!("/m/{index}{number}"), *mount))
                    .collect(),
                network: *networks.choose(&mut random).unwrap(),
                has_volumes_of_first: index > 0 && random.random_bool(0.25),
            }
        };
        let services = (0..4).map(&mut service).collect();
        Self { services, seed }
    }

    /// By their paths. Each version edits, adds and removes files.
    pub fn files(&self, version: u32) -> BTreeMap<String, String> {
        let edited = ["conf/a", "conf/sub/a", "app.conf", "html/index"].map(str::to_owned);
        let added = ["conf", "html"].map(|dir| format!("{dir}/only-in-{version}"));
        let mut files = BTreeMap::from_iter(
            edited
                .into_iter()
                .chain(added)
                .map(|path| (path, version.to_string())),
        );
        files.insert("orders.json".to_owned(), "[]".to_owned());
        files.insert("compose.yaml".to_owned(), self.text(version));
        files
    }

    fn text(&self, version: u32) -> String {
        let mut text = format!("{BOX}volumes: {{shared: {{}}}}\nservices:\n");
        for (index, service) in self.services.iter().enumerate() {
            let (name, port) = (&service.name, self.port(index));
            let address = if service.network == Network::ListensOnItsName {
                format!("{}:{port}", address_of(name))
            } else {
                port.to_string()
            };
            let volumes =
                service
                    .mounts
                    .iter()
                    .map(|(target, mount)| match mount.split_once(':') {
                        Some((source, option)) => format!("'{source}:{target}:{option}'"),
                        None if mount.is_empty() => target.clone(),
                        None => format!("'{mount}:{target}'"),
                    });
            let mut keys = vec![
                "<<: *box".to_owned(),
                format!(
                    "command: sh -c 'echo {name} >/tmp/index.html; exec httpd -f -h /tmp -p {address}'"
                ),
                format!("environment: [VERSION={version}]"),
                format!("volumes: [{}]", Vec::from_iter(volumes).join(", ")),
            ];
            keys.extend(
                service
                    .has_volumes_of_first
                    .then(|| "volumes_from: [s0]".to_owned()),
            );
            keys.extend(match service.network {
                Network::Plain | Network::ListensOnItsName => None,
                Network::Alias => Some(format!(
                    "networks: {{default: {{aliases: [alias-{name}]}}}}"
                )),
                Network::LoopbackPort => Some(format!("ports: ['127.0.0.1:{port}:{port}']")),
                Network::Host => Some("network_mode: host".to_owned()),
                Network::OfFirst => Some("network_mode: 'service:s0'".to_owned()),
            });
            text += &format!("  {name}: {{{}}}\n", keys.join(", "));
        }
        text
    }

    fn port(&self, index: usize) -> usize {
        FIRST_PORT + 10 * usize::try_from(self.seed % 1000).unwrap() + index
    }

    /// A script that prints a container's variable, its mounts, and who answers at each name and port.
    pub fn probe(&self, index: usize) -> String {
        let mut addresses = Vec::new();
        for (other, service) in self.services.iter().enumerate() {
            let (name, port) = (&service.name, self.port(other));
            addresses.push(format!("127.0.0.1:{port}"));
            // The host's resolver would be asked for these names.
            if self.services[index].network != Network::Host {
                addresses.extend(match service.network {
                    Network::Host => None,
                    Network::Alias => Some(format!("alias-{name}:{port}")),
                    Network::OfFirst => Some(format!("s0:{port}")),
                    _ => Some(format!("{name}:{port}")),
                });
            }
        }
        format!(
            "echo $VERSION; for f in $(busybox find /m -mindepth 1 | busybox sort); do \
               echo $f $(busybox stat -c '%F %a %u' $f) $(test -f $f && cat $f); done; \
             for m in /m/*; do echo $m $(grep \" $m \" /proc/mounts | cut -d' ' -f4 | cut -c1-2); done; \
             for a in {}; do echo $a $(timeout 2 wget -qO- http://$a/ 2>/dev/null); done",
            addresses.join(" ")
        )
    }
}

impl Service {
    /// A script that adds data to each mount that is meant for it.
    pub fn write_data(&self, mark: &str) -> String {
        let lines = self
            .mounts
            .iter()
            .filter_map(|(target, mount)| match *mount {
                "./orders.json" => Some(format!("printf {mark} >>{target}")),
                "./conf" | "./data" | "./missing" | "shared" | "" => {
                    Some(format!("printf {mark} >>{target}/{}", self.name))
                }
                _ => None,
            });
        Vec::from_iter(lines.chain(["true".to_owned()])).join(" && ")
    }
}
