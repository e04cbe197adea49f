//! Lines of an image's history in the words of the classic builder.

use std::collections::BTreeSet;

use serde_json::Value;
use skep_dockerfile::Copy;
use skep_objects::go_duration;

use crate::plan::arguments::is_proxy;
use crate::plan::stage::StageState;

/// `/bin/sh -c #(nop)  ENV A=b`: for the shell that would be a comment.
pub(super) fn comment(state: &StageState, text: &str) -> String {
    state.shell(format!("#(nop) {text}")).join(" ")
}

/// The prefix before the digest of the files.
pub(super) fn copied(copy: &Copy, chown: &str) -> String {
    let word = if copy.is_add { "ADD" } else { "COPY" };
    let flags = [("chown", chown), ("chmod", copy.chmod.as_str())];
    let flags = flags.iter().filter(|(_, value)| !value.is_empty());
    let flags: String = flags
        .map(|(name, value)| format!("--{name}={value} "))
        .collect();
    format!("{word} {flags}")
}

/// `|1 A=b /bin/sh -c make`: the arguments that the program has beside the image's variables go before.
pub(super) fn with_arguments(state: &StageState, args: &[String]) -> String {
    let name = |pair: &str| pair.split('=').next().unwrap_or_default().to_owned();
    let fixed: BTreeSet<String> = state.texts("Env").iter().map(|pair| name(pair)).collect();
    let is_set = |pair: &&String| {
        let name = name(pair);
        state.arguments.contains(&name) && !fixed.contains(&name) && !is_proxy(&name)
    };
    let set: BTreeSet<&str> = state
        .env
        .iter()
        .filter(is_set)
        .map(String::as_str)
        .collect();
    let set: Vec<&str> = set.into_iter().collect();
    let args = args.join(" ");
    match set.len() {
        0 => args,
        count => format!("|{count} {} {args}", set.join(" ")),
    }
}

/// A check as Go shows the structure that Docker has for it.
pub(super) fn go_healthcheck(check: &Value) -> String {
    let test = check["Test"].as_array().into_iter().flatten();
    let test: Vec<&str> = test.filter_map(Value::as_str).collect();
    let times = ["Interval", "Timeout", "StartPeriod", "StartInterval"];
    let times = times.map(|field| go_duration::print(check[field].as_i64().unwrap_or_default()));
    let retries = check["Retries"].as_u64().unwrap_or_default();
    format!("&{{[{}] {} {retries}}}", test.join(" "), times.join(" "))
}
