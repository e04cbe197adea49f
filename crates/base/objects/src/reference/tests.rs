use super::*;

fn check(text: &str, full: &str, familiar: &str) {
    let reference = Reference::parse(text).unwrap();
    assert_eq!(
        (
            reference.to_string().as_str(),
            reference.familiar().as_str()
        ),
        (full, familiar)
    );
}

#[test]
fn short_names_mean_docker_hub() {
    check("nginx", "docker.io/library/nginx", "nginx");
    check("nginx:1", "docker.io/library/nginx:1", "nginx:1");
    check("docker.io/nginx", "docker.io/library/nginx", "nginx");
    check("index.docker.io/a/b", "docker.io/a/b", "a/b");
    check("a/b:c", "docker.io/a/b:c", "a/b:c");
}

#[test]
fn a_first_part_with_dot_colon_or_localhost_is_a_registry() {
    check(
        "127.0.0.1:5000/web:2",
        "127.0.0.1:5000/web:2",
        "127.0.0.1:5000/web:2",
    );
    check("localhost/web", "localhost/web", "localhost/web");
    check("[::1]:5000/web", "[::1]:5000/web", "[::1]:5000/web");
}

#[test]
fn digests_and_tags_may_stand_together() {
    let digest = format!("sha256:{}", "a".repeat(64));
    check(
        &format!("x:1@{digest}"),
        &format!("docker.io/library/x:1@{digest}"),
        &format!("x:1@{digest}"),
    );
}

#[test]
fn what_is_outside_the_grammar_is_refused() {
    for bad in [
        "",
        ":1",
        "a:",
        "a@sha256:1",
        "-a",
        "a//b",
        "a/",
        "/a",
        "a..b",
        "a:b:c",
        "a b",
        "é",
    ] {
        assert_eq!(
            Reference::parse(bad),
            Err(ReferenceError::Format),
            "{bad:?}"
        );
    }
    assert_eq!(
        Reference::parse("Nginx"),
        Err(ReferenceError::UpperCase("library/Nginx".into()))
    );
    assert!(matches!(
        Reference::parse(&"a".repeat(64)),
        Err(ReferenceError::LooksLikeId(_))
    ));
    assert_eq!(
        Reference::parse(&"a".repeat(300)),
        Err(ReferenceError::TooLong)
    );
}
