//! Encrypted networks that are shared with dockerd nodes.

use skep_net::IpsecKey;
use skep_objects::swarmkit::EncryptionKey;

use super::Networks;
use crate::error::Result;

/// The keys of dockerd's data path, beside those of its gossip.
const SUBSYSTEM: &str = "networking:ipsec";

impl Networks {
    /// The container's DNS names on the network. The default bridge has none, nor does the gateway bridge, where containers
    /// cannot reach each other.
    pub async fn has_ipsec(&self) -> bool {
        let asked = self.kernel("ask for IPsec", |net| Ok(net.has_ipsec()));
        asked.await.unwrap_or(false)
    }

    /// Takes over the keys that the managers have given out.
    ///
    /// # Errors
    /// What the kernel refuses.
    pub async fn set_network_keys(&self, keys: &[EncryptionKey]) -> Result<()> {
        let own = keys.iter().filter(|key| key.subsystem == SUBSYSTEM);
        let keys = own.filter_map(|key| {
            Some(IpsecKey {
                time: key.lamport_time,
                secret: key.key.as_slice().try_into().ok()?,
            })
        });
        let keys = keys.collect();
        self.kernel("use the keys of encrypted networks", |net| {
            net.set_ipsec_keys(keys)
        })
        .await
    }
}
