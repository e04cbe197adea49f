//! Parses `skep.tls`: TCP routes for protocols other than HTTP, selected by SNI.

use std::collections::BTreeSet;

use skep_middleware::table::{Service, Stream, Target};
pub(crate) use skep_objects::TLS_LABEL;
pub(crate) use skep_objects::TLS_PASSTHROUGH_LABEL;
use skep_objects::labels::routes::parse_tcp as parse;

use crate::builder::Builder;
use crate::domains::issuer;
use crate::{Backend, ServiceInfo};

pub(crate) fn check(value: &str) -> Result<(), String> {
    parse(value).map(drop)
}

pub(crate) fn ports(value: &str) -> BTreeSet<u16> {
    let named = parse(value).unwrap_or_default();
    named.iter().filter_map(|named| named.port).collect()
}

pub(crate) fn read(service: &ServiceInfo, builder: &mut Builder) {
    for label in [TLS_LABEL, TLS_PASSTHROUGH_LABEL] {
        let Some(value) = service.labels.get(label) else {
            continue;
        };
        let all = match parse(value) {
            Ok(all) => all,
            Err(error) => {
                builder.problem(service, label, error);
                continue;
            }
        };
        for named in all {
            let port = named.port.map_or_else(String::new, |port| port.to_string());
            let target = format!("{}:{port}/tls", service.name);
            let backend = Backend {
                service_ids: BTreeSet::from([service.id.clone()]),
                port: named.port.or(service.exposed_port),
            };
            builder.backend(&target, backend, Service::default());
            if label == TLS_LABEL {
                builder.certificate(&[&named.name], issuer(&named.name));
            }
            builder.stream(Stream {
                name: service.name.clone(),
                port: named.outer,
                host: Some(named.name),
                ends_tls: label == TLS_LABEL,
                passes_any_tls: false,
                target: Target::Service(target),
            });
        }
    }
}

#[cfg(test)]
mod tests {
    use skep_objects::labels::routes::TcpRoute;

    use super::*;

    #[test]
    fn a_domain_has_a_container_port_and_an_optional_node_port() {
        let named = |name: &str, outer: u16, port: Option<u16>| TcpRoute {
            name: name.to_owned(),
            outer,
            port,
        };
        assert_eq!(
            parse("db.a:5432, Mail.a:993:143,x.a").unwrap(),
            [
                named("db.a", 443, Some(5432)),
                named("mail.a", 993, Some(143)),
                named("x.a", 443, None)
            ]
        );
        for (value, reason) in [
            ("", "needs a domain, such as db.example.com:5432"),
            ("a:1:2:3", "\"a:1:2:3\" has more than two ports"),
            ("a:x", "invalid port \"x\""),
            ("a/b", "invalid domain \"a/b\""),
        ] {
            assert_eq!(parse(value).unwrap_err(), reason, "{value}");
        }
    }
}
