use super::*;

#[test]
fn faults_are_reported_as_go_tells_them() {
    for (text, expect) in [
        (
            "{invalid",
            "invalid character 'i' looking for beginning of object key string",
        ),
        (
            "{'a':1}",
            r"invalid character '\'' looking for beginning of object key string",
        ),
        (
            r#"{"a":1,}"#,
            "invalid character '}' looking for beginning of object key string",
        ),
        (r#"{"a" 1}"#, "invalid character '1' after object key"),
        (
            r#"{"a":1 "b":2}"#,
            "invalid character '\"' after object key:value pair",
        ),
        (
            r#"{"a":01}"#,
            "invalid character '1' after object key:value pair",
        ),
        (
            r#"{"a":}"#,
            "invalid character '}' looking for beginning of value",
        ),
        (
            r#"{"a":True}"#,
            "invalid character 'T' looking for beginning of value",
        ),
        (
            r#"{"a":tru}"#,
            "invalid character '}' in literal true (expecting 'e')",
        ),
        (
            r#"{"a":nul1}"#,
            "invalid character '1' in literal null (expecting 'l')",
        ),
        (
            "[1,]",
            "invalid character ']' looking for beginning of value",
        ),
        ("[1 2]", "invalid character '2' after array element"),
        ("[-a]", "invalid character 'a' in numeric literal"),
        (
            "[1.]",
            "invalid character ']' after decimal point in numeric literal",
        ),
        (
            "[1e]",
            "invalid character ']' in exponent of numeric literal",
        ),
        ("\"a\nb\"", r"invalid character '\n' in string literal"),
        (r#""\x""#, "invalid character 'x' in string escape code"),
        (
            r#""\u12g4""#,
            r"invalid character 'g' in \u hexadecimal character escape",
        ),
        (
            "\u{e4}",
            "invalid character '\u{c3}' looking for beginning of value",
        ),
        (
            "{\"a\":\u{1}}",
            r"invalid character '\x01' looking for beginning of value",
        ),
        ("{", "unexpected EOF"),
        (r#"{"a":"b"#, "unexpected EOF"),
        (r#"{"a":[1,2"#, "unexpected EOF"),
    ] {
        assert_eq!(fault(text.as_bytes()).as_deref(), Some(expect), "{text}");
    }
}

#[test]
fn what_is_json_has_no_fault() {
    let deep = "[".repeat(100_000) + &"]".repeat(100_000);
    for text in [
        r#" {"a":[1,-0.5e+3,true,false,null,"\u00e4\n",{}, []],"b":{"c":0}} x"#,
        "0",
        &deep,
    ] {
        assert_eq!(fault(text.as_bytes()), None);
    }
}

#[test]
fn where_serde_finds_no_fault_there_is_none() {
    const LETTERS: &[u8] = b"[]{}:,\"a1 .e-\\";
    let most = LETTERS.len().pow(4);
    for mut number in 0..most {
        let mut text = Vec::new();
        while number > 0 {
            text.push(LETTERS[number % LETTERS.len()]);
            number /= LETTERS.len();
        }
        let is_good = serde_json::from_slice::<serde_json::Value>(&text).is_ok();
        let fault = fault(&text);
        assert!(!is_good || fault.is_none(), "{text:?}: {fault:?}");
    }
}
