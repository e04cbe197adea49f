//! Options of `gelf`, which passes output to Graylog and compatible servers.

use serde_json::{Map, Value};
use skep_runtime::shim::{Endpoint, GelfCompression, GelfSink};

use super::options::{Options, attributes};
use super::remote::tag_of;
use crate::error::{EngineError, Result};
use crate::record::Record;

/// What it takes beyond what describes the container.
pub(super) const OPTIONS: [&str; 5] = [
    "gelf-address",
    "gelf-compression-level",
    "gelf-compression-type",
    "gelf-tcp-max-reconnect",
    "gelf-tcp-reconnect-delay",
];

pub(super) fn sink(options: &Options, record: &Record) -> Result<GelfSink> {
    let endpoint = endpoint(options.get("gelf-address").map_or("", String::as_str))?;
    let is_tcp = matches!(endpoint, Endpoint::Tcp(_));
    let (compression, level) = compression(options, is_tcp)?;
    let fields = serde_json::to_string(&fields(options, record)?);
    Ok(GelfSink {
        endpoint,
        fields: fields.map_err(|error| EngineError::invalid(error.to_string()))?,
        compression,
        level,
        retry_wait_ms: reconnect(options, "gelf-tcp-reconnect-delay", is_tcp)?
            .map_or(1000, |seconds| seconds.saturating_mul(1000)),
        max_retries: reconnect(options, "gelf-tcp-max-reconnect", is_tcp)?.unwrap_or(3),
    })
}

fn endpoint(address: &str) -> Result<Endpoint> {
    let refuse = |text: &str| Err(EngineError::invalid(text.to_owned()));
    if address.is_empty() {
        return refuse("gelf-address is a required parameter");
    }
    let Some((scheme, rest)) = address.split_once("://") else {
        return refuse(&format!(
            "gelf-address should be in form proto://address, got {address}"
        ));
    };
    let make = match scheme {
        "udp" => Endpoint::Udp,
        "tcp" => Endpoint::Tcp,
        _ => return refuse("gelf: endpoint needs to be TCP or UDP"),
    };
    let host = rest.trim_end_matches('/');
    let has_port = host.rsplit_once(':').is_some_and(|(host, port)| {
        port.parse::<u16>().is_ok() && (host.ends_with(']') || !host.contains(':'))
    });
    if !has_port {
        return refuse("gelf: please provide gelf-address as proto://host:port");
    }
    Ok(make(host.to_owned()))
}

/// Of datagrams; a connection takes entries as they are.
fn compression(options: &Options, is_tcp: bool) -> Result<(GelfCompression, Option<u32>)> {
    let (kind, level) = ("gelf-compression-type", "gelf-compression-level");
    if is_tcp && [kind, level].iter().any(|key| options.contains_key(*key)) {
        return Err(EngineError::invalid("compression is only supported on UDP"));
    }
    let unknown = |key: &str, value: &str| {
        EngineError::invalid(format!(
            "unknown value {value:?} for log opt {key:?} for gelf log driver"
        ))
    };
    let kind = match options.get(kind).map_or("gzip", String::as_str) {
        "gzip" => GelfCompression::Gzip,
        "zlib" => GelfCompression::Zlib,
        "none" => GelfCompression::None,
        other => return Err(unknown(kind, other)),
    };
    let level = match options.get(level) {
        None => Some(1),
        Some(text) => match text.parse::<i32>() {
            Ok(-1) => None,
            Ok(number @ 0..=9) => Some(number.unsigned_abs()),
            _ => return Err(unknown(level, text)),
        },
    };
    Ok((kind, level))
}

/// A numeric reconnect option.
fn reconnect(options: &Options, key: &str, is_tcp: bool) -> Result<Option<u64>> {
    let Some(text) = options.get(key) else {
        return Ok(None);
    };
    if !is_tcp {
        return Err(EngineError::invalid(format!(
            "{key:?} is only valid for TCP"
        )));
    }
    let number = text.parse().map(Some);
    number.map_err(|_| EngineError::invalid(format!("{key:?} must be a positive integer")))
}

/// What every entry says of its container.
fn fields(options: &Options, record: &Record) -> Result<Map<String, Value>> {
    let words = std::iter::once(&record.path).chain(&record.args);
    let command: Vec<&str> = words.map(String::as_str).collect();
    let own = [
        ("container_id", record.id.clone()),
        ("container_name", record.name.clone()),
        ("image_id", record.image_id.clone()),
        ("image_name", record.config.image.clone()),
        ("command", command.join(" ")),
        ("tag", tag_of(options, record)?),
        ("created", record.created.clone()),
    ];
    let own = own.into_iter().map(|(key, value)| (key.to_owned(), value));
    let all = own.chain(attributes(record, options));
    Ok(all
        .map(|(key, value)| (format!("_{key}"), Value::from(value)))
        .collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn given(pairs: &[(&str, &str)]) -> Result<GelfSink> {
        let own = |(key, value): &(&str, &str)| ((*key).to_owned(), (*value).to_owned());
        sink(&pairs.iter().map(own).collect(), &Record::default())
    }

    #[test]
    fn addresses_name_a_protocol_and_a_port() {
        let check = |address: &str, expect: &str| {
            let error = given(&[("gelf-address", address)]).unwrap_err();
            assert_eq!(error.to_string(), expect, "{address}");
        };
        check("", "gelf-address is a required parameter");
        check("http://h:1", "gelf: endpoint needs to be TCP or UDP");
        for address in ["udp://h", "udp://::1"] {
            check(
                address,
                "gelf: please provide gelf-address as proto://host:port",
            );
        }
        let sink = given(&[("gelf-address", "udp://[::1]:12201")]).unwrap();
        assert_eq!(sink.endpoint, Endpoint::Udp("[::1]:12201".to_owned()));
        assert_eq!(
            (sink.compression, sink.level),
            (GelfCompression::Gzip, Some(1))
        );
    }

    #[test]
    fn options_of_the_other_protocol_are_refused() {
        let check = |address: &str, key: &str, value: &str, expect: &str| {
            let error = given(&[("gelf-address", address), (key, value)]).unwrap_err();
            assert_eq!(error.to_string(), expect);
        };
        let (udp, tcp) = ("udp://h:1", "tcp://h:1");
        let expect = "compression is only supported on UDP";
        check(tcp, "gelf-compression-type", "gzip", expect);
        let expect = "\"gelf-tcp-max-reconnect\" is only valid for TCP";
        check(udp, "gelf-tcp-max-reconnect", "3", expect);
        let expect = "\"gelf-tcp-reconnect-delay\" must be a positive integer";
        check(tcp, "gelf-tcp-reconnect-delay", "-1", expect);
        let expect =
            "unknown value \"10\" for log opt \"gelf-compression-level\" for gelf log driver";
        check(udp, "gelf-compression-level", "10", expect);
    }
}
