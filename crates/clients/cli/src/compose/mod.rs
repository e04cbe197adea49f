//! Stack files: version 3 of Docker's format, by the rules of `docker stack deploy`, and the Compose
//! Specification.
//!
//! Order of the checks: YAML, version, forbidden keys, interpolation, schema, includes, long forms,
//! bases, merge, profiles, dependencies, images, then conversion to what the API takes.

mod aliases;
mod builds;
mod cast;
mod convert;
mod decryption;
mod default_files;
mod depends;
mod dialect;
mod dotenv;
mod durations;
mod extends;
mod external_objects;
mod host_addresses;
mod ignored_keys;
mod include;
mod interpolate;
mod joins;
mod limits;
mod load;
mod long_forms;
mod merge;
mod ports;
mod print;
mod schema;
mod source;
mod spec_forms;
mod static_addresses;
mod substitute;
mod tags;
mod typed_values;
mod volumes;
mod words;

pub(crate) use builds::Build;
pub(crate) use convert::{IMAGE_LABEL, NAMESPACE_LABEL, PREDEFINED, Stack, convert};
pub(crate) use default_files::default_files;
pub(crate) use depends::Condition;
pub(crate) use dialect::Dialect;
pub(crate) use load::{LoadOptions, NETWORK_MODE, Project, StackFile, load};
pub(crate) use print::print;
pub(crate) use schema::keys::all as stack_keys;
