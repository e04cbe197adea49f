//! The CA that the swarm's settings name.

use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use instant_acme::LetsEncrypt;
use skep_acme_dns::Provider;
use skep_manager::support::labels_of_swarm;
use skep_objects::problems::Problem;
use skep_objects::{
    ACME_DNS_LABEL, ACME_EMAIL_LABEL, ACME_KEY_ID_LABEL, ACME_PROFILE_LABEL, ACME_SERVER_LABEL,
};
use skep_routes::AcmeAccount;
use skep_store::View;

use crate::web::Web;
use crate::{secrets, stored};

const NO_SECRET: &str = "the secret that --acme-dns names does not exist";

#[derive(Clone)]
pub(super) struct CaConfig {
    /// URL of the ACME directory. Without one, domains get certificates from the private CA.
    pub directory: Option<String>,
    /// The contact address for the CA.
    pub contact: Option<String>,
    /// The DNS provider that sets challenge records.
    pub dns: Option<String>,
    /// The id and the text of the provider's secret.
    dns_secret: Option<(String, String)>,
    pub profile: Option<String>,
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
            dns_secret: label(ACME_DNS_LABEL)
                .and_then(|it| secrets::text(view, it.split_once(':')?.1))
                .map(|(id, text)| (id.to_owned(), text)),
            profile: label(ACME_PROFILE_LABEL),
            account_key: account_key(view),
        }
    }

    pub fn dns_provider(&self, web: &Web) -> Option<Result<Provider, String>> {
        let dns = self.dns.as_ref()?;
        let Some((name, _)) = dns.split_once(':').filter(|_| !dns.contains('/')) else {
            return Some(Ok(Provider::hook(dns, web.client.clone())));
        };
        // What follows the colon may be a token that was mistaken for a name.
        let secret = self.dns_secret.as_ref().ok_or_else(|| NO_SECRET.to_owned());
        Some(secret.and_then(|(_, text)| {
            Provider::new(name, text, web.client.clone()).map_err(|error| error.to_string())
        }))
    }

    /// Differs if an order that has failed may now succeed.
    pub fn fingerprint(&self, ports: impl std::fmt::Debug) -> String {
        let secret = self.dns_secret.as_ref().map(|(id, _)| id);
        stored::key(&[format!(
            "{:?}",
            (
                &self.directory,
                &self.contact,
                &self.dns,
                secret,
                &self.profile,
                &self.account_key,
                ports
            )
        )])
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

/// Why the provider of this `--acme-dns` cannot use its secret, if that exists.
pub(super) fn credentials_error(view: &View, dns: &str) -> Option<String> {
    let (name, secret) = dns.split_once(':').filter(|_| !dns.contains('/'))?;
    let (_, text) = secrets::text(view, secret)?;
    let provider = Provider::new(name, &text, Web::for_validation()?.client.clone());
    provider.err().map(|error| error.to_string())
}

/// A missing or invalid secret would otherwise show only at the next renewal.
pub(super) fn problem(view: &View) -> Option<Problem> {
    let ca = CaConfig::of(view, &AcmeAccount::default());
    let dns = ca.dns.filter(|it| !it.contains('/'))?;
    let why = match ca.dns_secret {
        Some(_) => credentials_error(view, &dns)?,
        None => NO_SECRET.to_owned(),
    };
    Some(Problem {
        check: "certificates".to_owned(),
        text: "The DNS provider cannot be used".to_owned(),
        why,
        ..Problem::default()
    })
}
