use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use rand::{RngExt as _, SeedableRng as _};

use super::{invisible_mistake, read};

#[test]
fn what_is_invisible_is_named() {
    let text = "a:\n  b: 1\n\tc: 2\n  d:\u{a0}\n    - 1\ne: 5\nf: 6\ng: 7\n";
    let near = |line: u64| invisible_mistake(text, &[line]).unwrap_or_default();
    assert_eq!(
        near(2),
        "line 3 begins with a tab, but YAML requires spaces"
    );
    assert!(
        near(4).starts_with("line 4 has a no-break space in it (U+00A0)"),
        "{}",
        near(4)
    );
    assert_eq!(near(7), "");
}

#[test]
fn mistakes_are_reported_as_docker_does() {
    for (text, expected) in [
        ("v: 1\n{\n", "line 2: could not find expected ':'"),
        ("v: 1\na: [\n", "line 2: did not find expected node content"),
        (
            "v: 1\na: b: c\n",
            "line 2: mapping values are not allowed in this context",
        ),
        ("v: 1\na: \"x\n", "line 2: found unexpected end of stream"),
        (
            "v: 1\na: {b: c\n",
            "line 1: did not find expected ',' or '}'",
        ),
        ("v: 1\n- a\n", "line 1: did not find expected key"),
        (
            "v: 1\na: \"\\q\"\n",
            "line 2: found unknown escape character",
        ),
        ("v: 1\na: \"x\\", "line 2: found unexpected end of stream"),
        ("v: 1\na: *x\n", "unknown anchor 'x' referenced"),
        (
            "v: 1\ns:\n  a:\n    i: x\n   b: 1\n",
            "line 2: did not find expected key",
        ),
        ("a: &x {b: *x}\n", "anchor 'x' value contains itself"),
        ("a: !!int x\n", "cannot decode !!str `x` as a !!int"),
        (
            "v: 1\na: {b: !, c: 2}\n",
            "line 2: unexpected comma after a tag",
        ),
        ("a: [!!str, x]\n", "line 1: unexpected comma after a tag"),
        (
            "<<: 5\n",
            "map merge requires map or sequence of maps as the value",
        ),
        (
            "a: 1\nb: \"\u{1}\"\n",
            "line 2: control characters are not allowed (U+0001)",
        ),
        (
            "a: {c: 1, c: 2}\nb:\n  d: 1\n  d: 2\n",
            "unmarshal errors:\n  line 1: mapping key \"c\" already defined at line 1\n  line 4: mapping key \"d\" already defined at line 3",
        ),
    ] {
        let error = read(text).unwrap_err();
        assert_eq!(error.to_string(), format!("yaml: {expected}"), "{text}");
    }
}

#[test]
fn a_document_ends_where_the_next_begins() {
    for text in ["---\na: 1\n---\nb: [\n", "a: 1\n...\n: {\n", "a: 1\r\n"] {
        let value = read(text).unwrap().value;
        assert_eq!(value, serde_json::json!({"a": 1}), "{text}");
    }
    let last = |text: &str| read(text).unwrap().value["a"].clone();
    assert_eq!(last("a: c:\\"), "c:\\");
    for (block, expected) in [("|", "x"), (">", "x"), ("|+", "x"), ("|-", "x")] {
        assert_eq!(last(&format!("a: {block}\n  x")), expected, "{block}");
    }
    // An editor has indented a last line on which nothing follows.
    for (block, expected) in [
        ("|\n  x\n  ", "x\n"),
        ("|+\n  x\n ", "x\n"),
        ("|\n  x\n   ", "x\n "),
        ("|-\n  x\n   ", "x\n "),
        (">\n  x\n   ", "x\n "),
        ("|\n  x\n   \n  ", "x\n \n"),
        ("|\n  x\n  \t", "x\n\t"),
        ("|\n  x\n  \u{a0}", "x\n\u{a0}"),
        ("|\r  x\r", "x\n"),
    ] {
        assert_eq!(last(&format!("a: {block}")), expected, "{block:?}");
    }
    assert!(read("").unwrap().value.is_null());
    assert!(read("---\n---\na: 1\n").unwrap().value.is_null());
}

#[test]
fn exclamation_marks_before_commas_stay_in_texts() {
    let text = "a: [hi!, \"a !b, c\", !<tag:yaml.org,2002:str> 1, {b: !!str 2}]\nc: |\n  !x,";
    let value = read(text).unwrap().value;
    let expected = serde_json::json!({"a": ["hi!", "a !b, c", "1", {"b": "2"}], "c": "!x,"});
    assert_eq!(value, expected);
}

#[test]
fn what_was_said_wins_over_what_is_merged() {
    let text = "x: &x {a: 1, b: 1}\ny: &y {b: 2, c: 2}\nz:\n  <<: [*x, *y]\n  c: 3\n";
    let value = read(text).unwrap().value;
    assert_eq!(value["z"], serde_json::json!({"c": 3, "a": 1, "b": 1}));
}

#[test]
fn what_grows_without_end_is_refused() {
    let mut text = "a0: &a0 [x, x, x, x, x, x, x, x, x, x]\n".to_owned();
    for level in 1..12 {
        let named = format!("*a{}", level - 1);
        let ten = vec![named; 10].join(", ");
        text.push_str(&format!("a{level}: &a{level} [{ten}]\n"));
    }
    let error = read(&text).unwrap_err();
    assert_eq!(
        error.to_string(),
        "yaml: document contains excessive aliasing"
    );
    let deep = format!("a: {}", "[".repeat(100_000));
    let error = read(&deep).unwrap_err();
    assert!(error.to_string().contains("exceeded max depth"), "{error}");
}

#[test]
fn aliases_count_towards_the_depth() {
    // Each anchor is nested within the limit, and contains the one before.
    let (open, close) = ("[".repeat(150), "]".repeat(150));
    for (open, close, count) in [
        (&*open, &*close, 100),
        ("[", "]", 50_000),
        ("{<<: ", "}", 50_000),
    ] {
        let mut text = "a0: &a0 {x: 1}\n".to_owned();
        for at in 1..count {
            text += &format!("a{at}: &a{at} {open}*a{}{close}\n", at - 1);
        }
        let error = read(&text).unwrap_err();
        assert_eq!(error.to_string(), "yaml: exceeded max depth of 200");
    }
}

#[test]
fn long_texts_cannot_be_multiplied() {
    let long = "x".repeat(100_000);
    for text in [
        format!("a: &a {long}\nb: [{}]\n", "*a, ".repeat(1000)),
        format!("a: &a {long}\nb: [{}]\n", "{*a : 1}, ".repeat(1000)),
        format!("? {long}\n: [{}]\n", "!reset 1, ".repeat(1000)),
        format!("%TAG !e! {long}\n---\n[{}]\n", "!e!a 1, ".repeat(1000)),
    ] {
        let error = read(&text).map(drop).unwrap_err();
        assert_eq!(
            error.to_string(),
            "yaml: document expands to more than 64 MiB"
        );
    }
}

#[test]
fn no_tag_before_a_comma_reaches_the_parser() {
    let private: String = ('\u{e000}'..='\u{f8ff}').collect();
    for (text, expected) in [
        ("[!<a>, b]".to_owned(), "unexpected comma after a tag"),
        ("[!<a,b>,!<c> d]".to_owned(), "unexpected comma after a tag"),
        (format!("# {private}\n[!, b]"), "private-use characters"),
    ] {
        let error = read(&text).unwrap_err().to_string();
        assert!(error.ends_with(expected), "{error}");
    }
}

#[test]
fn random_syntax_gives_a_value_or_an_error() {
    let parts = "[ ] { } , : - ? ! !! !< > | |+ >2 &a *a << ' \" \\ \\x \\ud800 \\UFFFFFFFF # % %ff %ed%a0%80 %c3%a9 \
        %TAG %YAML 1.1 --- ... a 0x 1e999 !!binary !!timestamp é \u{feff} \u{85} \u{2028} \n \r \t";
    let parts: Vec<&str> = parts.split(' ').chain([" ", " ", "\n"]).collect();
    let mut random = StdRng::seed_from_u64(1);
    for _ in 0..50_000 {
        let count = random.random_range(1..9);
        let text: String = (0..count)
            .map(|_| *parts.choose(&mut random).unwrap())
            .collect();
        let result = std::panic::catch_unwind(|| read(&text).map(drop));
        assert!(result.is_ok(), "{text:?}");
    }
}
