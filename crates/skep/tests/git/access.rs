//! Tokens, SSH keys, unencrypted protocols, and the signatures of webhooks.

use serde_json::json;
use skep_testkit::{ChildGuard, eventually, inside};

use super::Forge;
use crate::command_line::{checked, skep};
use crate::operations::{assert_has, sh};

#[test]
fn a_private_repository_needs_its_token_or_its_key() {
    let forge = Forge::start();
    let manager = forge.manager();
    let repository = forge.shop(true);
    let deploy = |url: &str, flags: &str| {
        sh(
            manager,
            &format!("skep stack deploy --git '{url}#main:deploy' {flags} shop 2>&1"),
        )
    };
    let refusal = |url: &str, flags: &str| {
        let output = deploy(url, flags);
        assert_ne!(output.code, 0, "{}", output.stdout);
        output.stdout
    };
    assert_has(&refusal(&repository.https, ""), "needs a valid token");
    assert_has(
        &refusal(&repository.https.replace("://", "://dev:word@"), ""),
        "cannot contain credentials",
    );
    assert_has(&refusal("file:///etc", ""), "must begin with");

    let token = forge.gitea.token("first").unwrap();
    sh(
        manager,
        &format!("echo {token} | skep secret create token -"),
    )
    .ok();
    let said = deploy(&repository.https, "--git-secret token").ok();
    forge.await_page("one");
    assert_has(&skep(manager, "secret rm token").refused(), "shop");
    let logs = forge
        .site
        .cluster
        .hosts
        .iter()
        .map(|host| std::fs::read_to_string(host.dir.join("daemon.log")).unwrap());
    assert!(!logs.chain([said]).any(|text| text.contains(&token)));

    sh(manager, "echo expired | skep secret update token -").ok();
    assert_has(
        &skep(manager, "stack sync shop").refused(),
        "needs a valid token",
    );
    let token = forge.gitea.token("second").unwrap();
    sh(
        manager,
        &format!("echo {token} | skep secret update token -"),
    )
    .ok();
    checked::skep(manager, "stack sync shop");

    let new_keys =
        "for name in deploy other; do ssh-keygen -q -t ed25519 -N '' -C '' -f $name; done
        skep secret create key deploy >/dev/null; cat deploy.pub";
    let key = json!({"title": "skep", "key": sh(manager, new_keys).ok(), "read_only": true});
    forge
        .gitea
        .post(&format!("{}/keys", repository.api), &key)
        .unwrap();
    let wrong_host = "--git-secret key --git-host-key \"$(cat other.pub)\"";
    assert_has(
        &refusal(&repository.ssh, wrong_host),
        "host key is not the stored one",
    );
    repository
        .push("Say two", &[("app/index.html", "two")])
        .unwrap();
    assert_has(
        &deploy(&repository.ssh, "--git-secret key").ok(),
        "Storing the host key",
    );
    forge.await_page("two");
    assert!(
        !deploy(&repository.ssh, "--git-secret key")
            .ok()
            .contains("Storing")
    );
}

#[test]
fn an_unencrypted_protocol_warns_and_a_webhook_needs_its_secret() {
    let forge = Forge::start();
    let manager = forge.manager();
    let repository = forge.shop(false);
    let mut daemon = inside(&forge.site.client, "/usr/lib/git-core/git-daemon");
    let base = format!("--base-path={}", repository.dir.parent().unwrap().display());
    let _daemon = ChildGuard(daemon.args(["--export-all", &base]).spawn().unwrap());
    let (server, _) = forge.site.registry.name.split_once(':').unwrap();
    let url = format!("git://{server}/shop");
    eventually("git daemon answers", || {
        repository
            .shell(&format!("git ls-remote {url}"))
            .map_err(|error| error.to_string())
    });
    let deployed = skep(manager, &format!("stack deploy --git {url}#:deploy shop"));
    assert_has(&deployed.stderr, "anyone on the network path can deploy");
    deployed.ok();

    let call = |stack: &str, header: &str| {
        let url = format!("https://{}:8443/webhooks/{stack}", manager.address);
        let script = format!(
            "curl -sk --noproxy '*' -o /dev/null -w '%{{http_code}}' -d '{{}}' -H \"{header}\" {url}"
        );
        repository.shell(&script).unwrap()
    };
    let headers = |secret: &str| {
        let signature =
            format!("$(printf '{{}}' | openssl dgst -r -sha256 -hmac {secret} | cut -c1-64)");
        [
            format!("X-Hub-Signature-256: sha256={signature}"),
            format!("X-Gitea-Signature: {signature}"),
            format!("X-Gitlab-Token: {secret}"),
        ]
    };
    let old = forge.webhook_secret("");
    assert_eq!(forge.webhook_secret(""), old);
    let new = forge.webhook_secret("--rotate");
    assert_eq!(call("shop", "Accept: text/plain"), "403");
    for (wrong, right) in headers(&old).iter().zip(headers(&new)) {
        let commit = repository.push("Change nothing", &[]).unwrap();
        assert_eq!(call("shop", wrong), "403");
        assert_eq!(call("other", &right), "403");
        assert_eq!(call("shop", &right), "204");
        forge.await_outcome(&commit, "unchanged");
    }
}
