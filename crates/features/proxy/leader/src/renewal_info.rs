//! Asks a CA when a certificate should be renewed (ARI, RFC 9773). It announces a revocation that way.

use sha2::{Digest as _, Sha256};
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

use crate::stored::now;
use crate::web::Web;

/// Without `Retry-After`, and at most after errors (4.3.3).
pub(crate) const DEFAULT_INTERVAL_SECONDS: i64 = 6 * 60 * 60;

/// Returns when to renew, if the CA has ARI, and when to ask again.
pub(crate) async fn fetch(
    web: &Web,
    directory: &str,
    identifier: &str,
) -> Result<(Option<i64>, i64), String> {
    let (endpoints, _) = web.get(directory).await?;
    let Some(url) = endpoints["renewalInfo"].as_str() else {
        return Ok((None, now() + DEFAULT_INTERVAL_SECONDS));
    };
    let (info, retry_at) = web
        .get(&format!("{}/{identifier}", url.trim_end_matches('/')))
        .await?;
    let time = |key: &str| {
        Some(
            OffsetDateTime::parse(info["suggestedWindow"][key].as_str()?, &Rfc3339)
                .ok()?
                .unix_timestamp(),
        )
    };
    let (start, end) = time("start")
        .zip(time("end"))
        .filter(|(start, end)| start < end)
        .ok_or("its window is invalid")?;
    // Spread evenly, and the same at each request and each leader.
    let share = i64::from(Sha256::digest(identifier)[0]);
    let interval = retry_at.map_or(DEFAULT_INTERVAL_SECONDS, |at| {
        (at - now()).clamp(60, 24 * 60 * 60)
    });
    Ok((
        Some((start + (end - start) * share / 256).max(1)),
        now() + interval,
    ))
}
