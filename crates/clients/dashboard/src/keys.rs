//! The link and session keys of a single-user dashboard, and helpers for all keys.

use http::HeaderMap;
use parking_lot::Mutex;

use crate::identity::cookie;

/// The keys of a single-user dashboard.
#[derive(Debug)]
pub struct LinkKeys {
    /// What the link carries, until it is used.
    link: Mutex<Option<String>>,
    /// What the browser has from then on.
    session: String,
    cookie: String,
}

impl LinkKeys {
    /// Keys for a page on a port. Cookies are not scoped by port, so the cookie name includes it.
    pub fn new(port: u16) -> Self {
        Self {
            link: Mutex::default(),
            session: random_key(),
            cookie: format!("skep-{port}"),
        }
    }

    /// Creates a new link key and invalidates the previous one.
    pub fn renew_link(&self) -> String {
        let key = random_key();
        *self.link.lock() = Some(key.clone());
        key
    }

    /// The cookie in exchange for a link's key, which is used up.
    pub(crate) fn exchange(&self, key: &str) -> Option<String> {
        let mut link = self.link.lock();
        if !equal_in_constant_time(link.as_deref()?, key) {
            return None;
        }
        *link = None;
        let (name, value) = (&self.cookie, &self.session);
        Some(format!("{name}={value}; HttpOnly; SameSite=Strict; Path=/"))
    }

    pub(crate) fn is_known(&self, headers: &HeaderMap) -> bool {
        cookie(headers, &self.cookie)
            .is_some_and(|value| equal_in_constant_time(&self.session, value))
    }
}

/// 32 random bytes as text.
pub(crate) fn random_key() -> String {
    hex::encode(rand::random::<[u8; 32]>())
}

/// The time taken does not reveal where the strings differ.
pub(crate) fn equal_in_constant_time(one: &str, other: &str) -> bool {
    let pairs = one.bytes().zip(other.bytes());
    let difference = pairs.fold(0, |all, (one, other)| all | (one ^ other));
    one.len() == other.len() && difference == 0
}

#[cfg(test)]
mod tests {
    use http::header;

    use super::*;

    #[test]
    fn a_link_is_valid_once() {
        let keys = LinkKeys::new(7);
        assert_eq!(keys.exchange(""), None);
        let old = keys.renew_link();
        let key = keys.renew_link();
        assert_eq!(keys.exchange(&old), None);
        let given = keys.exchange(&key).unwrap();
        assert!(given.starts_with("skep-7=") && given.contains("HttpOnly; SameSite=Strict"));
        assert_eq!(keys.exchange(&key), None);
        let mut headers = HeaderMap::new();
        assert!(!keys.is_known(&headers));
        let pair = given.split(';').next().unwrap();
        headers.insert(header::COOKIE, format!("a=b; {pair}").parse().unwrap());
        assert!(keys.is_known(&headers));
        headers.insert(header::COOKIE, "skep-7=x".parse().unwrap());
        assert!(!keys.is_known(&headers));
    }
}
