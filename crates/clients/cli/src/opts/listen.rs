//! `--listen-addr` of managers.

use std::net::Ipv6Addr;

use crate::error::CliError;
use crate::grammar::Matches;

const HOST: &str = "0.0.0.0";
const PORT: &str = "2377";

/// An address or an interface, with a port. `tcp://` before it has no meaning.
pub fn listen_addr(matches: &Matches) -> Result<String, CliError> {
    let given = matches.text("listen-addr");
    complete(given).map_err(|why| CliError::bad_flag(given, "--listen-addr", why))
}

/// Fills in what is missing, as Docker does.
fn complete(given: &str) -> Result<String, String> {
    let addr = given.strip_prefix("tcp://").unwrap_or(given);
    if addr.contains("://") {
        return Err(format!("invalid proto, expected tcp: {given}"));
    }
    if addr.starts_with('[') && addr.ends_with(']') {
        return Err(format!("invalid bind address format: {given}"));
    }
    let (host, port) = match addr.rsplit_once(':') {
        None => (addr.to_owned(), PORT),
        Some((host, port)) if !host.contains(':') || host.ends_with(']') => (host.to_owned(), port),
        Some(_) if addr.parse::<Ipv6Addr>().is_ok() => (format!("[{addr}]"), PORT),
        Some((host, port)) => (host.to_owned(), port),
    };
    if port.chars().any(|c| !c.is_ascii_digit()) {
        return Err(format!(
            "parse \"tcp://{addr}\": invalid port \":{port}\" after host"
        ));
    }
    let or = |text: &str, other: &str| if text.is_empty() { other } else { text }.to_owned();
    Ok(format!("{}:{}", or(&host, HOST), or(port, PORT)))
}

#[cfg(test)]
mod tests {
    use super::complete;

    #[test]
    fn what_is_missing_is_filled_in() {
        // As Docker's command line sends them.
        let sent = [
            (":2378", "0.0.0.0:2378"),
            ("tcp://", "0.0.0.0:2377"),
            ("tcp://192.0.2.1", "192.0.2.1:2377"),
            ("tcp://:99", "0.0.0.0:99"),
            ("192.0.2.1", "192.0.2.1:2377"),
            ("[::1]:99", "[::1]:99"),
            ("::1", "[::1]:2377"),
            ("eth0:", "eth0:2377"),
            ("eth0", "eth0:2377"),
            ("", "0.0.0.0:2377"),
        ];
        for (given, expect) in sent {
            assert_eq!(complete(given).as_deref(), Ok(expect), "{given}");
        }
    }

    #[test]
    fn refusals_have_docker_s_texts() {
        let refused = [
            ("http://x", "invalid proto, expected tcp: http://x"),
            ("[::1]", "invalid bind address format: [::1]"),
            (
                "eth0:x",
                "parse \"tcp://eth0:x\": invalid port \":x\" after host",
            ),
            (
                "foo:bar:baz",
                "parse \"tcp://foo:bar:baz\": invalid port \":baz\" after host",
            ),
        ];
        for (given, expect) in refused {
            assert_eq!(complete(given).unwrap_err(), expect, "{given}");
        }
    }
}
