//! The CA that the swarm's settings name.

use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use instant_acme::LetsEncrypt;
use skep_manager::support::labels_of_swarm;
use skep_objects::{ACME_DNS_LABEL, ACME_EMAIL_LABEL, ACME_KEY_ID_LABEL, ACME_SERVER_LABEL};
use skep_routes::AcmeAccount;
use skep_store::View;

pub(super) struct CaConfig {
    /// URL of the ACME directory. Without one, domains get self-signed certificates.
    pub directory: Option<String>,
    /// The contact address for the CA.
    pub contact: Option<String>,
    /// The DNS provider that sets challenge records.
    pub dns: Option<String>,
    /// The id and key of the external account binding (EAB).
    pub account_key: Option<(String, Vec<u8>)>,
}

impl CaConfig {
    /// The settings of a Traefik in the swarm apply where the swarm's own labels set nothing.
    pub fn of(view: &View, account: &AcmeAccount) -> Self {
        let labels = view.the_cluster().and_then(|it| labels_of_swarm(it));
        let label = |name: &str| labels.and_then(|labels| labels.get(name)).cloned();
        let directory = label(ACME_SERVER_LABEL).or_else(|| account.server.clone());
        let directory = directory.unwrap_or_else(|| LetsEncrypt::Production.url().to_owned());
        let email = label(ACME_EMAIL_LABEL).or_else(|| account.email.clone());
        Self {
            directory: Some(directory).filter(|directory| directory != "off"),
            contact: email.map(|email| format!("mailto:{email}")),
            dns: label(ACME_DNS_LABEL),
            account_key: account_key(view),
        }
    }
}

/// The secret that has the key, as CAs show it: in base64.
fn account_key(view: &View) -> Option<(String, Vec<u8>)> {
    view.secrets().find_map(|secret| {
        let spec = secret.spec.as_ref()?;
        let id = spec.annotations.as_ref()?.labels.get(ACME_KEY_ID_LABEL)?;
        let text = spec.data.trim_ascii();
        let text_without_padding = text
            .strip_suffix(b"==")
            .or(text.strip_suffix(b"="))
            .unwrap_or(text);
        let key = URL_SAFE_NO_PAD.decode(text_without_padding);
        let key = key.or_else(|_| STANDARD.decode(text));
        Some((id.clone(), key.unwrap_or_else(|_| text.to_vec())))
    })
}
