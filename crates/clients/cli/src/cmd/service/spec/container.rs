//! The container of a new service, from the flags of `service create`.

use serde_json::{Value, json};

use super::{put_list, put_map};
use crate::cmd::service::values::{
    credential_spec, env, hosts, name_servers, refused, search_domains, tagged, ulimits, words,
};
use crate::error::CliError;
use crate::grammar::Matches;
use crate::opts::{labels, mount, pairs_to_object};

pub(super) fn container(matches: &Matches) -> Result<Value, CliError> {
    let mut container = json!({
        "Image": tagged(matches.arg(0)),
        "Init": matches.flag("init"),
        "DNSConfig": dns(matches)?,
    });
    let labels = labels(&[], matches.list("container-label"))?;
    put_map(&mut container, "Labels", labels);
    put_list(&mut container, "Args", matches.args()[1..].to_vec());
    if let Some(command) = matches.given_text("entrypoint") {
        put_list(&mut container, "Command", words(command, "entrypoint")?);
    }
    put_plain_flags(&mut container, matches);
    put_list(
        &mut container,
        "Env",
        env("-e, --env", matches.list("env-file"), matches.list("env"))?,
    );
    put_list(&mut container, "Groups", matches.list("group").to_vec());
    let mounts: Vec<Value> = matches
        .list("mount")
        .iter()
        .map(|text| mount(text))
        .collect::<Result<_, _>>()?;
    put_list(&mut container, "Mounts", mounts);
    if let Some(period) = matches.duration("stop-grace-period") {
        container["StopGracePeriod"] = period.into();
    }
    if let Some(mut check) = healthcheck(matches)? {
        // 0 means the image's setting, which is the default for a new service.
        if let Some(check) = check.as_object_mut() {
            check.retain(|_, value| *value != 0);
        }
        container["Healthcheck"] = check;
    }
    put_list(
        &mut container,
        "Hosts",
        hosts("--host", matches.list("host"))?,
    );
    put_map(
        &mut container,
        "Sysctls",
        pairs_to_object(matches.list("sysctl")),
    );
    let (add, drop) = capabilities(matches.list("cap-add"), matches.list("cap-drop"));
    put_list(&mut container, "CapabilityAdd", add);
    put_list(&mut container, "CapabilityDrop", drop);
    put_list(&mut container, "Ulimits", ulimits(matches.list("ulimit"))?);
    if let Some(score) = matches.number("oom-score-adj").filter(|score| *score != 0) {
        container["OomScoreAdj"] = score.into();
    }
    if let Some(given) = matches
        .given_text("credential-spec")
        .filter(|given| !given.is_empty())
    {
        container["Privileges"] = json!({
            "CredentialSpec": credential_spec(given)?,
            "SELinuxContext": null,
            "NoNewPrivileges": false,
        });
    }
    Ok(container)
}

/// Flags whose value becomes that of a field.
fn put_plain_flags(container: &mut Value, matches: &Matches) {
    for (flag, field) in [
        ("hostname", "Hostname"),
        ("workdir", "Dir"),
        ("user", "User"),
        ("stop-signal", "StopSignal"),
        ("isolation", "Isolation"),
    ] {
        if let Some(given) = matches.given_text(flag).filter(|given| !given.is_empty()) {
            container[field] = given.into();
        }
    }
    for (flag, field) in [("tty", "TTY"), ("read-only", "ReadOnly")] {
        if matches.flag(flag) {
            container[field] = true.into();
        }
    }
}

fn dns(matches: &Matches) -> Result<Value, CliError> {
    let mut dns = json!({});
    put_list(
        &mut dns,
        "Nameservers",
        name_servers("--dns", matches.list("dns"))?,
    );
    put_list(
        &mut dns,
        "Search",
        search_domains("--dns-search", matches.list("dns-search"))?,
    );
    put_list(&mut dns, "Options", matches.list("dns-option").to_vec());
    Ok(dns)
}

pub(crate) fn healthcheck(matches: &Matches) -> Result<Option<Value>, CliError> {
    let timings = [
        ("health-interval", "Interval"),
        ("health-timeout", "Timeout"),
        ("health-start-period", "StartPeriod"),
        ("health-start-interval", "StartInterval"),
    ];
    let any = matches.given("health-cmd")
        || matches.given("health-retries")
        || timings.iter().any(|(flag, _)| matches.given(flag));
    if matches.flag("no-healthcheck") {
        if any {
            return Err(CliError::new(
                "--no-healthcheck conflicts with --health-* options",
            ));
        }
        return Ok(Some(json!({"Test": ["NONE"]})));
    }
    for (flag, _) in timings {
        if matches.duration(flag).is_some_and(|time| time < 0) {
            return Err(refused(
                &format!("--{flag}"),
                matches.text(flag),
                "duration cannot be negative",
            ));
        }
    }
    if !any {
        return Ok(None);
    }
    let mut check = json!({});
    if let Some(command) = matches
        .given_text("health-cmd")
        .filter(|command| !command.is_empty())
    {
        check["Test"] = json!(["CMD-SHELL", command]);
    }
    for (flag, field) in timings {
        if let Some(value) = matches.duration(flag) {
            check[field] = value.into();
        }
    }
    if let Some(retries) = matches.number("health-retries") {
        check["Retries"] = retries.into();
    }
    Ok(Some(check))
}

/// Returns the names in Docker's form, sorted and without duplicates.
fn capabilities(add: &[String], drop: &[String]) -> (Vec<String>, Vec<String>) {
    let normal = |names: &[String]| -> Vec<String> {
        let mut all: Vec<String> = names.iter().map(|name| capability(name)).collect();
        // A new service has nothing to reset.
        all.retain(|name| name != "RESET");
        all.sort();
        all.dedup();
        if all.iter().any(|name| name == "ALL") {
            vec!["ALL".to_owned()]
        } else {
            all
        }
    };
    let (add, drop) = (normal(add), normal(drop));
    // Adding a capability overrides dropping it.
    let drop = drop
        .into_iter()
        .filter(|name| name == "ALL" || !add.contains(name))
        .collect();
    (add, drop)
}

/// `net_admin` is `CAP_NET_ADMIN`.
pub(crate) fn capability(name: &str) -> String {
    let upper = name.trim().to_ascii_uppercase();
    if upper == "ALL" || upper == "RESET" || upper.starts_with("CAP_") {
        upper
    } else {
        format!("CAP_{upper}")
    }
}
