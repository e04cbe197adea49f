use std::collections::BTreeMap;

use serde::Deserialize;

use super::*;

#[derive(Debug, Default, PartialEq, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct Outer {
    name: String,
    count: i64,
    inner: Option<Inner>,
    list: Vec<Inner>,
    labels: BTreeMap<String, String>,
    args: Option<Vec<String>>,
}

#[derive(Debug, Default, PartialEq, Deserialize)]
#[serde(default)]
struct Inner {
    #[serde(rename = "NanoCPUs")]
    nano_cpus: i64,
}

fn check(json: &str, expect: Outer) {
    let got: Outer = from_json(json.as_bytes()).expect(json);
    assert_eq!(got, expect, "{json}");
}

#[test]
fn keys_match_in_any_case_at_every_depth() {
    check(
        r#"{"NAME":"a","inner":{"nanocpus":5},"list":[{"NanoCpus":6}]}"#,
        Outer {
            name: "a".into(),
            inner: Some(Inner { nano_cpus: 5 }),
            list: vec![Inner { nano_cpus: 6 }],
            ..Outer::default()
        },
    );
}

#[test]
fn keys_of_maps_keep_their_case() {
    check(
        r#"{"labels":{"Name":"x","name":"y"}}"#,
        Outer {
            labels: [("Name".into(), "x".into()), ("name".into(), "y".into())].into(),
            ..Outer::default()
        },
    );
}

#[test]
fn null_is_the_zero_value() {
    check(
        r#"{"Name":null,"Count":null,"Inner":null,"List":null,"Labels":null,"Args":null}"#,
        Outer::default(),
    );
    check(
        r#"{"List":[null],"Labels":{"a":null}}"#,
        Outer {
            list: vec![Inner::default()],
            labels: [("a".into(), String::new())].into(),
            ..Outer::default()
        },
    );
}

#[test]
fn the_last_of_equal_keys_wins() {
    check(
        r#"{"name":"a","Name":"b"}"#,
        Outer {
            name: "b".into(),
            ..Outer::default()
        },
    );
}

#[test]
fn unknown_keys_are_ignored() {
    check(r#"{"Nope":{"x":[1]}}"#, Outer::default());
}

#[test]
fn what_is_not_json_is_refused() {
    for body in [
        "{",
        "[]x",
        "",
        "  ",
        r#"{"Count":"a"}"#,
        r#"{"Name":3}"#,
        "[1]",
    ] {
        assert!(from_json::<Outer>(body.as_bytes()).is_err(), "{body}");
    }
}

#[test]
fn refusals_are_in_go_s_words() {
    for (body, expect) in [
        (
            "{invalid",
            "invalid JSON: invalid character 'i' looking for beginning of object key string",
        ),
        ("{} x", "unexpected content after JSON"),
        ("{} {}", "unexpected content after JSON"),
        ("{", "invalid JSON: unexpected EOF"),
        (
            r#"{"Name":3}"#,
            "invalid JSON: json: cannot unmarshal number into Go struct field Outer.Name of type string",
        ),
        (
            r#"{"Inner":{"NanoCPUs":"a"}}"#,
            "invalid JSON: json: cannot unmarshal string into Go struct field Inner.Inner.NanoCPUs of type int64",
        ),
        (
            r#"{"Count":1.5}"#,
            "invalid JSON: json: cannot unmarshal number 1.5 into Go struct field Outer.Count of type int64",
        ),
        (
            "[1]",
            "invalid JSON: json: cannot unmarshal array into Go value of type Outer",
        ),
    ] {
        let error = from_json::<Outer>(body.as_bytes()).expect_err(body);
        assert_eq!(error.to_string(), expect);
    }
    assert!(from_json::<Outer>(b"{}]").is_ok());
    assert_eq!(
        from_json::<Outer>(b"{\"Name\":\"\xff\"}")
            .expect("good")
            .name,
        "\u{fffd}"
    );
}
