//! Parses the header `WWW-Authenticate`, in which a registry says how to authenticate.

use http::{HeaderMap, header};

/// How a registry wants clients to authenticate.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Challenge {
    /// User and password.
    Basic,
    /// A token that another address gives.
    Bearer {
        realm: String,
        /// The registry's name there.
        service: String,
    },
}

/// One authentication scheme with its parameters. Names are in lower case.
#[derive(Debug, Default, PartialEq, Eq)]
struct Scheme {
    name: String,
    parameters: Vec<(String, String)>,
}

impl Scheme {
    fn get(&self, name: &str) -> Option<&str> {
        let mut parameters = self.parameters.iter();
        let found = parameters.find(|(known, _)| known == name);
        found.map(|(_, value)| value.as_str())
    }
}

impl Challenge {
    /// What a refusal asks for; a token rather than a password.
    pub fn of(headers: &HeaderMap) -> Option<Self> {
        let schemes = schemes(headers);
        let bearer = schemes.iter().find_map(|scheme| {
            let realm = scheme.get("realm").filter(|_| scheme.name == "bearer")?;
            Some(Self::Bearer {
                realm: realm.to_owned(),
                service: scheme.get("service").unwrap_or_default().to_owned(),
            })
        });
        let is_basic = || schemes.iter().any(|scheme| scheme.name == "basic");
        bearer.or_else(|| is_basic().then_some(Self::Basic))
    }
}

/// The error and description for an insufficient token, if the registry gives them.
pub(super) fn complaint(headers: &HeaderMap) -> Option<(String, Option<String>)> {
    schemes(headers).iter().find_map(|scheme| {
        let error = scheme.get("error")?.to_owned();
        let description = scheme.get("error_description").map(str::to_owned);
        Some((error, description))
    })
}

fn schemes(headers: &HeaderMap) -> Vec<Scheme> {
    let values = headers.get_all(header::WWW_AUTHENTICATE).iter();
    values
        .filter_map(|value| value.to_str().ok())
        .flat_map(parse)
        .collect()
}

/// Reads `Bearer realm="...",service="...", Basic realm="..."`.
fn parse(text: &str) -> Vec<Scheme> {
    let mut schemes: Vec<Scheme> = Vec::new();
    let mut rest = text;
    loop {
        rest = rest.trim_start_matches([' ', ',', '\t']);
        let end = rest.find([' ', ',', '=']).unwrap_or(rest.len());
        let (word, after) = rest.split_at(end);
        if word.is_empty() && after.is_empty() {
            return schemes;
        }
        let word = word.to_ascii_lowercase();
        let Some(value) = after.strip_prefix('=') else {
            schemes.push(Scheme {
                name: word,
                parameters: Vec::new(),
            });
            rest = after;
            continue;
        };
        let (value, after) = value_of(value);
        if let Some(scheme) = schemes.last_mut() {
            scheme.parameters.push((word, value));
        }
        rest = after;
    }
}

/// A value, quoted or not, and what comes after it.
fn value_of(text: &str) -> (String, &str) {
    let Some(quoted) = text.strip_prefix('"') else {
        let end = text.find(',').unwrap_or(text.len());
        return (text[..end].trim().to_owned(), &text[end..]);
    };
    let mut value = String::new();
    let mut letters = quoted.char_indices();
    while let Some((at, letter)) = letters.next() {
        match letter {
            '"' => return (value, &quoted[at + 1..]),
            '\\' => value.extend(letters.next().map(|(_, letter)| letter)),
            _ => value.push(letter),
        }
    }
    (value, "")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn headers(values: &[&str]) -> HeaderMap {
        let mut headers = HeaderMap::new();
        for value in values {
            headers.append(header::WWW_AUTHENTICATE, value.parse().unwrap());
        }
        headers
    }

    #[test]
    fn challenges_name_where_tokens_come_from() {
        let token = Some(Challenge::Bearer {
            realm: "https://auth.example/token".to_owned(),
            service: "registry.example".to_owned(),
        });
        let bearer =
            r#"Bearer realm="https://auth.example/token",service="registry.example",scope="a,b""#;
        let check = |values: &[&str], expect: &Option<Challenge>| {
            assert_eq!(Challenge::of(&headers(values)), *expect, "{values:?}");
        };
        check(&[bearer], &token);
        check(&[r#"Basic realm="x""#], &Some(Challenge::Basic));
        check(&[r#"Basic realm="x""#, bearer], &token);
        check(&[&format!(r#"BASIC realm="a \"b\"", {bearer}"#)], &token);
        check(&["Negotiate"], &None);
        check(&[], &None);
    }

    #[test]
    fn a_token_that_is_not_enough_is_reported() {
        let value = r#"Bearer realm="r",error="insufficient_scope",error_description="no, never""#;
        assert_eq!(
            complaint(&headers(&[value])),
            Some((
                "insufficient_scope".to_owned(),
                Some("no, never".to_owned())
            ))
        );
        assert_eq!(complaint(&headers(&[r#"Basic realm="x""#])), None);
    }
}
