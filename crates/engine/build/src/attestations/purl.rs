//! Package URLs (purl), as BuildKit writes them for images.

use skep_objects::platform::Platform;
use skep_objects::reference::Reference;

/// `pkg:docker/busybox@1?platform=linux%2Famd64`.
pub(super) fn image_url(name: &Reference, platform: &Platform) -> String {
    let tag = match (name.tag(), name.digest()) {
        (Some(tag), _) => format!("@{tag}"),
        (None, Some(_)) => String::new(),
        (None, None) => "@latest".to_owned(),
    };
    let digest = name.digest().filter(|_| name.tag().is_none());
    let digest = digest.map_or(String::new(), |digest| format!("digest={digest}&"));
    let platform = platform.to_string().replace('/', "%2F");
    format!(
        "pkg:docker/{}{tag}?{digest}platform={platform}",
        name.familiar_name()
    )
}

/// An address without the credentials in it.
pub(super) fn without_credentials(address: &str) -> String {
    let Some((scheme, location)) = address.split_once("://") else {
        return address.to_owned();
    };
    let (host, path) = location.split_at(location.find('/').unwrap_or(location.len()));
    match host.rsplit_once('@') {
        Some((user, host)) => {
            let hidden = if user.contains(':') {
                "xxxxx:xxxxx"
            } else {
                "xxxxx"
            };
            format!("{scheme}://{hidden}@{host}{path}")
        }
        None => address.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn images_are_called_as_buildkit_calls_them() {
        let platform = Platform::parse("linux/arm64").unwrap();
        let name = |text: &str| image_url(&Reference::parse(text).unwrap(), &platform);
        assert_eq!(
            name("reg.example:5000/team/a:1"),
            "pkg:docker/reg.example:5000/team/a@1?platform=linux%2Farm64"
        );
        let digest = format!("sha256:{}", "1".repeat(64));
        assert_eq!(
            name(&format!("busybox@{digest}")),
            format!("pkg:docker/busybox?digest={digest}&platform=linux%2Farm64")
        );
        assert_eq!(
            name("busybox"),
            "pkg:docker/busybox@latest?platform=linux%2Farm64"
        );
    }

    #[test]
    fn credentials_stay_here() {
        let hidden = without_credentials("https://me:secret@example.org/a.git#x@y");
        assert_eq!(hidden, "https://xxxxx:xxxxx@example.org/a.git#x@y");
        assert_eq!(
            without_credentials("git@example.org:a"),
            "git@example.org:a"
        );
    }
}
