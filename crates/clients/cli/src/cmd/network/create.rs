//! `network create`.

use serde_json::{Value, json};

use crate::cmd::objects::text;
use crate::context::Context;
use crate::error::CliError;
use crate::grammar::Matches;
use crate::opts::{labels, pairs_to_object, split_pair};

pub(super) async fn create(context: &Context, matches: &Matches) -> Result<(), CliError> {
    let config_from = match matches.text("config-from") {
        "" => Value::Null,
        name => json!({"Network": name}),
    };
    let mut body = json!({
        "Driver": matches.text("driver"),
        "Scope": matches.text("scope"),
        "IPAM": {
            "Driver": matches.text("ipam-driver"),
            "Options": pairs_to_object(matches.list("ipam-opt")),
            "Config": ipam(matches)?,
        },
        "Internal": matches.flag("internal"),
        "Attachable": matches.flag("attachable"),
        "Ingress": matches.flag("ingress"),
        "ConfigOnly": matches.flag("config-only"),
        "ConfigFrom": config_from,
        "Options": pairs_to_object(matches.list("opt")),
        "Labels": labels(&[], matches.list("label"))?,
        "Name": matches.arg(0),
    });
    // Before API 1.44, daemons create a second network of the same name without this field.
    if crate::daemon_support::is_older(&context.client.version().await?, "1.44") {
        body["CheckDuplicate"] = true.into();
    }
    for (flag, field) in [("ipv4", "EnableIPv4"), ("ipv6", "EnableIPv6")] {
        if matches.given(flag) {
            body[field] = matches.flag(flag).into();
        }
    }
    let answer = context.client.post("/networks/create", &body).await?;
    if let Some(warning) = answer["Warning"]
        .as_str()
        .filter(|warning| !warning.is_empty())
    {
        eprintln!("WARNING: {warning}");
    }
    println!("{}", text(&answer, "/Id"));
    Ok(())
}

/// One entry a subnet; ranges, gateways and reserved addresses go to the subnet that holds them.
fn ipam(matches: &Matches) -> Result<Vec<Value>, CliError> {
    let split = |flag: &str| -> Vec<String> {
        matches
            .list(flag)
            .iter()
            .flat_map(|list| list.split(','))
            .map(str::to_owned)
            .collect()
    };
    let subnets = split("subnet");
    let mut configs: Vec<Value> = subnets
        .iter()
        .map(|subnet| json!({"Subnet": subnet}))
        .collect();
    check_overlaps(&subnets)?;
    let put = |configs: &mut Vec<Value>, flag: &str, what: &str, field: &str, value: &str| {
        let matching = configs
            .iter_mut()
            .find(|config| contains(text(config, "/Subnet"), address_of(value)));
        match matching {
            _ if subnets.len() < split(flag).len() => Err(CliError::new(
                "every ip-range or gateway must have a corresponding subnet",
            )),
            Some(config) if config.get(field).is_some() => Err(CliError::new(format!(
                "cannot configure multiple {what} ({value}, {}) on the same subnet ({})",
                config[field].as_str().unwrap_or_default(),
                text(config, "/Subnet")
            ))),
            Some(config) => {
                config[field] = value.into();
                Ok(())
            }
            None => Err(CliError::new(format!(
                "no matching subnet for {what} {value}"
            ))),
        }
    };
    for range in split("ip-range") {
        put(&mut configs, "ip-range", "range", "IPRange", &range)?;
    }
    for gateway in split("gateway") {
        put(&mut configs, "gateway", "gateway", "Gateway", &gateway)?;
    }
    for auxiliary in matches.list("aux-address") {
        let (name, address) = split_pair(auxiliary);
        let config = configs
            .iter_mut()
            .find(|config| contains(text(config, "/Subnet"), address_of(address)))
            .ok_or_else(|| {
                CliError::new(format!("no matching subnet for aux-address {address}"))
            })?;
        config["AuxiliaryAddresses"][name] = address.into();
    }
    Ok(configs)
}

fn check_overlaps(subnets: &[String]) -> Result<(), CliError> {
    for (number, subnet) in subnets.iter().enumerate() {
        let others = subnets
            .iter()
            .enumerate()
            .filter(|(other, _)| *other != number);
        if others
            .map(|(_, other)| other)
            .any(|other| contains(subnet, address_of(other)))
        {
            return Err(CliError::new(
                "multiple overlapping subnet configuration is not supported",
            ));
        }
    }
    Ok(())
}

fn address_of(text: &str) -> &str {
    text.split('/').next().unwrap_or(text)
}

/// Whether a subnet holds an address; what cannot be read is left to the daemon.
fn contains(subnet: &str, address: &str) -> bool {
    let Some((base, bits)) = subnet.split_once('/') else {
        return false;
    };
    let (Ok(base), Ok(bits)) = (base.parse::<std::net::IpAddr>(), bits.parse::<u32>()) else {
        return false;
    };
    match (base, address.parse::<std::net::IpAddr>()) {
        (std::net::IpAddr::V4(base), Ok(std::net::IpAddr::V4(address))) if bits <= 32 => {
            let shift = 32 - bits;
            u32::from(base).checked_shr(shift).unwrap_or(0)
                == u32::from(address).checked_shr(shift).unwrap_or(0)
        }
        (std::net::IpAddr::V6(base), Ok(std::net::IpAddr::V6(address))) if bits <= 128 => {
            let shift = 128 - bits;
            u128::from(base).checked_shr(shift).unwrap_or(0)
                == u128::from(address).checked_shr(shift).unwrap_or(0)
        }
        _ => false,
    }
}
