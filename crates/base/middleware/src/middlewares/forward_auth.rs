//! Forward auth (`forwardAuth`): another service, such as Authelia, Authentik or oauth2-proxy, authorises each request.

use bytes::Bytes;
use http::request::Parts;
use http::{HeaderMap, HeaderName, HeaderValue, Method, Request, Uri, header};

use super::{MiddlewareError, header_name, with_dashes};
use crate::context::{RequestContext, forwarded};
use crate::pattern::Pattern;
use crate::table::{AuthOptions, Middleware};

#[derive(Debug)]
pub struct ForwardAuth {
    uri: Uri,
    copied: Vec<HeaderName>,
    copied_pattern: Option<Pattern>,
    shown: Vec<HeaderName>,
    trusts_forwarded: bool,
    pub options: AuthOptions,
}

impl ForwardAuth {
    pub fn new(middleware: &Middleware) -> Result<Self, MiddlewareError> {
        let Middleware::ForwardAuth {
            address,
            copied,
            copied_pattern,
            shown,
            trusts_forwarded,
            options,
        } = middleware
        else {
            return Err(MiddlewareError::Address(format!("{middleware:?}")));
        };
        let wrong = || MiddlewareError::Address(address.clone());
        let uri: Uri = address.parse().map_err(|_| wrong())?;
        if uri.host().is_none() || !matches!(uri.scheme_str(), Some("http" | "https")) {
            return Err(wrong());
        }
        let names = |names: &[String]| {
            names
                .iter()
                .map(|name| header_name(name))
                .collect::<Result<Vec<_>, _>>()
        };
        Ok(Self {
            uri,
            copied: names(copied)?,
            copied_pattern: copied_pattern.as_deref().map(Pattern::new).transpose()?,
            shown: names(shown)?,
            trusts_forwarded: *trusts_forwarded,
            options: AuthOptions::clone(options),
        })
    }

    /// The request to the auth service.
    pub fn request(&self, parts: &Parts, context: &RequestContext) -> Request<Bytes> {
        let mut request = Request::new(Bytes::new());
        *request.method_mut() = if self.options.keeps_method {
            parts.method.clone()
        } else {
            Method::GET
        };
        *request.uri_mut() = self.uri.clone();
        *request.headers_mut() = self.headers(parts, context);
        request
    }

    fn headers(&self, parts: &Parts, context: &RequestContext) -> HeaderMap {
        let mut headers = HeaderMap::new();
        for (name, value) in &parts.headers {
            let is_ours = forwarded(name) && !self.trusts_forwarded;
            let is_shown = self.shown.is_empty() || self.shown.contains(name) || forwarded(name);
            let is_of_content = [header::CONTENT_LENGTH, header::TRANSFER_ENCODING].contains(name);
            if is_shown && !is_ours && !is_of_content && *name != header::HOST {
                headers.append(name, value.clone());
            }
        }
        let client = context.client.to_string();
        match (
            self.trusts_forwarded,
            HeaderValue::from_bytes(client.as_bytes()),
        ) {
            (false, Ok(client)) => drop(headers.insert("x-forwarded-for", client)),
            _ => context.append_peer(&mut headers),
        }
        let path = parts.uri.path_and_query().map_or("/", |path| path.as_str());
        for (name, value) in [
            ("x-forwarded-method", parts.method.as_str()),
            ("x-forwarded-proto", context.client_scheme()),
            ("x-forwarded-host", context.host_with_port()),
            ("x-forwarded-uri", path),
            ("x-forwarded-port", &context.public_port().to_string()),
            ("x-real-ip", &client),
        ] {
            if let Ok(value) = HeaderValue::from_bytes(value.as_bytes())
                && !(self.trusts_forwarded && headers.contains_key(name))
            {
                headers.insert(name, value);
            }
        }
        headers
    }

    /// Copies headers from the auth service's response. A client cannot forge them: what it sent under those names is
    /// always removed.
    pub fn copy(&self, from: &HeaderMap, to: &mut HeaderMap) {
        let stale = to.keys().filter(|name| self.is_copied(name));
        for name in stale.cloned().collect::<Vec<_>>() {
            to.remove(name);
        }
        for (name, value) in from.iter().filter(|(name, _)| self.is_copied(name)) {
            to.append(name, value.clone());
        }
    }

    /// Takes the user and the cookies from a response that allows the request.
    pub fn note(&self, from: &HeaderMap, context: &mut RequestContext) {
        let user = self
            .options
            .user_header
            .as_ref()
            .and_then(|name| str::from_utf8(from.get(name)?.as_bytes()).ok());
        context.user = user.map(str::to_owned).or(context.user.take());
        let is_named = |cookie: &&HeaderValue| {
            let name = cookie.as_bytes().split(|byte| *byte == b'=').next();
            self.options
                .cookies
                .iter()
                .any(|it| name == Some(it.as_bytes()))
        };
        context.cookies.extend(
            from.get_all(header::SET_COOKIE)
                .iter()
                .filter(is_named)
                .cloned(),
        );
    }

    /// A redirect to a path means a page of the auth service.
    pub fn resolve_location(&self, headers: &mut HeaderMap) {
        let resolved = || {
            let path = headers
                .get(header::LOCATION)?
                .to_str()
                .ok()
                .filter(|it| it.starts_with('/') && !it.starts_with("//"))?;
            let host = self.uri.authority()?.as_str().rsplit('@').next()?;
            HeaderValue::try_from(format!("{}://{host}{path}", self.uri.scheme()?)).ok()
        };
        if let Some(location) = resolved().filter(|_| !self.options.keeps_location) {
            headers.insert(header::LOCATION, location);
        }
    }

    fn is_copied(&self, name: &HeaderName) -> bool {
        let dashed = with_dashes(name);
        self.copied
            .iter()
            .any(|copied| with_dashes(copied) == dashed)
            || self.copied_pattern.as_ref().is_some_and(|pattern| {
                let spellings = [name.as_str(), &dashed];
                let matches = |it: &str| pattern.matches(it) || pattern.matches(&capitalized(it));
                spellings.into_iter().any(matches)
            })
    }
}

/// `X-Auth-User`: the spelling that Traefik's patterns are written for.
fn capitalized(name: &str) -> String {
    let mut previous = '-';
    let letter = |letter: char| match std::mem::replace(&mut previous, letter) {
        '-' => letter.to_ascii_uppercase(),
        _ => letter,
    };
    name.chars().map(letter).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_client_cannot_send_a_header_that_is_copied_from_the_answer() {
        let headers = |pairs: &[(&'static str, &'static str)]| -> HeaderMap {
            let pair = |(name, value): &(&'static str, &'static str)| {
                (
                    HeaderName::from_static(name),
                    HeaderValue::from_static(value),
                )
            };
            pairs.iter().map(pair).collect()
        };
        let auth = ForwardAuth::new(&Middleware::ForwardAuth {
            address: "http://auth/".to_owned(),
            copied: vec!["Remote-User".to_owned()],
            copied_pattern: Some("^X-Auth-".to_owned()),
            shown: Vec::new(),
            trusts_forwarded: false,
            options: Box::default(),
        });
        let mut request = headers(&[
            ("accept", "*/*"),
            ("remote-user", "root"),
            ("remote_user", "root"),
            ("x-auth-role", "admin"),
            ("x_auth_name", "root"),
        ]);
        let response = headers(&[("x-auth-name", "ann"), ("server", "auth")]);
        auth.unwrap().copy(&response, &mut request);
        assert_eq!(
            request,
            headers(&[("accept", "*/*"), ("x-auth-name", "ann")])
        );
    }
}
