//! Parses the values of the labels that route domains to a service. Errors are messages for the user.

const HTTPS: u16 = 443;

/// An entry of `skep.http`.
#[derive(Debug, PartialEq, Eq)]
pub struct Domain {
    /// In lower case.
    pub name: String,
    /// Empty, or a prefix with a leading slash.
    pub path: String,
    /// The containers' port, if the label names one.
    pub port: Option<u16>,
}

/// An entry of `skep.tls` or `skep.tls-passthrough`.
#[derive(Debug, PartialEq, Eq)]
pub struct TcpRoute {
    /// The domain, in lower case.
    pub name: String,
    /// The nodes' port, to which clients connect.
    pub outer: u16,
    /// The containers' port, if the label names one.
    pub port: Option<u16>,
}

/// `shop.example.com`, `shop.example.com/api:8080`, `:8080` for all; several with commas.
pub fn parse_http(value: &str) -> Result<Vec<Domain>, String> {
    let mut domains = Vec::new();
    let mut port_of_all = None;
    for item in value.split(',').map(str::trim).filter(|it| !it.is_empty()) {
        if let Some(port) = item.strip_prefix(':') {
            port_of_all = Some(read_port(port)?);
            continue;
        }
        if let Some((_, rest)) = item.split_once("://") {
            return Err(format!(
                "write {rest:?} without a scheme: HTTP and HTTPS are both served"
            ));
        }
        let (host, path) = item.split_once('/').unwrap_or((item, ""));
        let (name, port) = match host.split_once(':') {
            Some((name, port)) => (name, Some(read_port(port)?)),
            None => (host, None),
        };
        let (path, port) = match path.rsplit_once(':') {
            Some((path, last)) if port.is_none() => (path, Some(read_port(last)?)),
            _ => (path, port),
        };
        let name = ascii_domain(name)?;
        let path = path.trim_matches('/');
        let path = match path {
            "" => String::new(),
            path => format!("/{path}"),
        };
        if let Some(odd) = path
            .chars()
            .find(|char| char.is_whitespace() || char.is_control())
        {
            return Err(format!(
                "invalid path {path:?}: {odd:?} is not allowed in a URL"
            ));
        }
        domains.push(Domain { name, path, port });
    }
    if domains.is_empty() {
        return Err("needs a domain, such as shop.example.com".to_owned());
    }
    for domain in &mut domains {
        domain.port = domain.port.or(port_of_all);
    }
    Ok(domains)
}

/// `db.example.com`, `db.example.com:5432`, `mail.example.com:993:143`, several with commas.
pub fn parse_tcp(value: &str) -> Result<Vec<TcpRoute>, String> {
    let items = value.split(',').map(str::trim).filter(|it| !it.is_empty());
    let named = items.map(|item| {
        let mut parts = item.split(':');
        let name = ascii_domain(parts.next().unwrap_or_default())?;
        let ports: Vec<u16> = parts.map(read_port).collect::<Result<_, _>>()?;
        let (outer, port) = match ports[..] {
            [] => (HTTPS, None),
            [port] => (HTTPS, Some(port)),
            [outer, port] => (outer, Some(port)),
            _ => return Err(format!("{item:?} has more than two ports")),
        };
        Ok(TcpRoute { name, outer, port })
    });
    let named: Vec<TcpRoute> = named.collect::<Result<_, String>>()?;
    match named.is_empty() {
        true => Err("needs a domain, such as db.example.com:5432".to_owned()),
        false => Ok(named),
    }
}

fn read_port(text: &str) -> Result<u16, String> {
    let port = text.parse().ok().filter(|port| *port != 0);
    port.ok_or_else(|| format!("invalid port {text:?}"))
}

/// A domain as clients send it: in lower case, and an internationalised one in Punycode.
pub fn ascii_domain(name: &str) -> Result<String, String> {
    let ascii = match name.is_ascii() {
        true => name.to_ascii_lowercase(),
        false => idna::domain_to_ascii(name).map_err(|_| format!("invalid domain {name:?}"))?,
    };
    check_domain(&ascii).map(|()| ascii)
}

/// Accepts a host name, with or without a leading `*.`.
pub fn check_domain(name: &str) -> Result<(), String> {
    let plain = name.strip_prefix("*.").unwrap_or(name);
    let is_label = |label: &str| {
        let fits = |byte: u8| byte.is_ascii_alphanumeric() || byte == b'-' || byte == b'_';
        !label.is_empty() && label.len() <= 63 && label.bytes().all(fits)
    };
    if plain.len() > 253 || !plain.split('.').all(is_label) {
        return Err(format!("invalid domain {name:?}"));
    }
    Ok(())
}
