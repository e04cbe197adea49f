//! Containers and networks of one host from end to end, as root: the engine of this crate, the shim of
//! the program itself, busybox as the image. Tests of containers have `none` and `host` for networks,
//! so that they do not meet in the kernel; those of networks each have a network namespace of their own.

mod bench;
mod busybox;
mod ends;
mod files;
mod health;
mod ids;
mod image_volumes;
mod joined_networks;
mod life;
mod logs;
mod namespace;
mod network;
mod overlay;
mod process;
mod volumes;
