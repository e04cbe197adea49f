//! The URLs of a server and of a bucket on it.

use reqwest::Url;
use rusty_s3::{Bucket, UrlStyle};

/// Also accepts what the consoles of providers show: a bare host name, or a URL that ends with the bucket.
pub(super) fn parse(server: &str, bucket: &str) -> Result<Url, String> {
    let (scheme, rest) = server.split_once("://").unwrap_or(("https", server));
    let rest = rest.trim_end_matches('/');
    let rest = rest.strip_suffix(&format!("/{bucket}")).unwrap_or(rest);
    Url::parse(&format!("{scheme}://{rest}/")).map_err(|error| format!("invalid endpoint: {error}"))
}

/// Amazon has a host for each region, and answers path-style requests at another one with 301. Other servers stay.
pub(super) fn endpoint_in(endpoint: &Url, region: &str) -> Result<Url, String> {
    let is_label = |text: &str| {
        text.chars()
            .all(|it| it.is_ascii_alphanumeric() || it == '-')
    };
    let labels: Vec<&str> = endpoint.host_str().unwrap_or_default().split('.').collect();
    let service = match labels[..] {
        ["s3", "dualstack", _, "amazonaws", "com"] => "s3.dualstack",
        ["s3", "amazonaws", "com"] | ["s3", _, "amazonaws", "com"] => "s3",
        _ => return Ok(endpoint.clone()),
    };
    let mut moved = endpoint.clone();
    let host = format!("{service}.{region}.amazonaws.com");
    match is_label(region) && moved.set_host(Some(&host)).is_ok() {
        true => Ok(moved),
        false => Err(format!("the server names an invalid region: {region:?}")),
    }
}

pub(super) fn locate(
    endpoint: &Url,
    name: &str,
    region: &str,
    is_virtual_host: bool,
) -> Result<Bucket, String> {
    let host = format!("{name}.{}", endpoint.host_str().unwrap_or_default());
    let style = match is_virtual_host {
        true if endpoint.clone().set_host(Some(&host)).is_ok() => UrlStyle::VirtualHost,
        true => return Err(format!("invalid host name {host:?}")),
        false => UrlStyle::Path,
    };
    let bucket = Bucket::new(endpoint.clone(), style, name.to_owned(), region.to_owned());
    bucket.map_err(|error| format!("invalid endpoint: {error}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_amazon_s_host_changes_with_the_region() {
        let host = |host: &str, region| {
            let moved = endpoint_in(&format!("https://{host}/").parse().unwrap(), region);
            moved.map(|url| url.host_str().unwrap().to_owned()).ok()
        };
        for amazon in ["s3.amazonaws.com", "s3.us-east-1.amazonaws.com"] {
            assert_eq!(
                host(amazon, "eu-west-1").unwrap(),
                "s3.eu-west-1.amazonaws.com"
            );
            assert_eq!(host(amazon, "example.com/"), None);
        }
        assert_eq!(
            host("s3.example.com", "eu-west-1").unwrap(),
            "s3.example.com"
        );
    }

    #[test]
    fn an_endpoint_may_lack_the_scheme_or_end_with_the_bucket() {
        for (given, expect) in [
            ("s3.example.com:9000", "https://s3.example.com:9000/"),
            ("https://s3.example.com/backups/", "https://s3.example.com/"),
            ("http://backups", "http://backups/"),
            (
                "http://example.com/my-backups",
                "http://example.com/my-backups/",
            ),
        ] {
            assert_eq!(parse(given, "backups").unwrap().as_str(), expect);
        }
    }
}
