use crate::caller::without_caller;
use crate::compose::{LoadOptions, convert, load};

fn refusal(options: &LoadOptions) -> Option<String> {
    let stack = load(options).and_then(|loaded| convert(&loaded, "s"));
    stack.err().map(|error| error.message)
}

fn refusal_in_daemon(text: &str, variables: &str) -> Option<String> {
    let options = LoadOptions {
        text: Some(text.to_owned()),
        variables: variables.to_owned(),
        ..LoadOptions::default()
    };
    without_caller(|| refusal(&options))
}

/// So many services. `NEXT` in `body` is the name of the following one.
fn services(count: usize, body: &str) -> String {
    let line = |at| {
        let body = body.replace("NEXT", &format!("s{}", at + 1));
        format!("  s{at}: {{image: x, {body}}}\n")
    };
    let lines: String = (0..count).map(line).collect();
    format!("services:\n{lines}  s{count}: {{image: x}}\n")
}

fn nested_variable(depth: usize) -> String {
    let value = format!("{}x{}", "${A:-".repeat(depth), "}".repeat(depth));
    services(1, &format!("user: '{value}'"))
}

/// Each level is ten times the one before.
fn growing_variables(levels: usize) -> String {
    let line = |at: usize| format!("A{}={}\n", at + 1, format!("${{A{at}}}").repeat(10));
    format!(
        "A0=xxxxxxxxxx\n{}",
        (0..levels).map(line).collect::<String>()
    )
}

#[test]
fn nesting_works_up_to_its_limit_and_is_refused_beyond() {
    for (within, beyond, expected) in [
        (
            services(100, "extends: NEXT"),
            services(2000, "extends: NEXT"),
            "services.s0: extends is nested more than 100 levels deep",
        ),
        (
            services(999, "depends_on: [NEXT]"),
            services(10_000, "depends_on: [NEXT]"),
            "services.s0: depends_on forms a chain of more than 1000 services",
        ),
        (
            nested_variable(100),
            nested_variable(10_000),
            "services.s0.user: variables are nested more than 100 levels deep",
        ),
    ] {
        assert_eq!(refusal_in_daemon(&within, ""), None);
        assert_eq!(refusal_in_daemon(&beyond, "").as_deref(), Some(expected));
    }
}

#[test]
fn no_step_multiplies_its_input_without_limit() {
    let long = "x".repeat(100_000);
    let many = |item: &str| format!("{item}, ").repeat(1000);
    let defined = |body: &str, section: &str| format!("{}{section}\n", services(1000, body));
    let configs: String = (0..1000)
        .map(|at| format!("c{at}: {{environment: A4}}, "))
        .collect();
    for text in [
        services(1000, "user: $A4"),
        format!("version: '3.8'\n{}", services(1000, "user: '$A4 $B'")),
        format!(
            "version: '3.8'\n{}",
            services(1, &format!("user: '{long}{} $B'", "$?".repeat(900)))
        ),
        services(1000, "environment: [A4]"),
        services(1, &format!("ports: [{}]", many("1-9999"))),
        services(
            1,
            &format!("ports: [{{target: 1, published: 1-65535, name: {long}}}]"),
        ),
        format!(
            "{}  base: {{user: {long}}}\n",
            services(1000, "extends: base")
        ),
        format!("configs: {{{configs}}}\n"),
        defined("secrets: [a]", "secrets: {a: {name: $A4, external: true}}"),
        defined("networks: [a]", "networks: {a: {name: $A4}}"),
        defined("volumes: ['a:/a']", "volumes: {a: {labels: {b: $A4}}}"),
    ] {
        let refusal = refusal_in_daemon(&text, &growing_variables(4)).unwrap_or_default();
        let is_limit = refusal.ends_with("stack file expands to more than 32 MiB");
        assert!(is_limit, "{text:.80}: {refusal:.200}");
    }
    let refusal = refusal_in_daemon(&format!("services:\n  ? {long}\n  : {{}}\n"), "");
    assert!(refusal.unwrap().ends_with("is longer than 255 bytes"));
}

#[test]
fn the_command_line_has_limits_too() {
    let dir = tempfile::tempdir().unwrap();
    let write = |name: &str, text: &str| std::fs::write(dir.path().join(name), text).unwrap();
    let check = |name: &str, expected: &str| {
        let options = LoadOptions {
            files: vec![dir.path().join(name).display().to_string()],
            ..LoadOptions::default()
        };
        let refusal = refusal(&options).unwrap_or_default();
        assert!(refusal.ends_with(expected), "{name}: {refusal}");
    };
    // These cycles have a longer path in each round.
    std::fs::create_dir(dir.path().join("d")).unwrap();
    write("include.yml", "include: [d/../include.yml]\n");
    check("include.yml", "include is nested more than 100 files deep");
    write(
        "extends.yml",
        &services(1, "extends: {file: d/../extends.yml, service: s0}"),
    );
    check("extends.yml", "extends is nested more than 100 levels deep");

    let too_large = "stack file expands to more than 256 MiB";
    for at in 0..40 {
        write(
            &format!("{at}.yml"),
            &format!("include: [{0}.yml, {0}.yml]\n", at + 1),
        );
    }
    write("40.yml", "services: {}\n");
    check("0.yml", too_large);
    write(".env", &growing_variables(11));
    check("40.yml", too_large);
}
