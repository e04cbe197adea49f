//! Entry points for the fuzzer only.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

use crate::import;
use crate::web::Web;

/// A file for `skep certificate import`, and the same text as the secret of each DNS provider.
pub fn credentials(bytes: &[u8]) {
    let text = String::from_utf8_lossy(bytes);
    for (_, pem) in import::entries(&text).unwrap_or_default() {
        let _ = import::read(&pem);
    }
    let Some(web) = Web::for_validation() else {
        return;
    };
    for provider in ["cloudflare", "rfc2136", "route53"] {
        let _ = skep_acme_dns::Provider::new(provider, &text, web.client.clone());
    }
}

/// Valid inputs to begin with.
#[must_use]
pub fn seeds() -> Vec<Vec<u8>> {
    let made = rcgen::generate_simple_self_signed(["a.example".to_owned()]);
    let [chain, key] = made
        .map(|it| [it.cert.pem(), it.signing_key.serialize_pem()])
        .unwrap_or_default();
    let entry = serde_json::json!({"domain": {"main": "a.example"}, "certificate": STANDARD.encode(&chain), "key": STANDARD.encode(&key)});
    [
        serde_json::json!({"le": {"Certificates": [entry]}}).to_string(),
        chain + &key,
        "export CF_DNS_API_TOKEN='a' # b".to_owned(),
        "RFC2136_NAMESERVER=[::1]:53\nRFC2136_TSIG_KEY=a\nRFC2136_TSIG_SECRET=YQ==".to_owned(),
    ]
    .map(String::into_bytes)
    .into()
}
