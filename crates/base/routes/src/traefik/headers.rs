//! The `headers` middleware: custom headers and security headers.

use skep_middleware::table::{HeaderChange, Middleware, StrictTransport};

use super::options::Options;

/// Options that are one header with a value of their own.
const VALUES: [(&str, &str); 7] = [
    ("customframeoptionsvalue", "X-Frame-Options"),
    ("custombrowserxssvalue", "X-XSS-Protection"),
    ("contentsecuritypolicy", "Content-Security-Policy"),
    (
        "contentsecuritypolicyreportonly",
        "Content-Security-Policy-Report-Only",
    ),
    ("referrerpolicy", "Referrer-Policy"),
    ("permissionspolicy", "Permissions-Policy"),
    ("featurepolicy", "Feature-Policy"),
];
/// Options that are one header with one value.
const SWITCHES: [(&str, &str, &str); 3] = [
    ("framedeny", "X-Frame-Options", "DENY"),
    ("contenttypenosniff", "X-Content-Type-Options", "nosniff"),
    ("browserxssfilter", "X-XSS-Protection", "1; mode=block"),
];

pub(super) fn read(options: &mut Options<'_>) -> Result<Option<Middleware>, String> {
    let change = |(name, value): (String, String)| HeaderChange { name, value };
    let request = options.below("customrequestheaders").into_iter();
    let request: Vec<HeaderChange> = request.map(change).collect();
    let mut response = Vec::new();
    for (key, name, value) in SWITCHES {
        if options.is_true(key)? {
            response.push(change((name.to_owned(), value.to_owned())));
        }
    }
    for (key, name) in VALUES {
        if let Some(value) = options.text(key) {
            response.push(change((name.to_owned(), value.to_owned())));
        }
    }
    let custom = options.below("customresponseheaders").into_iter();
    response.extend(custom.map(change));
    let strict_transport = StrictTransport {
        seconds: options.number("stsseconds", 0)?,
        with_subdomains: options.is_true("stsincludesubdomains")?,
        is_preloaded: options.is_true("stspreload")?,
        is_forced: options.is_true("forcestsheader")?,
    };
    // These have no effect in version 3, and domains are redirected to HTTPS anyway.
    for key in [
        "sslredirect",
        "ssltemporaryredirect",
        "sslhost",
        "sslforcehost",
        "isdevelopment",
    ] {
        options.text(key);
    }
    options.below("sslproxyheaders");
    // It matters only for `allowedHosts`, which is not supported.
    options.text("hostsproxyheaders");
    let strict_transport = (strict_transport.seconds > 0).then_some(strict_transport);
    let is_empty = request.is_empty() && response.is_empty() && strict_transport.is_none();
    Ok((!is_empty).then_some(Middleware::Headers {
        request,
        response,
        strict_transport,
    }))
}
