//! The paths of the distribution API.

use percent_encoding::percent_decode_str;

/// What a path is about. Names of repositories have slashes, so that paths are read from their end.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Route {
    /// `/v2/`: clients ask here whether there is a registry, and how to authenticate.
    Greeting,
    Catalog,
    Tags(String),
    Manifest(String, String),
    Blob(String, String),
    Uploads(String),
    Upload(String, String),
    Referrers(String, String),
}

impl Route {
    pub fn parse(path: &str) -> Option<Self> {
        let path = percent_decode_str(path).decode_utf8().ok()?;
        let rest = path.strip_prefix("/v2")?;
        if matches!(rest, "" | "/") {
            return Some(Self::Greeting);
        }
        let parts: Vec<&str> = rest.strip_prefix('/')?.split('/').collect();
        let name = |parts: &[&str]| parts.join("/");
        Some(match parts.as_slice() {
            ["_catalog"] => Self::Catalog,
            [of @ .., "tags", "list"] if !of.is_empty() => Self::Tags(name(of)),
            [of @ .., "blobs", "uploads"] | [of @ .., "blobs", "uploads", ""] if !of.is_empty() => {
                Self::Uploads(name(of))
            }
            [of @ .., "blobs", "uploads", id] if !of.is_empty() => {
                Self::Upload(name(of), (*id).to_owned())
            }
            [of @ .., "manifests", reference] if !of.is_empty() => {
                Self::Manifest(name(of), (*reference).to_owned())
            }
            [of @ .., "blobs", digest] if !of.is_empty() => {
                Self::Blob(name(of), (*digest).to_owned())
            }
            [of @ .., "referrers", digest] if !of.is_empty() => {
                Self::Referrers(name(of), (*digest).to_owned())
            }
            _ => return None,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_of_repositories_may_be_words_of_the_api() {
        let own = str::to_owned;
        for (path, expect) in [
            ("/v2", Some(Route::Greeting)),
            ("/v2/", Some(Route::Greeting)),
            ("/v2/_catalog", Some(Route::Catalog)),
            ("/v2/a/b/tags/list", Some(Route::Tags(own("a/b")))),
            (
                "/v2/manifests/manifests/1",
                Some(Route::Manifest(own("manifests"), own("1"))),
            ),
            (
                "/v2/a/blobs/sha256%3A0",
                Some(Route::Blob(own("a"), own("sha256:0"))),
            ),
            ("/v2/a/blobs/uploads/", Some(Route::Uploads(own("a")))),
            ("/v2/a/blobs/uploads", Some(Route::Uploads(own("a")))),
            (
                "/v2/a/blobs/uploads/x",
                Some(Route::Upload(own("a"), own("x"))),
            ),
            (
                "/v2/a/referrers/d",
                Some(Route::Referrers(own("a"), own("d"))),
            ),
            ("/v2/tags/list", None),
            ("/v2//", None),
            ("/v20/a/tags/list", None),
            ("/v1/", None),
            ("/v2/%ff/tags/list", None),
        ] {
            assert_eq!(Route::parse(path), expect, "{path}");
        }
    }
}
