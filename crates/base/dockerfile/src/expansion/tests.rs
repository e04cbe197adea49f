use super::*;

fn check(text: &str, expect: Result<&str, &str>) {
    let variables = ["PATH=/bin:/usr/bin", "A=x", "EMPTY=", "F=a.tar.gz"].map(str::to_owned);
    let found = Expander::new(&variables).expand(text);
    match expect {
        Ok(expect) => assert_eq!(found.as_deref(), Ok(expect), "{text}"),
        Err(expect) => {
            let why = found.unwrap_err();
            assert!(why.ends_with(expect), "{why}");
        }
    }
}

#[test]
fn variables_are_put_in_but_not_into_single_quotes() {
    check("/opt/bin:$PATH", Ok("/opt/bin:/bin:/usr/bin"));
    check("${A}y $A-y", Ok("xy x-y"));
    check(r#""$A b" '$A b' \$A "\$A""#, Ok("x b $A b $A $A"));
    check("[$NONE] 5$ $5", Ok("[] 5$ "));
    check(r#""a\b" a\b"#, Ok(r"a\b ab"));
}

#[test]
fn words_stand_in_for_values() {
    check("${NONE:-a $A} ${EMPTY:-b}${EMPTY-b}", Ok("a x b"));
    check("${A:+set}${NONE:+set}${EMPTY+set}", Ok("setset"));
    check("${NONE:?}", Err("NONE: is not allowed to be empty"));
    check("${NONE?give it}", Err("NONE: give it"));
    check("${A:=b}", Err("unsupported modifier (=) in substitution"));
    check("${A", Err("missing '}'"));
    check("${}", Err("bad substitution"));
    check("'open", Err("looking for matching single-quote"));
}

#[test]
fn patterns_cut_and_replace() {
    check("${F%.*} ${F%%.*}", Ok("a.tar a"));
    check("${F#*.} ${F##*.}", Ok("tar.gz gz"));
    check(
        "${PATH/bin/sbin} ${PATH//bin/sbin}",
        Ok("/sbin:/usr/bin /sbin:/usr/sbin"),
    );
    check(r"${F/\./-}", Ok("a-tar.gz"));
}

#[test]
fn another_letter_escapes_and_unset_names_are_reported() {
    let variables = ["A=x".to_owned()];
    let expander = Expander {
        variables: &variables,
        escape: '`',
    };
    let found = expander.expand_with_unset(r"c:\$A `$A ${B}$C").unwrap();
    assert_eq!(found.text, r"c:\x $A ");
    assert_eq!(found.unset, ["B", "C"]);
}

#[test]
fn documents_keep_their_quotes_and_lose_their_backslashes() {
    let variables = ["A=x".to_owned()];
    let expander = Expander {
        variables: &variables,
        escape: '`',
    };
    let check = |text: &str, expect: &str| {
        let found = expander.expand_document(text).unwrap();
        assert_eq!(found.text, expect, "{text}");
    };
    check(r#"don't $A "$A" `$A"#, r#"don't x "x" `x"#);
    check(r#"\$A \$\$A \\ \n "\"""#, r#"$A $$A \ n """"#);
    check("joined \\\nhere \\", "joined \nhere ");
    check(r#"${NONE:-"a"}"#, r#""a""#);
}

#[test]
fn what_grows_without_end_is_refused() {
    let deep = "${NONE:-".repeat(100_000);
    let expand = |text: &str, variables: &[String]| Expander::new(variables).expand(text);
    check(&deep, Err("nested too deeply"));
    let long = ["A=".to_owned() + &"x".repeat(1000)];
    let many = expand(&"$A".repeat(1000), &long);
    assert!(many.unwrap_err().ends_with("are too long"));
}
