//! Test fixtures on top of `skep-lab`: images, a registry, dockerd as a peer, a load generator.

mod bucket;
mod capture;
mod child_guard;
pub mod conditions;
pub mod csi;
pub mod database;
mod directory;
mod dockerd;
mod gitea;
pub mod images;
mod load;
pub mod own_disk;
mod registry;
mod router;
mod seed;
mod site;
mod speed;
pub mod ssh;
mod tools;
mod wait;

pub use bucket::Bucket;
pub use capture::{Capture, Captured};
pub use child_guard::ChildGuard;
pub use directory::EngineDirectory;
pub use dockerd::{DockerdHost, dockerd, newest_dockerd, start_dockerd_beside};
pub use gitea::{Gitea, Repository};
pub use load::{Failure, Load};
pub use registry::Registry;
pub use router::{Nat, Router};
pub use seed::seed;
pub use site::{Site, TestCluster};
pub use skep_lab::{
    Answer, Cluster, ClusterBuilder, HeldLocation, Host, Lab, LabLocation, LabSpec, Output, ask_in,
    get, get_in, inside, leaks, request, sweep_killed, upload, within,
};
pub use speed::speed_goal;
pub use tools::{example, tool};
pub use wait::{eventually, eventually_within};
