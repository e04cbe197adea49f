//! Tests of `skep adopt`: migrating a host that runs dockerd.

mod containers;
mod copied;
mod data_root;
mod differences;
mod docker_host;
mod facts;
mod generated;
mod images;
mod killed;
mod mixed;
mod odd_layer;
mod one_by_one;
mod past;
mod released;
mod shared_root;
mod stateful;
mod steps;
mod swarm;
mod swarm_hosts;
mod under_load;
mod unusual_hosts;
