//! A service's domains and their certificates, for `service inspect --pretty`.

use std::time::SystemTime;

use serde_json::Value;
use skep_client::escape;
use skep_objects::api::encode::rfc3339_nano;

use crate::cmd::objects::text;
use crate::context::Context;

/// The lines to print. Empty for a service without domains, and for engines without the reverse proxy.
pub(super) async fn lines(context: &Context, service: &Value) -> String {
    let labels = service["Spec"]["Labels"].as_object();
    let starts = [
        skep_objects::HTTP_LABEL,
        skep_objects::TLS_LABEL,
        "traefik",
        "caddy",
    ];
    let is_named = |label: &String| starts.iter().any(|start| label.starts_with(start));
    if !labels.is_some_and(|labels| labels.keys().any(is_named)) {
        return String::new();
    }
    let path = format!("/services/{}/names", escape(text(service, "/ID")));
    let Ok(names) = context.client.get(&path).await else {
        return String::new();
    };
    describe(&names, &rfc3339_nano(SystemTime::now().into()))
}

/// `now` is in RFC 3339 and UTC, as the dates of certificates.
fn describe(names: &Value, now: &str) -> String {
    let mut out = String::new();
    for route in names["Places"].as_array().into_iter().flatten() {
        let certificate = match (text(route, "/Certificate"), text(route, "/Expires")) {
            ("", _) => String::new(),
            ("skep", "") => " (self-signed certificate)".to_owned(),
            (issuer, end) if end < now => {
                format!(" (certificate issued by {issuer}, expired {end})")
            }
            (issuer, end) => format!(" (certificate issued by {issuer}, expires {end})"),
        };
        out.push_str(&format!(" {}{certificate}\n", text(route, "/Address")));
    }
    if !out.is_empty() {
        out.insert_str(0, "Domains:\n");
    }
    if let Some(message) = names["Maintenance"].as_str() {
        out.push_str(&format!("Maintenance:\n {message}\n"));
    }
    match text(names, "/Trouble") {
        "" => out,
        error => format!("{out}Routing error:\n {error}\n"),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn each_domain_is_listed_with_its_issuer() {
        let names = json!({
            "Places": [
                {"Address": "https://a.test", "Certificate": "skep", "Expires": ""},
                {"Address": "https://a.example.com", "Certificate": "X", "Expires": "2027-01-01T00:00:00Z"},
                {"Address": "http://b.test", "Certificate": "", "Expires": ""},
            ],
            "Trouble": "no certificate",
        });
        let expected = "Domains:\n https://a.test (self-signed certificate)\n \
            https://a.example.com (certificate issued by X, expires 2027-01-01T00:00:00Z)\n http://b.test\n\
            Routing error:\n no certificate\n";
        assert_eq!(describe(&names, "2026-12-31T23:00:00.5Z"), expected);
        assert_eq!(
            describe(&names, "2027-01-02T00:00:00Z"),
            expected.replace("expires", "expired")
        );
    }
}
