//! The methods of a manager's services: who may call each, and which manager answers.

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AllowedCallers {
    /// Everybody, even a node without a certificate.
    Anyone,
    /// Workers and managers of this swarm.
    Members,
    /// Managers of this swarm.
    Managers,
}

/// Whether a manager that is not the leader forwards a call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Forwarding {
    Never,
    /// It forwards the call to the leader.
    Always,
    /// It forwards calls from its own process to the leader, and answers others itself.
    FromHere,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Method {
    /// The service's full name in the gRPC path.
    pub service: &'static str,
    /// The method's name in the service.
    pub name: &'static str,
    pub allowed: AllowedCallers,
    pub forwarding: Forwarding,
    /// Whether the caller sends a stream. Then a failed call cannot be repeated.
    pub streams_in: bool,
}

/// Finds the method for a request's path. None for unknown paths, which the authorization refuses.
pub fn find(path: &str) -> Option<Method> {
    let (service, name) = path.strip_prefix('/')?.split_once('/')?;
    let group = SERVICES.iter().find(|g| g.service == service)?;
    let (name, allowed) = *group.methods.iter().find(|(n, _)| *n == name)?;
    let streams_in = STREAMS_IN.contains(&(group.service, name));
    Some(Method {
        service: group.service,
        name,
        allowed,
        forwarding: group.forwarding,
        streams_in,
    })
}

#[cfg(test)]
pub fn all() -> impl Iterator<Item = Method> {
    SERVICES.iter().flat_map(|group| {
        group.methods.iter().map(|(name, allowed)| Method {
            service: group.service,
            name,
            allowed: *allowed,
            forwarding: group.forwarding,
            streams_in: STREAMS_IN.contains(&(group.service, name)),
        })
    })
}

struct Group {
    service: &'static str,
    forwarding: Forwarding,
    methods: &'static [(&'static str, AllowedCallers)],
}

use AllowedCallers::{Anyone, Managers, Members};

const STREAMS_IN: &[(&str, &str)] = &[
    ("docker.swarmkit.v1.LogBroker", "PublishLogs"),
    ("docker.swarmkit.v1.Raft", "StreamRaftMessage"),
    ("skep.v1.Endpoints", "Watch"),
    ("skep.v1.Engines", "Attend"),
    ("skep.v1.Engines", "Serve"),
    ("skep.v1.Engines", "Open"),
    ("skep.v1.Front", "Watch"),
    ("skep.v1.Probes", "Attend"),
    ("skep.v1.Quorum", "Messages"),
];

const SERVICES: &[Group] = &[
    Group {
        service: "docker.swarmkit.v1.CA",
        forwarding: Forwarding::Always,
        methods: &[("GetRootCACertificate", Anyone), ("GetUnlockKey", Managers)],
    },
    Group {
        service: "docker.swarmkit.v1.NodeCA",
        forwarding: Forwarding::Always,
        methods: &[
            ("IssueNodeCertificate", Anyone),
            ("NodeCertificateStatus", Anyone),
        ],
    },
    Group {
        service: "docker.swarmkit.v1.Control",
        forwarding: Forwarding::FromHere,
        methods: &[
            ("GetNode", Managers),
            ("ListNodes", Managers),
            ("UpdateNode", Managers),
            ("RemoveNode", Managers),
            ("GetTask", Managers),
            ("ListTasks", Managers),
            ("RemoveTask", Managers),
            ("GetService", Managers),
            ("ListServices", Managers),
            ("CreateService", Managers),
            ("UpdateService", Managers),
            ("RemoveService", Managers),
            ("ListServiceStatuses", Managers),
            ("GetNetwork", Managers),
            ("ListNetworks", Managers),
            ("CreateNetwork", Managers),
            ("RemoveNetwork", Managers),
            ("GetCluster", Managers),
            ("ListClusters", Managers),
            ("UpdateCluster", Managers),
            ("GetSecret", Managers),
            ("UpdateSecret", Managers),
            ("ListSecrets", Managers),
            ("CreateSecret", Managers),
            ("RemoveSecret", Managers),
            ("GetConfig", Managers),
            ("UpdateConfig", Managers),
            ("ListConfigs", Managers),
            ("CreateConfig", Managers),
            ("RemoveConfig", Managers),
            ("GetExtension", Managers),
            ("CreateExtension", Managers),
            ("RemoveExtension", Managers),
            ("GetResource", Managers),
            ("UpdateResource", Managers),
            ("ListResources", Managers),
            ("CreateResource", Managers),
            ("RemoveResource", Managers),
            ("CreateVolume", Managers),
            ("GetVolume", Managers),
            ("UpdateVolume", Managers),
            ("ListVolumes", Managers),
            ("RemoveVolume", Managers),
        ],
    },
    Group {
        service: "docker.swarmkit.v1.Dispatcher",
        forwarding: Forwarding::Always,
        methods: &[
            ("Session", Members),
            ("Heartbeat", Members),
            ("UpdateTaskStatus", Members),
            ("UpdateVolumeStatus", Members),
            ("Tasks", Members),
            ("Assignments", Members),
        ],
    },
    Group {
        service: "skep.v1.Copies",
        forwarding: Forwarding::Always,
        methods: &[("Watch", Members), ("Tell", Members)],
    },
    Group {
        service: "skep.v1.Endpoints",
        forwarding: Forwarding::Always,
        methods: &[("Watch", Members)],
    },
    Group {
        service: "skep.v1.Engines",
        forwarding: Forwarding::Always,
        methods: &[
            ("Attend", Members),
            ("Serve", Members),
            ("Open", Managers),
            ("Loads", Managers),
        ],
    },
    Group {
        service: "skep.v1.Front",
        forwarding: Forwarding::Always,
        methods: &[("Watch", Members)],
    },
    Group {
        service: "skep.v1.Images",
        forwarding: Forwarding::Always,
        methods: &[
            ("Report", Members),
            ("Locate", Members),
            ("Admit", Members),
            ("LastCopies", Members),
        ],
    },
    Group {
        service: "skep.v1.Networks",
        forwarding: Forwarding::Always,
        methods: &[("Find", Members)],
    },
    Group {
        service: "skep.v1.Probes",
        forwarding: Forwarding::Always,
        methods: &[("Attend", Members), ("Examine", Managers)],
    },
    Group {
        service: "skep.v1.Quorum",
        forwarding: Forwarding::Never,
        methods: &[("Messages", Managers)],
    },
    Group {
        service: "docker.swarmkit.v1.Health",
        forwarding: Forwarding::Never,
        methods: &[("Check", Managers)],
    },
    Group {
        service: "docker.swarmkit.v1.Logs",
        forwarding: Forwarding::FromHere,
        methods: &[("SubscribeLogs", Managers)],
    },
    Group {
        service: "docker.swarmkit.v1.LogBroker",
        forwarding: Forwarding::Always,
        methods: &[("ListenSubscriptions", Members), ("PublishLogs", Members)],
    },
    Group {
        service: "docker.swarmkit.v1.Raft",
        forwarding: Forwarding::Never,
        methods: &[
            ("ProcessRaftMessage", Managers),
            ("StreamRaftMessage", Managers),
            ("ResolveAddress", Managers),
        ],
    },
    Group {
        service: "docker.swarmkit.v1.RaftMembership",
        forwarding: Forwarding::Always,
        methods: &[("Join", Managers), ("Leave", Managers)],
    },
    Group {
        service: "docker.swarmkit.v1.ResourceAllocator",
        forwarding: Forwarding::Always,
        methods: &[("AttachNetwork", Members), ("DetachNetwork", Members)],
    },
    Group {
        service: "docker.swarmkit.v1.Watch",
        forwarding: Forwarding::Never,
        methods: &[("Watch", Managers)],
    },
];

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::path::{Path, PathBuf};

    use super::*;

    fn proto_files(folder: &Path) -> Vec<PathBuf> {
        let paths = std::fs::read_dir(folder).unwrap();
        let paths = paths.map(|entry| entry.unwrap().path());
        let files = paths.flat_map(|path| match path.is_dir() {
            true => proto_files(&path),
            false => vec![path],
        });
        files.collect()
    }

    /// Each method of a file as `package.Service/Method`, and whether its request is a stream.
    fn declared(file: &Path) -> Vec<(String, bool)> {
        let text = std::fs::read_to_string(file).unwrap();
        let code = text.lines().filter_map(|line| line.split("//").next());
        let words = code.flat_map(|line| line.split([' ', '\t', '(', ')', '{', ';']));
        let words: Vec<&str> = words.filter(|word| !word.is_empty()).collect();
        let (mut package, mut service, mut methods) = ("", "", Vec::new());
        for window in words.windows(3) {
            match *window {
                ["package", name, _] => package = name,
                ["service", name, _] => service = name,
                ["rpc", name, request] => {
                    methods.push((format!("{package}.{service}/{name}"), request == "stream"));
                }
                _ => {}
            }
        }
        methods
    }

    /// A follower buffers the whole request of a method that is not marked, and a stream never ends.
    #[test]
    fn streamed_requests_are_those_of_the_proto_files() {
        let root = Path::new(env!("CARGO_MANIFEST_DIR"));
        let folders = ["proto", "../skep-objects/proto"];
        let files = folders.iter().flat_map(|it| proto_files(&root.join(it)));
        let declared: BTreeMap<String, bool> = files.flat_map(|file| declared(&file)).collect();
        for method in all() {
            let path = format!("{}/{}", method.service, method.name);
            assert_eq!(declared.get(&path), Some(&method.streams_in), "{path}");
        }
        assert_eq!(declared.len(), all().count());
        assert_eq!(all().filter(|it| it.streams_in).count(), STREAMS_IN.len());
    }
}
