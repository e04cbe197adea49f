//! Logins through a fake provider, and responses that must be rejected.

use std::sync::Arc;

use axum::extract::State;
use axum::response::{IntoResponse as _, Response};
use axum::routing::{get, post};
use axum::{Json, Router};
use base64::engine::general_purpose::STANDARD;
use http::{HeaderMap, StatusCode, header};
use parking_lot::Mutex;
use ring::rand::SystemRandom;
use ring::signature::{ECDSA_P256_SHA256_FIXED_SIGNING, EcdsaKeyPair, KeyPair as _};
use serde_json::{Value, json};

use super::*;
use crate::users::unix_seconds;

const CLIENT: &str = "skep";
const BACK: &str = "https://manager:8443/oidc/end";

/// A provider that knows one user.
struct Fake {
    issuer: String,
    key: EcdsaKeyPair,
    /// The claims of its tokens, its userinfo response, and the last token request.
    claims: Mutex<Value>,
    user: Mutex<Value>,
    form: Mutex<String>,
    /// Where it takes the secret, and where it says so.
    way: Mutex<&'static str>,
    ways: Mutex<Value>,
}

impl Fake {
    async fn start() -> Arc<Self> {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let issuer = format!("http://{}", listener.local_addr().unwrap());
        let random = SystemRandom::new();
        let algorithm = &ECDSA_P256_SHA256_FIXED_SIGNING;
        let pkcs8 = EcdsaKeyPair::generate_pkcs8(algorithm, &random).unwrap();
        let fake = Arc::new(Self {
            issuer,
            key: EcdsaKeyPair::from_pkcs8(algorithm, pkcs8.as_ref(), &random).unwrap(),
            claims: Mutex::default(),
            user: Mutex::default(),
            form: Mutex::default(),
            way: Mutex::new("client_secret_basic"),
            ways: Mutex::default(),
        });
        let routes = Router::new()
            .route("/.well-known/openid-configuration", get(discovery))
            .route("/keys", get(keys))
            .route("/token", post(token))
            .route("/userinfo", get(user))
            .with_state(fake.clone());
        skep_async::spawn(async move { axum::serve(listener, routes).await });
        fake
    }

    fn sign(&self, head: &Value, claims: &Value) -> String {
        let part = |value: &Value| URL_SAFE_NO_PAD.encode(value.to_string());
        let text = format!("{}.{}", part(head), part(claims));
        let signature = self
            .key
            .sign(&SystemRandom::new(), text.as_bytes())
            .unwrap();
        format!("{text}.{}", URL_SAFE_NO_PAD.encode(signature.as_ref()))
    }
}

async fn discovery(State(fake): State<Arc<Fake>>) -> Json<Value> {
    let issuer = &fake.issuer;
    Json(json!({
        "issuer": issuer,
        "authorization_endpoint": format!("{issuer}/authorize"),
        "token_endpoint": format!("{issuer}/token"),
        "jwks_uri": format!("{issuer}/keys"),
        "userinfo_endpoint": format!("{issuer}/userinfo"),
        "token_endpoint_auth_methods_supported": *fake.ways.lock(),
    }))
}

async fn keys(State(fake): State<Arc<Fake>>) -> Json<Value> {
    let point = fake.key.public_key().as_ref();
    let part = |range: std::ops::Range<usize>| URL_SAFE_NO_PAD.encode(&point[range]);
    let key = json!({"kty": "EC", "crv": "P-256", "kid": "1", "x": part(1..33), "y": part(33..65)});
    // Key types that are not supported.
    let others = [
        json!({"kty": "EC", "alg": "ES512", "crv": "P-521", "kid": "2", "x": "AA", "y": "AA"}),
        json!({"kty": "AKP", "alg": "ML-DSA-44", "kid": "3", "pub": "AA"}),
        json!({"kty": "RSA", "use": "enc", "alg": "RSA-OAEP-512", "n": "AA", "e": "AQAB"}),
    ];
    let keys = [&others[..], &[key]].concat();
    Json(json!({ "keys": keys }))
}

async fn token(State(fake): State<Arc<Fake>>, headers: HeaderMap, form: String) -> Response {
    // "skep" and "a secret", as RFC 6749 writes them in a header.
    let in_header = format!("Basic {}", STANDARD.encode("skep:a%20secret"));
    let is_right = match *fake.way.lock() {
        "client_secret_basic" => {
            let header = headers.get(header::AUTHORIZATION);
            header.is_some_and(|header| *header == in_header) && !form.contains("client_")
        }
        _ => form.contains("&client_id=skep&client_secret=a%20secret"),
    };
    if !is_right {
        let refusal = Json(json!({"error": "invalid_client"}));
        return (StatusCode::UNAUTHORIZED, refusal).into_response();
    }
    *fake.form.lock() = form;
    let token = fake.sign(&json!({"alg": "ES256", "kid": "1"}), &fake.claims.lock());
    Json(json!({ "id_token": token, "access_token": "access-token" })).into_response()
}

async fn user(State(fake): State<Arc<Fake>>, headers: HeaderMap) -> Response {
    match headers.get(header::AUTHORIZATION) {
        Some(header) if header == "Bearer access-token" => {
            Json(fake.user.lock().clone()).into_response()
        }
        _ => StatusCode::UNAUTHORIZED.into_response(),
    }
}

fn value<'a>(query: &'a str, name: &str) -> &'a str {
    let mut pairs = query
        .split(['?', '&'])
        .filter_map(|pair| pair.split_once('='));
    pairs.find(|(known, _)| *known == name).unwrap().1
}

#[tokio::test]
async fn a_user_logs_in_through_a_provider() {
    let fake = Fake::start().await;
    let provider = Provider::new(&fake.issuer, CLIENT, Some("a secret".into()), None).unwrap();
    let (address, kept) = provider.begin(BACK).await.unwrap();
    assert!(address.starts_with(&format!("{}/authorize?response_type=code", fake.issuer)));
    let claims = |nonce: &str| {
        json!({
            "iss": fake.issuer, "aud": CLIENT, "sub": "4711", "exp": unix_seconds() + 60,
            "nonce": nonce, "email": "ann@example.com", "email_verified": true,
        })
    };
    *fake.claims.lock() = claims(value(&address, "nonce"));
    let query = format!("code=abc&state={}", value(&address, "state"));
    let names = provider.end(&query, &kept, BACK).await.unwrap();
    assert_eq!(names, ["ann@example.com", "4711"]);
    // PKCE ties the code to this browser.
    let form = fake.form.lock().clone();
    let verifier = value(&form, "code_verifier");
    let challenge = digest::digest(&digest::SHA256, verifier.as_bytes());
    assert_eq!(
        URL_SAFE_NO_PAD.encode(challenge),
        value(&address, "code_challenge")
    );

    // So are providers that take the secret in the form alone, and say so or not.
    *fake.way.lock() = "client_secret_post";
    for ways in [
        Value::Null,
        json!(["client_secret_post"]),
        json!(["client_secret_basic"]),
    ] {
        *fake.ways.lock() = ways;
        let names = provider.end(&query, &kept, BACK).await.unwrap();
        assert_eq!(names, ["ann@example.com", "4711"]);
    }
    *fake.way.lock() = "client_secret_basic";

    fake.claims.lock()["email_verified"] = false.into();
    for (user, expected) in [
        (Value::Null, &["4711"][..]),
        (
            json!({"sub": "4711", "email": "ann@example.com"}),
            &["4711"],
        ),
        (
            json!({"sub": "4712", "email": "bob@example.com", "email_verified": true}),
            &["4711"],
        ),
        (
            json!({"sub": "4711", "email": "ann@example.com", "email_verified": true}),
            &["ann@example.com", "4711"],
        ),
        (
            json!({"sub": "4711", "email": "ann@example.com", "email_verified": "true"}),
            &["ann@example.com", "4711"],
        ),
    ] {
        *fake.user.lock() = user;
        let names = provider.end(&query, &kept, BACK).await.unwrap();
        assert_eq!(names, expected);
    }
    *fake.claims.lock() = claims("of another login");
    let refused = provider.end(&query, &kept, BACK).await.unwrap_err();
    assert!(refused.to_string().contains("another login"), "{refused}");
    for (query, kept) in [
        ("code=abc&state=x", kept.as_str()),
        (&query, ""),
        ("", &kept),
    ] {
        let refused = provider.end(query, kept, BACK).await.unwrap_err();
        assert!(matches!(refused, OidcError::UnknownLogin), "{refused}");
    }
}

#[tokio::test]
async fn a_token_is_valid_only_for_this_client_until_it_expires() {
    let (fake, stranger) = (Fake::start().await, Fake::start().await);
    let Json(known) = keys(State(fake.clone())).await;
    let known = serde_json::from_value::<Keys>(known).unwrap().known();
    let good = json!({"iss": "i", "aud": CLIENT, "sub": "s", "exp": unix_seconds() + 60});
    let head = json!({"alg": "ES256", "kid": "1"});
    let accepts = |token: &str| verified_claims(token, &known, "i", CLIENT).is_ok();
    assert!(accepts(&fake.sign(&head, &good)));
    assert!(!accepts(&stranger.sign(&head, &good)));
    for (claim, wrong) in [
        ("iss", json!("j")),
        ("aud", json!("other")),
        ("exp", json!(unix_seconds() - 600)),
        ("sub", Value::Null),
    ] {
        let mut claims = good.clone();
        claims[claim] = wrong;
        assert!(!accepts(&fake.sign(&head, &claims)), "{claim}");
    }
    for head in [
        json!({"alg": "HS256", "kid": "1"}),
        json!({"alg": "none"}),
        json!({"alg": "ES256", "kid": "2"}),
    ] {
        assert!(!accepts(&fake.sign(&head, &good)), "{head}");
    }
    for text in ["", "a.b.c", "..", "é"] {
        assert!(!accepts(text), "{text}");
    }
}

#[test]
fn a_provider_requires_tls() {
    assert!(Provider::new("http://example.com", CLIENT, None, None).is_err());
    assert!(Provider::new("https://example.com", CLIENT, None, None).is_ok());
}
