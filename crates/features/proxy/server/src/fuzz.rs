//! Entry points for the fuzzer only.

/// A PROXY protocol header, a label's regular expression, and a path.
pub fn front(bytes: &[u8]) {
    let _ = crate::proxy_header::read(bytes);
    if let Ok(text) = std::str::from_utf8(bytes) {
        let _ = skep_middleware::Pattern::new(text).map(|pattern| pattern.replace(text, "$1"));
        let _ = skep_middleware::request_path::normalize(text);
    }
}

/// Valid inputs to begin with.
#[must_use]
pub fn seeds() -> Vec<Vec<u8>> {
    let texts: [&[u8]; 4] = [
        b"PROXY TCP6 2001:db8::7 2001:db8::1 4000 443\r\n",
        b"\r\n\r\n\0\r\nQUIT\n\x21\x11\0\x0c\xc0\0\x02\x07\xc0\0\x02\x01\x0f\xa0\x01\xbb",
        br"^/(?P<a>[[:alpha:]&&]+)/\Qa.b\E{x}{2,3}$",
        br"[^]a-z\d]",
    ];
    texts.map(<[u8]>::to_vec).into()
}
