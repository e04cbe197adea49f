//! Verifies that a webhook's sender knows the stack's secret.

use std::time::Duration;

use http::HeaderMap;
use http_body_util::BodyExt as _;
use ring::hmac;
use skep_api::Call;
use skep_objects::automation::WEBHOOK_HEADERS;

/// The most that GitHub sends.
const MAX_BODY_BYTES: usize = 25 << 20;
const BODY_TIMEOUT: Duration = Duration::from_secs(30);

/// Anyone can send a body, so it is hashed as it arrives, and not kept.
pub async fn is_authentic(call: &mut Call, secret: &str) -> bool {
    let key = hmac::Key::new(hmac::HMAC_SHA256, secret.as_bytes());
    let signing = async {
        let mut signature = hmac::Context::with_key(&key);
        let mut bytes = 0;
        while let Some(frame) = call.request.body_mut().frame().await {
            let data = frame.ok()?.into_data().unwrap_or_default();
            bytes += data.len();
            if bytes > MAX_BODY_BYTES {
                return None;
            }
            signature.update(&data);
        }
        Some(signature.sign())
    };
    match tokio::time::timeout(BODY_TIMEOUT, signing).await {
        Ok(Some(signature)) => has_proof(call.headers(), secret, &hex::encode(signature), &key),
        _ => false,
    }
}

fn has_proof(headers: &HeaderMap, secret: &str, signature: &str, key: &hmac::Key) -> bool {
    let expected = [
        format!("sha256={signature}"),
        signature.to_owned(),
        secret.to_owned(),
    ];
    WEBHOOK_HEADERS
        .into_iter()
        .zip(expected)
        .any(|(name, expected)| {
            // Comparing their HMACs takes the same time wherever the two texts differ.
            let expected = hmac::sign(key, expected.as_bytes());
            headers
                .get(name)
                .is_some_and(|sent| hmac::verify(key, sent.as_bytes(), expected.as_ref()).is_ok())
        })
}
