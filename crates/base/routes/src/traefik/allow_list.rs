//! Traefik's settings that are implemented, or that cannot decide who reaches a route. Any other one may, and so
//! disables the routes that it covers. An entry stands for a key and all keys below it.

/// Sections of the static configuration. The second group is that of Traefik 1.
const SECTIONS: &str = "accesslog api certificatesresolvers configfile core.defaultrulesyntax experimental global \
    hostresolver log metrics ocsp pilot ping serverstransport spiffe tcpserverstransport tracing \
    providers.file.filename providers.file.directory providers.file.watch providers.file.debugloggeneratedtemplate \
    providers.precedence providers.providersthrottleduration \
    \
    accesslogsfile acme checknewversion debug defaultentrypoints forwardingtimeouts gracetimeout healthcheck \
    insecureskipverify lifecycle loglevel maxidleconnsperhost respondingtimeouts retry rootcas sendanonymoususage \
    traefiklog traefiklogsfile web";

/// Below `providers.docker` and `providers.swarm`, and `docker` of Traefik 1.
const PROVIDER: &str = "allowemptyservices domain endpoint httpclienttimeout network password refreshseconds swarmmode \
    swarmmoderefreshseconds tls usebindportip username watch";

/// Below `entrypoints.NAME`. The second group is that of Traefik 1.
const ENTRY_POINT: &str = "address allowacmebypass asdefault forwardedheaders http2 http3 observability proxyprotocol \
    reuseport transport udp http.encodequerysemicolons http.maxheaderbytes http.middlewares http.redirections \
    http.sanitizepath http.tls.certresolver http.tls.domains http.tls.options \
    \
    compress redirect.entrypoint redirect.permanent tls.certificates tls.ciphersuites tls.defaultcertificate \
    tls.minversion tls.snistrict";

/// Sections of a dynamic file. Routers and TLS options are examined one by one.
const DYNAMIC: &str = "http.middlewares http.routers http.serverstransports http.services tcp.middlewares tcp.routers \
    tcp.serverstransports tcp.services tls.certificates tls.options tls.stores udp";

/// Labels that belong to no HTTP router, service or middleware. A TCP router that uses a middleware is disabled.
const LABELS: &str = "traefik.http.serverstransports traefik.tcp.middlewares traefik.tcp.serverstransports traefik.udp";

/// A key of the static configuration that is neither an entry point's nor a label provider's.
pub(super) fn has_static(key: &str) -> bool {
    // One file may be both the static and the dynamic configuration.
    has(SECTIONS, key)
        || has("http tcp tls udp", key)
        || key == "providers.file"
        || is_extension(key)
}

pub(super) fn has_dynamic(key: &str) -> bool {
    has(DYNAMIC, key)
        || has(SECTIONS, key)
        || has("core entrypoints providers", key)
        || is_extension(key)
}

pub(super) fn has_provider(key: &str) -> bool {
    key.is_empty() || has(PROVIDER, key)
}

pub(super) fn has_entry_point(key: &str, value: &str) -> bool {
    let allows = super::boolean(value) == Some(true);
    ["http", "http.tls", "tls"].contains(&key)
        || has(ENTRY_POINT, key)
        || has("http.encodedcharacters", key) && allows
}

pub(super) fn has_label(label: &str) -> bool {
    has(LABELS, &label.to_ascii_lowercase())
}

/// Holds YAML anchors.
fn is_extension(key: &str) -> bool {
    key.starts_with("x-")
}

fn has(list: &str, key: &str) -> bool {
    let mut rests = list
        .split_whitespace()
        .filter_map(|entry| key.strip_prefix(entry));
    rests.any(|rest| rest.is_empty() || rest.starts_with(['.', '[']))
}
