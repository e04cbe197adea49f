//! A commit reads nothing but its checkout.

use serde_json::{Value, json};

use super::{Forge, stack_file};
use crate::command_line::{checked, skep};
use crate::operations::assert_has;

const MARKER: &str = "only-on-the-manager";

#[test]
fn no_path_link_variable_or_submodule_reaches_the_files_of_a_manager() {
    let forge = Forge::start();
    let manager = forge.manager();
    let private = forge.gitea.create_repository("private", false).unwrap();
    let service =
        json!({"image": forge.site.image, "command": ["sleep", "1000"], "deploy": {"replicas": 0}});
    let with = |key: &str, value: Value| {
        let mut web = service.clone();
        web[key] = value;
        stack_file(&web)
    };
    let files = [
        ("env", &*format!("WORD={MARKER}")),
        (
            "compose.yaml",
            &with("environment", json!({"WORD": MARKER})),
        ),
        (
            "Dockerfile",
            &format!("FROM {}\nENV WORD={MARKER}", forge.site.image),
        ),
    ];
    private.push("Keep it", &files).unwrap();
    let outside = private.dir.display().to_string();

    let repository = forge.gitea.create_repository("shop", false).unwrap();
    repository.shell(&format!("ln -s {outside} link")).unwrap();
    let variables = with(
        "environment",
        json!({"SEEN": "${PATH:-no path} ${SSL_CERT_FILE:-no file}"}),
    );
    repository
        .push("Open the shop", &[("compose.yaml", &variables)])
        .unwrap();
    checked::skep(
        manager,
        &format!("stack deploy --git {} shop", repository.https),
    );
    let spec = || checked::skep(manager, "service inspect shop_web");
    assert_has(&spec(), "SEEN=no path no file");

    for dir in [
        outside.clone(),
        "link".to_owned(),
        format!("../../../../../../../..{outside}"),
    ] {
        for file in [
            with("env_file", json!(format!("{dir}/env"))),
            with("build", json!(dir)),
            json!({"include": [format!("{dir}/compose.yaml")]}).to_string(),
            json!({"services": {"web": service}, "configs": {"env": {"file": format!("{dir}/env")}}}).to_string()
                .replace("\"command\"", "\"configs\":[\"env\"],\"command\""),
        ] {
            repository.push("Reach out", &[("compose.yaml", &file)]).unwrap();
            assert_has(&skep(manager, "stack sync shop").refused(), "was not deployed");
        }
    }
    assert!(!spec().contains(MARKER));

    let add_submodule = |url: &str| {
        let script = format!(
            "mkdir -p part; git update-index --add --cacheinfo 160000,$(git -C {outside} rev-parse HEAD),part
            printf '[submodule \"part\"]\\npath = part\\nurl = {url}\\n' >.gitmodules"
        );
        repository.shell(&script).unwrap();
        repository
            .push(
                "Add a part",
                &[("compose.yaml", &with("env_file", json!("part/env")))],
            )
            .unwrap();
        skep(manager, "stack sync shop")
    };
    assert_has(
        &add_submodule(&outside).refused(),
        "submodule part: a Git URL must begin with",
    );
    add_submodule("../private.git").ok();
    assert_has(&spec(), MARKER);

    // Six levels of ten equal subtrees are a million files.
    let bomb = "entry=\"100644 blob $(git hash-object -w compose.yaml)\"
        for level in 1 2 3 4 5 6; do tree=$(for name in 0 1 2 3 4 5 6 7 8 9; do printf '%s\\t%s\\n' \"$entry\" $name; done | git mktree); entry=\"040000 tree $tree\"; done
        git push -q -f origin $(git commit-tree -m Large $tree):refs/heads/large";
    repository.shell(bomb).unwrap();
    let large = skep(
        manager,
        &format!("stack deploy --git {}#large large", repository.https),
    );
    assert_has(&large.refused(), " files");
    assert_has(&checked::skep(manager, "stack history large"), "failed");
}
