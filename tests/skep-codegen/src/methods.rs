//! The table of RPC methods in `skep-rpc`: who may call each, whether a follower forwards it, and whether its request is
//! a stream.
//!
//! The comment of a service has the lines `@callers anyone|members|managers` and `@forward always|from-here|never`. That of
//! a method may have its own. There is no default.

use anyhow::{Context as _, Result};
use prost_types::{FileDescriptorProto, FileDescriptorSet};

/// The numbers of the fields `service` and `method` in descriptors, as paths of comments have them.
const SERVICE: i32 = 6;
const METHOD: i32 = 2;

const CALLERS: [(&str, &str); 3] = [
    ("anyone", "Anyone"),
    ("members", "Members"),
    ("managers", "Managers"),
];
const FORWARD: [(&str, &str); 3] = [
    ("always", "Always"),
    ("from-here", "FromHere"),
    ("never", "Never"),
];

/// Rust code, sorted by service and method.
pub(crate) fn table(descriptors: &FileDescriptorSet) -> Result<String> {
    let mut rows = std::collections::BTreeMap::new();
    for file in &descriptors.file {
        for (number, service) in (0..).zip(&file.service) {
            let full_name = format!("{}.{}", file.package(), service.name());
            for (index, method) in (0..).zip(&service.method) {
                let comments = [
                    comment(file, &[SERVICE, number, METHOD, index]),
                    comment(file, &[SERVICE, number]),
                ];
                let (name, streams_in) = (method.name(), method.client_streaming());
                let rule = |key, values| {
                    rule(&comments, key, values)
                        .with_context(|| format!("{full_name}/{name} has no valid {key}"))
                };
                let (allowed, forwarding) =
                    (rule("@callers", &CALLERS)?, rule("@forward", &FORWARD)?);
                let row = format!(
                    "    Method {{ service: {full_name:?}, name: {name:?}, allowed: AllowedCallers::{allowed}, \
                     forwarding: Forwarding::{forwarding}, streams_in: {streams_in} }},\n"
                );
                rows.insert((full_name.clone(), name), row);
            }
        }
    }
    let rows: String = rows.into_values().collect();
    Ok(format!("const METHODS: &[Method] = &[\n{rows}];\n"))
}

fn comment<'a>(file: &'a FileDescriptorProto, path: &[i32]) -> &'a str {
    let mut locations = file.source_code_info.iter().flat_map(|it| &it.location);
    locations
        .find(|it| it.path == path)
        .map_or("", |it| it.leading_comments())
}

/// The variant for the first line with this key.
fn rule(comments: &[&str], key: &str, values: &[(&str, &'static str)]) -> Option<&'static str> {
    let mut lines = comments.iter().flat_map(|it| it.lines());
    let value = lines.find_map(|line| line.trim().strip_prefix(key))?.trim();
    values.iter().find(|it| it.0 == value).map(|it| it.1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_method_overrides_its_service_and_a_wrong_or_missing_rule_is_none() {
        let callers = |comments: [&str; 2]| rule(&comments, "@callers", &CALLERS);
        assert_eq!(
            callers(["", " Text.\n @callers members\n"]),
            Some("Members")
        );
        assert_eq!(
            callers([" @callers managers", " @callers members"]),
            Some("Managers")
        );
        assert_eq!(callers([" @callers manager", " @callers members"]), None);
        assert_eq!(callers(["", ""]), None);
    }
}
