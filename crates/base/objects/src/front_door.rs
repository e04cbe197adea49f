//! Labels of a swarm, of secrets and of configs that are about the nodes' front doors.

/// On a service: the names that it answers by.
pub const HTTP_LABEL: &str = "skep.http";

/// The directory of the certificate authority, or `off`. Let's Encrypt if it is not set.
pub const ACME_SERVER_LABEL: &str = "skep.acme.server";
/// Where the authority writes to when a certificate is about to end.
pub const ACME_EMAIL_LABEL: &str = "skep.acme.email";
/// Who sets the DNS records by which an authority certifies `*.example.com`: a program on the managers, or an address.
pub const ACME_DNS_LABEL: &str = "skep.acme.dns";
/// On a secret: the id of the key by which the authority knows whose account it is. The secret is that key.
pub const ACME_KEY_ID_LABEL: &str = "skep.acme.key-id";
/// On a secret: it is a certificate with its key.
pub const CERTIFICATE_LABEL: &str = "skep.certificate";
/// On a config: it is a file with Traefik's middlewares.
pub const MIDDLEWARES_LABEL: &str = "skep.http.middlewares";

/// Whose labels are read beside `skep.http`: `traefik`, `caddy`, or both.
pub const HTTP_LABELS_LABEL: &str = "skep.http.labels";
/// The form of the access log.
pub const HTTP_LOG_LABEL: &str = "skep.http.log";
/// Networks of the proxies in front, whose word about their clients counts.
pub const HTTP_TRUST_LABEL: &str = "skep.http.trust";
/// Whether connections of those proxies begin with the PROXY protocol.
pub const HTTP_PROXY_PROTOCOL_LABEL: &str = "skep.http.proxy-protocol";
/// The config with the page for what is missing or down.
pub const HTTP_PAGE_LABEL: &str = "skep.http.page";
/// How many connections one client may have to a node.
pub const HTTP_CONNECTIONS_LABEL: &str = "skep.http.connections";
