//! Files that the real `sops` has encrypted.

use std::fs;
use std::process::Command;

use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use rand::{RngExt as _, SeedableRng as _};
use serde_json::{Value, json};
use skep_sops::{Keys, SopsError};
use skep_testkit::tool;

use super::{Forge, release_count};
use crate::command_line::{checked, skep};
use crate::operations::{assert_has, await_text, sh};

fn sops() -> String {
    tool("conda/bin/sops").display().to_string()
}

/// `name` gives the format.
fn encrypt(name: &str, plain: &[u8], recipients: &str, settings: &str) -> Vec<u8> {
    let dir = tempfile::tempdir().unwrap();
    fs::write(dir.path().join(name), plain).unwrap();
    let rules = format!("creation_rules: [{{age: '{recipients}', {settings}}}]");
    fs::write(dir.path().join(".sops.yaml"), rules).unwrap();
    let output = Command::new(sops())
        .args(["encrypt", name])
        .current_dir(&dir)
        .output()
        .unwrap();
    assert!(output.status.success(), "{output:?}");
    output.stdout
}

fn random_value(random: &mut StdRng, depth: u32) -> Value {
    const TEXTS: [&str; 8] = [
        "",
        "true",
        "007",
        "a: b # c",
        "two\nlines\n",
        " $HOME 'x' \"y\" \\",
        "ü€😀",
        "2026-01-02",
    ];
    match random.random_range(0..if depth == 0 { 5 } else { 7 }) {
        0 => json!(random.random::<bool>()),
        1 => json!(random.random_range(-1000..1000)),
        2 => json!(f64::from(random.random_range(0..1000)) + 0.25),
        3 | 4 => json!(TEXTS.choose(random)),
        5 => Value::from_iter((0..3).map(|_| random_value(random, depth - 1))),
        _ => random_object(random, depth - 1),
    }
}

fn random_object(random: &mut StdRng, depth: u32) -> Value {
    let keys = ["word", "a:b", "open_unencrypted", "Two Words"];
    Value::from_iter(keys.map(|key| (key, random_value(random, depth))))
}

#[test]
fn every_format_decrypts_to_what_was_encrypted() {
    let keys = Keys::parse(&Keys::generate()).unwrap();
    let other = Keys::parse(&Keys::generate()).unwrap();
    let recipients = format!("{},{}", other.public(), keys.public());
    let decrypted = |name: &str, plain: &[u8], settings: &str| {
        skep_sops::decrypt(&encrypt(name, plain, &recipients, settings), &keys).unwrap_or_else(
            |error| {
                panic!(
                    "{name} {settings}: {error}\n{}",
                    String::from_utf8_lossy(plain)
                )
            },
        )
    };
    let mut random = StdRng::seed_from_u64(skep_testkit::seed());
    for settings in ["", "mac_only_encrypted: true", "encrypted_regex: '^word$'"] {
        for _ in 0..5 {
            let document = random_object(&mut random, 2);
            let text = document.to_string();
            let json = decrypted("a.json", text.as_bytes(), settings);
            assert_eq!(serde_json::from_slice::<Value>(&json).unwrap(), document);
            // `sops` reads our YAML, and writes it as JSON.
            let yaml = decrypted("a.yaml", text.as_bytes(), settings);
            let again = encrypt("a.yaml", &yaml, &recipients, settings);
            assert_eq!(skep_sops::decrypt(&again, &keys).unwrap(), yaml);
        }
        let variables = b"# note\nword=a=b c\nEMPTY=\nopen_unencrypted=\"x\"\n";
        assert_eq!(decrypted("a.env", variables, settings), variables[7..]);
    }
    let commented = b"# first\nlist:\n  # second\n  - 1\nday: 2026-01-02\nnothing: null\n";
    let yaml = String::from_utf8(decrypted("a.yaml", commented, "")).unwrap();
    assert_has(&yaml, "list:\n  - 1\nday: \"2026-01-02");
    let bytes = Vec::from_iter((0..300).map(|_| random.random::<u8>()));
    assert_eq!(decrypted("a.bin", &bytes, ""), bytes);

    let file = String::from_utf8(encrypt("a.env", b"A=1\nB=2\n", &other.public(), "")).unwrap();
    assert!(matches!(
        skep_sops::decrypt(file.as_bytes(), &keys),
        Err(SopsError::WrongKey { .. })
    ));
    let (_, without_a_line) = file.split_once('\n').unwrap();
    for changed in [
        without_a_line.to_owned(),
        format!("C=3\n{file}"),
        file.replacen("A=", "D=", 1),
    ] {
        assert!(matches!(
            skep_sops::decrypt(changed.as_bytes(), &other),
            Err(SopsError::Modified)
        ));
    }
}

#[test]
fn secrets_in_a_repository_reach_only_the_tasks_and_can_be_rotated() {
    let forge = Forge::start();
    let manager = forge.manager();
    let key = checked::skep(manager, "stack key shop");
    let repository = forge.gitea.create_repository("shop", false).unwrap();
    let sealed = |name: &str, plain: &str, key: &str| {
        String::from_utf8(encrypt(name, plain.as_bytes(), key.trim(), "")).unwrap()
    };
    // The task prints its values backwards, so that the search for them below does not find its log.
    let web = json!({
        "image": forge.site.image,
        "command": ["sh", "-c", "echo $$PASSWORD $$(cat /run/secrets/tls) | rev; exec sleep 1000"],
        "env_file": "prod.env",
        "secrets": ["tls"],
        "stop_signal": "KILL",
        "deploy": {"update_config": {"monitor": "100ms"}},
    });
    let stack = json!({"services": {"web": web}, "secrets": {"tls": {"file": "tls.key"}}});
    let await_values = |stack: &str, values: &str| {
        await_text(
            manager,
            &format!("skep service logs {stack}_web"),
            &String::from_iter(values.chars().rev()),
        );
    };
    let files = [
        ("compose.yaml", &*stack.to_string()),
        ("prod.env", &sealed("prod.env", "PASSWORD=hidden-1\n", &key)),
        ("tls.key", &sealed("tls.key", "hidden-key", &key)),
    ];
    repository.push("Open the shop", &files).unwrap();
    checked::skep(
        manager,
        &format!("stack deploy --git {} shop", repository.https),
    );
    await_values("shop", "hidden-1 hidden-key");

    let sync = |file: &str, text: &str| {
        repository.push("Change a file", &[(file, text)]).unwrap();
        skep(manager, "stack sync shop")
    };
    sync("prod.env", &sealed("prod.env", "PASSWORD=hidden-2\n", &key)).ok();
    await_values("shop", "hidden-2 hidden-key");
    let same_value = sealed("prod.env", "PASSWORD=hidden-2\n", &key);
    assert_has(&sync("prod.env", &same_value).ok(), "changes nothing");
    let cut_short = sealed("prod.env", "PASSWORD=hidden-$word\n", &key);
    assert_has(&sync("prod.env", &cut_short).refused(), "in single quotes");
    let of_another_stack = sealed(
        "prod.env",
        "PASSWORD=hidden-3\n",
        &checked::skep(manager, "stack key other"),
    );
    assert_has(
        &sync("prod.env", &of_another_stack).refused(),
        "prod.env cannot be decrypted",
    );
    repository
        .push(
            "Use it as a variable",
            &[("prod.env", &same_value), (".env", &same_value)],
        )
        .unwrap();
    let substituted = stack.to_string().replace("$$PASSWORD", "${PASSWORD}");
    assert_has(
        &sync("compose.yaml", &substituted).refused(),
        "cannot be substituted",
    );
    assert_eq!(release_count(manager, "shop"), 2);
    let visible = "skep service inspect shop_web; skep stack history shop; cat ../host*/daemon.log
        for path in automation record releases releases/2/services; do curl -s --unix-socket ${DOCKER_HOST#unix://} http://skep/stacks/shop/$path; done";
    assert!(!sh(manager, visible).ok().contains("hidden-"));

    checked::skep(manager, "stack rm shop");
    assert_eq!(checked::skep(manager, "stack key shop"), key);

    let own = Keys::generate();
    let public = Keys::parse(&own).unwrap().public();
    let files = [
        ("compose.yaml", &*stack.to_string()),
        (".env", ""),
        ("prod.env", &sealed("prod.env", "PASSWORD=mine\n", &public)),
        ("tls.key", &sealed("tls.key", "my-key", &public)),
    ];
    repository.push("Use my key", &files).unwrap();
    let deploy = format!(
        "cd {}; SOPS_AGE_KEY={own} skep stack deploy --sops -c compose.yaml mine",
        repository.dir.display()
    );
    sh(manager, &deploy).ok();
    await_values("mine", "mine my-key");
}
