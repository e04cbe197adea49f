//! Tests of credentials and hooks. All tests are inside the crate, where they can replace the host's name servers.

mod apis;
mod knot;

use std::sync::{Arc, Mutex};
use std::time::Duration;

use axum::Router;
use axum::http::{HeaderMap, Uri};
use axum::response::Redirect;

use crate::credentials::Credentials;
use crate::lookup::Resolver;
use crate::{Provider, Records};

fn client() -> reqwest::Client {
    let tls = rustls::ClientConfig::builder_with_provider(skep_tls::provider().into())
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_root_certificates(rustls::RootCertStore::empty())
        .with_no_client_auth();
    let builder = skep_web::builder().tls_backend_preconfigured(tls);
    builder.no_proxy().build().unwrap()
}

fn without_dns(mut provider: Provider) -> Records {
    let servers = Vec::new();
    provider.resolver = Some(Resolver::Recursive { servers, port: 0 });
    provider.propagation_timeout = Duration::ZERO;
    provider.propagation_delay = Duration::ZERO;
    Records::new(provider)
}

async fn serve(router: Router) -> String {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    skep_async::spawn(axum::serve(listener, router).into_future());
    url
}

async fn assert_fails(mut records: Records, domain: &str, reason: &str) {
    let error = records.set(domain, "x").await.unwrap_err();
    assert!(error.to_string().contains(reason), "{error}");
    assert!(!format!("{error:?} {records:?}").contains("hush"));
}

#[test]
fn credentials_are_read_as_editors_and_shells_write_them() {
    for text in [
        "aB_c=",
        "\u{feff}'aB_c='\r\n",
        "# DNS\r\n\r\nexport CF_DNS_API_TOKEN=\"aB_c=\" # ours\r\n",
        "cloudflare_dns_api_token = aB_c=",
    ] {
        let keys = Credentials::parse(text, &["CF_DNS_API_TOKEN"]).unwrap();
        assert_eq!(keys.get("CF_DNS_API_TOKEN"), Some("aB_c="), "{text}");
    }
}

#[test]
fn invalid_credentials_name_the_key_and_not_the_value() {
    for (name, text, reason) in [
        ("gandi", "hush", "unknown DNS provider"),
        ("desec", "", "DESEC_TOKEN is missing"),
        ("desec", "DESEC_TOKN=hush", "unknown key DESEC_TOKN"),
        ("desec", "DESEC_TOKEN: hush", "DESEC_TOKEN has a space"),
        ("desec", "hush\nDESEC_TOKEN=hush", "set twice"),
        ("desec", "hush\nAPI_URL=hush", "API_URL is not"),
        ("cloudflare", "CF_API_KEY=hush", "CF_API_EMAIL is missing"),
        ("route53", "AWS_ACCESS_KEY_ID=hush", "AWS_SECRET_ACCESS_KEY"),
        ("rfc2136", "hushhushhushhu==", "line 1 is not KEY=value"),
        ("rfc2136", "DNSUPDATE_NAMESERVER=ns:hush", "HOST:PORT"),
        ("rfc2136", "RFC2136_NAMESERVER=ns:hush", "HOST:PORT"),
    ] {
        let error = Provider::new(name, text, client()).unwrap_err().to_string();
        assert!(error.contains(reason) && !error.contains("hush"), "{error}");
    }
}

#[tokio::test]
async fn hooks_are_called_as_lego_calls_them() {
    let calls = Arc::new(Mutex::new(Vec::new()));
    let log = calls.clone();
    let handler = move |uri: Uri, body: String| async move {
        log.lock().unwrap().push(format!("{uri} {body}"));
    };
    let url = serve(Router::new().fallback(handler)).await;
    let hook = |target: &str| without_dns(Provider::hook(target, client()));
    let mut records = hook(&format!("{url}/hook/"));
    records.set("a.test", "x").await.unwrap();
    records.clear().await;
    let body = r#"{"fqdn":"_acme-challenge.a.test.","value":"x"}"#;
    let expected = ["present", "cleanup"].map(|it| format!("/hook/{it} {body}"));
    assert_eq!(*calls.lock().unwrap(), expected);

    let reason = "/bin/false failed to set the record _acme-challenge.a.test.: exit status: 1";
    assert_fails(hook("/bin/false"), "a.test", reason).await;
    // The port is invalid, so nothing is sent.
    let records = hook("http://ann:hush@127.0.0.1:99999/hush");
    assert_fails(records, "a.test", "the --acme-dns endpoint").await;
}

#[tokio::test]
async fn a_redirect_to_another_server_carries_no_api_key() {
    let heard = Arc::new(Mutex::new(Vec::new()));
    let log = heard.clone();
    let handler = move |headers: HeaderMap| async move {
        log.lock().unwrap().push(format!("{headers:?}"));
    };
    let other = serve(Router::new().fallback(handler)).await;
    let redirect = move || async move { Redirect::temporary(&other) };
    let api = serve(Router::new().fallback(redirect)).await;
    let credentials = Credentials::parse("", &[]).unwrap();
    let endpoint = crate::http::Endpoint::new(&api, &credentials, client()).unwrap();
    let headers = vec![("x-auth-key", "hush".to_owned())];
    let url = endpoint.url("/zones").unwrap();
    let sent = endpoint.send(reqwest::Method::GET, url, &headers, "");
    assert_eq!(sent.await.unwrap().0, 200);
    let heard = heard.lock().unwrap();
    assert!(!heard[0].contains("hush"), "{heard:?}");
}
