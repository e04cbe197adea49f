//! Reads the gateways that dockerd chose for user-defined subnets. Its API shows them only after its next start, and
//! without them containers would lose their default route.

use std::collections::BTreeMap;
use std::path::Path;

use serde::Deserialize;
use serde::de::DeserializeOwned;
use skep_objects::api::network::Network;

use crate::bolt::{Bolt, Entry};
use crate::error::{AdoptError, Result};

const NETWORKS: &[u8] = b"docker/network/v1.0/network/";
/// Length of the header before a value.
const HEAD_BYTES: usize = 8;

/// A network in dockerd's store: lists as JSON in strings, with JSON in strings.
#[derive(Debug, Deserialize)]
struct StoredNetwork {
    id: String,
    #[serde(rename = "ipamV4Info", default)]
    v4: Option<String>,
    #[serde(rename = "ipamV6Info", default)]
    v6: Option<String>,
}

#[derive(Debug, Deserialize)]
struct Given {
    #[serde(rename = "IPAMData")]
    data: String,
}

#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
struct Pool {
    pool: String,
    /// With the length of the subnet's prefix.
    gateway: String,
}

/// Fills in the gateways that the API leaves out.
pub(super) fn complete(docker: &Path, networks: &mut [Network]) -> Result<()> {
    let path = docker.join("network/files/local-kv.db");
    let store = match Bolt::open(&path) {
        Err(error) if error.is_missing() => return Ok(()),
        store => store?,
    };
    let mut gateways = BTreeMap::new();
    for entry in store
        .bucket(["libnetwork"])?
        .iter()
        .flat_map(|it| it.iter())
    {
        let (key, entry) = entry?;
        let (true, Entry::Value(value)) = (key.starts_with(NETWORKS), entry) else {
            continue;
        };
        let text = value.get(HEAD_BYTES..).unwrap_or_default();
        let found = pools(text).map_err(|error| AdoptError::content(&path, error))?;
        gateways.extend(found);
    }
    for network in networks {
        for config in network.ipam.config.iter_mut().flatten() {
            let place = (network.id.clone(), config.subnet.clone());
            if let Some(gateway) = gateways.get(&place).filter(|_| config.gateway.is_empty()) {
                config.gateway.clone_from(gateway);
            }
        }
    }
    Ok(())
}

type Gateway = ((String, String), String);

/// The gateway of each subnet, by the network's id and the subnet.
fn pools(stored: &[u8]) -> serde_json::Result<Vec<Gateway>> {
    let network: StoredNetwork = serde_json::from_slice(stored)?;
    let mut found = Vec::new();
    for list in [network.v4, network.v6].into_iter().flatten() {
        for given in parse::<Option<Vec<Given>>>(&list)?.unwrap_or_default() {
            let pool: Pool = parse(&given.data)?;
            let gateway = pool.gateway.split('/').next().unwrap_or_default();
            found.push(((network.id.clone(), pool.pool), gateway.to_owned()));
        }
    }
    Ok(found)
}

fn parse<T: DeserializeOwned>(text: &str) -> serde_json::Result<T> {
    serde_json::from_str(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn gateways_are_in_strings_within_strings() {
        let stored = r#"{"id":"e350","name":"back","ipamV4Info":"[{\"IPAMData\":\"{\\\"AddressSpace\\\":\\\"LocalDefault\\\",\\\"Gateway\\\":\\\"10.77.0.1/24\\\",\\\"Pool\\\":\\\"10.77.0.0/24\\\"}\",\"PoolID\":\"LocalDefault/10.77.0.0/24\"}]"}"#;
        let place = ("e350".to_owned(), "10.77.0.0/24".to_owned());
        let found = pools(stored.as_bytes()).unwrap();
        assert_eq!(found, [(place, "10.77.0.1".to_owned())]);
        assert_eq!(pools(br#"{"id":"b919","name":"none"}"#).unwrap(), []);
    }
}
