//! Leaves secrets out of what users are shown, by the names of their fields.

use serde_json::Value;

/// Parts of names of fields, and of environment variables, whose values are left out.
const SECRET: [&str; 10] = [
    "token",
    "secret",
    "password",
    "passwd",
    "key",
    "credential",
    "auth",
    "data",
    "webhook",
    // `skep.acme.dns`: a last `s` is not compared.
    "acme.dn",
];

/// Replaces every value whose field, or whose environment variable, is named like a secret.
pub fn redact(value: &mut Value) {
    match value {
        Value::Object(fields) => {
            for (name, value) in fields {
                if is_secret(name) && !value.is_null() {
                    *value = "[left out]".into();
                } else if is_environment(name) {
                    redact_environment(value);
                } else {
                    redact(value);
                }
            }
        }
        Value::Array(items) => items.iter_mut().for_each(redact),
        _ => {}
    }
}

/// An address without the user and password in it, as `info` shows those of proxies.
pub fn mask_password(proxy: &str) -> String {
    let (scheme, rest) = match proxy.split_once("://") {
        Some((scheme, rest)) => (format!("{scheme}://"), rest),
        None => (String::new(), proxy),
    };
    match rest.rsplit_once('@') {
        Some((_, host)) => format!("{scheme}xxxxx:xxxxx@{host}"),
        None => proxy.to_owned(),
    }
}

fn is_environment(name: &str) -> bool {
    name.eq_ignore_ascii_case("env")
}

/// Values of environment variables are often passwords, whatever their name is.
fn redact_environment(value: &mut Value) {
    for entry in value.as_array_mut().into_iter().flatten() {
        if let Some((name, _)) = entry.as_str().and_then(|text| text.split_once('=')) {
            *entry = format!("{name}=[left out]").into();
        }
    }
}

/// Whether what has this name is not to be shown.
pub fn is_secret(name: &str) -> bool {
    let name = name.trim_end_matches(['s', 'S']);
    let ends_with = |part: &str| {
        let start = name.len().checked_sub(part.len());
        let end = start.and_then(|start| name.as_bytes().get(start..));
        end.is_some_and(|end| end.eq_ignore_ascii_case(part.as_bytes()))
    };
    // Names and ids of secrets are not secret, nor are public keys.
    SECRET.into_iter().any(ends_with) && !name.to_ascii_lowercase().contains("public")
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn addresses_are_shown_without_passwords() {
        let expect = "http://xxxxx:xxxxx@proxy:3128";
        assert_eq!(mask_password("http://me:p@ss@proxy:3128"), expect);
        assert_eq!(mask_password("me:pass@proxy"), "xxxxx:xxxxx@proxy");
        assert_eq!(mask_password("http://proxy"), "http://proxy");
    }

    #[test]
    fn values_of_secrets_are_left_out_and_their_names_are_not() {
        let mut value = json!({
            "JoinTokens": {"Worker": "SWMTKN-1-a-b"},
            "UnlockKey": "SWMKEY-1-x",
            "Spec": {"Name": "word", "Data": "aHVzaA==", "Env": ["DB_URL=postgres://u:p@h", "PLAIN"]},
            "SecretName": "word",
            "SecretID": "abc",
            "CertIssuerPublicKey": "public",
            "Replicas": 3,
        });
        redact(&mut value);
        assert_eq!(
            value,
            json!({
                "JoinTokens": "[left out]",
                "UnlockKey": "[left out]",
                "Spec": {"Name": "word", "Data": "[left out]", "Env": ["DB_URL=[left out]", "PLAIN"]},
                "SecretName": "word",
                "SecretID": "abc",
                "CertIssuerPublicKey": "public",
                "Replicas": 3,
            })
        );
    }
}
