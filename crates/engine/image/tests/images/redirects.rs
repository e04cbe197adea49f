//! A registry's credentials reach no server that it redirects to.

use skep_image::{ImageError, Progress, PullOptions, RegistryAuth};

use crate::layer::{name, open};
use crate::server::{Answer, Registry};

/// Pulls from a registry that asks for a password, and then redirects to `other`.
async fn pull_redirected_to(other: &Registry) -> ImageError {
    let target = format!("http://{}/first", other.address);
    let registry = Registry::with_whim(move |request| {
        Some(if request.headers.contains_key("authorization") {
            Answer::new(307).with("Location", &target)
        } else {
            Answer::new(401).with("WWW-Authenticate", r#"Basic realm="r""#)
        })
    });
    let options = PullOptions {
        auth: RegistryAuth {
            username: "ann".to_owned(),
            password: "hush".to_owned(),
            ..RegistryAuth::default()
        },
        ..PullOptions::default()
    };
    let dir = tempfile::tempdir().unwrap();
    let image = name(&format!("{}/web:1", registry.address));
    let images = open(dir.path());
    let pulled = images.pull(&image, &options, &Progress::none()).await;
    pulled.unwrap_err()
}

#[tokio::test]
async fn a_second_redirect_carries_no_password() {
    let cdn = Registry::with_whim(|request| {
        (request.target == "/first").then(|| Answer::new(302).with("Location", "/second"))
    });
    let error = pull_redirected_to(&cdn).await;
    assert!(!cdn.heard("GET /second").is_empty(), "{error}");
    assert_eq!(cdn.headers("", "authorization").concat(), "");
}

#[tokio::test]
async fn the_challenge_of_another_server_is_not_answered() {
    let cdn = Registry::with_whim(|request| {
        let challenge = format!(r#"Bearer realm="http://{}/token""#, request.headers["host"]);
        Some(Answer::new(401).with("WWW-Authenticate", challenge))
    });
    let error = pull_redirected_to(&cdn).await;
    assert!(!cdn.heard("").is_empty(), "{error}");
    assert_eq!(cdn.headers("", "authorization").concat(), "");
}
