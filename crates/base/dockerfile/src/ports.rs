//! The ports of `EXPOSE`.

/// `80`, `53/udp` or `8000-8010` as an image's configuration has them.
///
/// # Errors
/// The text is not a valid port or range.
pub fn ports(text: &str) -> Result<Vec<String>, String> {
    let (range, protocol) = text.split_once('/').unwrap_or((text, "tcp"));
    // Host ports do not apply to an image.
    let range = range.rsplit(':').next().unwrap_or(range);
    let (first, last) = range.split_once('-').unwrap_or((range, range));
    let protocol = protocol.to_lowercase();
    if !["tcp", "udp", "sctp"].contains(&protocol.as_str()) {
        return Err(format!("invalid proto: {protocol}"));
    }
    match (first.parse::<u16>(), last.parse::<u16>()) {
        (Ok(first), Ok(last)) if first <= last => Ok((first..=last)
            .map(|port| format!("{port}/{protocol}"))
            .collect()),
        _ => Err(format!("invalid containerPort: {range}")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ranges_are_listed_port_by_port() {
        assert_eq!(ports("8000-8001").unwrap(), ["8000/tcp", "8001/tcp"]);
        assert_eq!(ports("127.0.0.1:80:90/UDP").unwrap(), ["90/udp"]);
        assert_eq!(ports("80/foo").unwrap_err(), "invalid proto: foo");
        assert_eq!(ports("80-70").unwrap_err(), "invalid containerPort: 80-70");
    }
}
