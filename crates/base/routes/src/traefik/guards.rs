//! Parses the middlewares that decide who is served.

use ipnet::IpNet;
use skep_middleware::table::{AuthOptions, Middleware};

use super::options::Options;
use super::{rule, static_file};

/// For a body that is forwarded to an auth service, if the label sets no limit. It is held in memory.
const DEFAULT_MAX_BODY_BYTES: u64 = 16 << 20;

/// The entries of an htpasswd file. The error has none of its content.
pub(crate) fn htpasswd(text: &str) -> Result<Vec<String>, String> {
    let mut users = Vec::new();
    for (number, line) in (1..).zip(text.trim_start_matches('\u{feff}').lines().map(str::trim)) {
        if line.is_empty() || line.starts_with('#') {
            continue;
        }
        let hash = line.split_once(':').map_or("", |(_, hash)| hash);
        if !["$2", "$apr1$", "{SHA}"]
            .iter()
            .any(|it| hash.starts_with(it))
        {
            return Err(format!(
                "line {number} of the htpasswd file has no bcrypt, MD5 or SHA-1 hash"
            ));
        }
        users.push(line.to_owned());
    }
    match users.is_empty() {
        true => Err("the htpasswd file has no user".to_owned()),
        false => Ok(users),
    }
}

pub(super) fn basic_auth(options: &mut Options<'_>) -> Result<Middleware, String> {
    let mut users = Vec::new();
    if let Some(path) = options.text("usersfile") {
        let file = options.files.get(&static_file::absolute(path));
        users = htpasswd(file.ok_or_else(|| {
            format!("basicauth.usersfile {path} is not a secret or config of Traefik's service")
        })?)?;
    }
    // Only stack files unescape `$$`.
    users.extend(
        options
            .list("users")
            .iter()
            .map(|user| user.replace("$$", "$")),
    );
    if users.is_empty() {
        return Err("basicauth.users is missing".to_owned());
    }
    if users.iter().any(|it| it.split(':').count() != 2) {
        return Err("basicauth.users must be NAME:HASH".to_owned());
    }
    Ok(Middleware::BasicAuth {
        users,
        realm: options.text("realm").unwrap_or("traefik").to_owned(),
        is_removed: options.is_true("removeheader")?,
        user_header: options.text("headerfield").map(str::to_owned),
    })
}

pub(super) fn forward_auth(options: &mut Options<'_>) -> Result<Middleware, String> {
    let mut limit = |key: &str| match options.text(key) {
        None | Some("-1") => Ok(None),
        Some(_) => options.number(key, 0).map(Some),
    };
    let (max_body_bytes, max_response_bytes) =
        (limit("maxbodysize")?, limit("maxresponsebodysize")?);
    Ok(Middleware::ForwardAuth {
        address: options
            .text("address")
            .ok_or("forwardauth.address is missing")?
            .to_owned(),
        copied: options.list("authresponseheaders"),
        copied_pattern: options.text("authresponseheadersregex").map(str::to_owned),
        shown: options.list("authrequestheaders"),
        trusts_forwarded: options.is_true("trustforwardheader")?,
        options: Box::new(AuthOptions {
            backend: None,
            skips_verification: options.is_true("tls.insecureskipverify")?,
            keeps_method: options.is_true("preserverequestmethod")?,
            keeps_location: options.is_true("preservelocationheader")?,
            max_body_bytes: options
                .is_true("forwardbody")?
                .then(|| max_body_bytes.unwrap_or(DEFAULT_MAX_BODY_BYTES)),
            max_response_bytes,
            cookies: options.list("addauthcookiestoresponse"),
            user_header: options.text("headerfield").map(str::to_owned),
        }),
    })
}

pub(super) fn allow_list(options: &mut Options<'_>) -> Result<Middleware, String> {
    let ranges = ranges(options, "sourcerange")?;
    if ranges.is_empty() {
        return Err("sourcerange is missing".to_owned());
    }
    Ok(Middleware::IpAllowList {
        ranges,
        depth: depth(options, "ipstrategy.depth")?,
    })
}

pub(super) fn ranges(options: &mut Options<'_>, key: &str) -> Result<Vec<IpNet>, String> {
    options.list(key).iter().map(|it| rule::range(it)).collect()
}

pub(super) fn depth(options: &mut Options<'_>, key: &str) -> Result<usize, String> {
    usize::try_from(options.number(key, 0)?).map_err(|_| format!("{key} is too large"))
}
