//! Which networks can be combined: `host` and `none` exclude all others.

use crate::container::spec::oci::shared;
use crate::error::{EngineError, Result};
use crate::record::Record;

/// Refuses a network that a container cannot be on beside what it has, with Docker's texts.
pub(in crate::container) fn refuse_network(record: &Record, network: &str) -> Result<()> {
    let mode = record.host_config.network_mode.as_str();
    let mut others = record.endpoints.keys().filter(|other| *other != network);
    let wants_host = network == "host" || record.endpoints.contains_key("host");
    let is_alone = network == "host" && others.clone().next().is_none();
    let is_of_another = shared(mode).is_some() || (mode == "host" && !is_alone);
    let text = if is_of_another {
        "container sharing network namespace with another container or host cannot be connected to any other network"
    } else if wants_host && mode != "host" {
        "cannot connect container to host network - container must be created in host network mode"
    } else if others.any(|other| other == "none" || network == "none") {
        "container cannot be connected to multiple networks with one of the networks in private (none) mode"
    } else {
        return Ok(());
    };
    Err(EngineError::invalid(text))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn host_and_none_are_networks_for_themselves() {
        let check = |mode: &str, on: &[&str], network: &str, expect: &str| {
            let mut record = Record::default();
            mode.clone_into(&mut record.host_config.network_mode);
            let endpoints = on
                .iter()
                .map(|name| ((*name).to_owned(), Default::default()));
            record.endpoints = endpoints.collect();
            let refused = refuse_network(&record, network);
            let text = refused.map_or_else(|error| error.to_string(), |()| String::new());
            assert!(
                text.contains(expect) && text.is_empty() == expect.is_empty(),
                "{mode} {on:?} {network}: {text}"
            );
        };
        check("bridge", &["bridge"], "n0", "");
        check("host", &["host"], "host", "");
        check("host", &["host"], "n0", "sharing network namespace");
        check(
            "host",
            &["host", "none"],
            "host",
            "sharing network namespace",
        );
        check("container:c", &[], "n0", "sharing network namespace");
        check("bridge", &["bridge"], "host", "must be created in host");
        check("none", &["host", "none"], "none", "must be created in host");
        check("none", &["none"], "n0", "private (none)");
        check("bridge", &["bridge"], "none", "private (none)");
        // It has left `none`.
        check("none", &[], "n0", "");
        check("none", &["n1"], "n0", "");
    }
}
