//! Functions of templates.

use super::{check, check_wrong};

#[test]
fn printf_is_gos() {
    for (format, expected) in [
        ("\"%-5s|%d\" .Name .Count", "web  |3"),
        (
            "\"%q %x %X %o %b %c %U\" \"a\" 255 255 8 5 65 65",
            "\"a\" ff FF 10 101 A U+0041",
        ),
        (
            "\"%05d|%+d|%.2f|%6.1f\" 42 3 1.5 2.25",
            "00042|+3|1.50|   2.2",
        ),
        ("\"%d\" \"a\"", "%!d(string=a)"),
        ("\"%s\" 1", "%!s(int=1)"),
        ("\"%s\"", "%!s(MISSING)"),
        ("\"%s\" \"a\" \"b\"", "a%!(EXTRA string=b)"),
        ("\"%T %T %t\" .Name 1 true", "string int true"),
        ("\"%z%%\" 1", "%!z(int=1)%"),
        ("\"%\"", "%!(NOVERB)"),
        ("\"%[2]d %[1]d\" 1 2", "2 1"),
        (
            "\"%[3]*.[2]*[1]f|%[5]d|%[2]d %d|%[x]d|%[1]\" 12.0 2 6",
            " 12.00|%!d(BADINDEX)|2 6|%!d(BADINDEX)|%!(NOVERB)",
        ),
        ("\"%*d|%-*d|%.*f\" 5 42 5 42 2 3.14159", "   42|42   |3.14"),
        ("\"%*d|%6.2f%%\" \"a\" 1 12.345", "%!(BADWIDTH)1| 12.35%"),
        (
            "\"%q %+q %#q %# x % X\" \"a`\\n\" \"é\" \"ab\" \"hi\" \"hi\"",
            "\"a`\\n\" \"\\u00e9\" `ab` 0x68 0x69 68 69",
        ),
        (
            "\"%g|%G|%v|%.3g|%g\" 1e21 1e-7 1e6 1234.5 100000.0",
            "1e+21|1E-07|1e+06|1.23e+03|100000",
        ),
        (
            "\"%.3d|%8.3d|%.0d|%+05d|%-05d|\" 5 5 0 12 12",
            "005|     005||+0012|12   |",
        ),
        (
            "\"%5s|%05s|%.2s|%03c|%5t\" \"ab\" \"ab\" \"abc\" 65 true",
            "   ab|000ab|ab|00A| true",
        ),
        (
            "\"%#U %c %x %#v\" 233 233 -255 \"a\"",
            "U+00E9 'é' é -ff \"a\"",
        ),
        ("\"%v %s\" nil nil", "<nil> %!s(<nil>)"),
        ("\"%3d\" \"a\"", "%!d(string=  a)"),
    ] {
        check(&format!("{{{{printf {format}}}}}"), expected);
    }
}

#[test]
fn functions_are_gos() {
    check(
        "{{eq 1 2 1}} {{eq nil nil}} {{eq nil 1}} {{eq .Labels nil}} {{eq 1 1 \"a\"}}",
        "true true false false true",
    );
    check(
        "{{print nil 1}} {{json 1.0}} {{json 1e30}} {{json \"<\\u2028\"}}",
        "<nil> 1 1 1e+30 \"<\\u2028\"",
    );
    check(
        "{{upper \"éß\"}} {{title \"éa foo-bar a_b\"}}",
        "Éß Éa Foo-Bar A_b",
    );
    check(
        "{{truncate \"abc\" 2}} {{truncate \"éé\" 3}} {{pad \"\" -1 2}}|",
        "ab é |",
    );
    for (template, expected) in [
        (
            "truncate \"abc\" -1",
            "runtime error: slice bounds out of range [:-1]",
        ),
        ("pad \"abc\" -1 2", "strings: negative Repeat count"),
        ("lt 1 2.0", "incompatible types for comparison"),
        ("eq \"a\" 1 \"a\"", "incompatible types for comparison"),
        ("lt nil nil", "invalid type for comparison"),
        ("slice \"abcd\" 1 2 3", "cannot 3-index slice a string"),
        ("index \"abc\" 3", "reflect: string index out of range"),
        ("call nil", "call of nil"),
        (
            "len nil",
            "reflect: call of reflect.Value.Type on zero Value",
        ),
    ] {
        let name = template.split(' ').next().unwrap();
        check(
            &format!("{{{{{template}}}}}"),
            &format!(
                "template: :1:2: executing \"\" at <{template}>: error calling {name}: {expected}"
            ),
        );
    }
}

/// Whatever a template asks for, the thread that renders it has room for it.
#[test]
fn what_nests_deep_is_refused() {
    let nested = |count: usize, inner: &str| {
        format!(
            "{}{inner}{}",
            "{{if 1}}".repeat(count),
            "{{end}}".repeat(count)
        )
    };
    let endless = format!(
        "{{{{define \"a\"}}}}{}{{{{end}}}}{{{{template \"a\"}}}}",
        nested(60, "{{template \"a\"}}")
    );
    let inner_call = "{{template \"a\"}}";
    let name_column = endless.find(inner_call).unwrap() + "{{template ".len();
    check_wrong(
        &endless,
        &format!(
            "{name_column}: executing \"a\" at <{inner_call}>: exceeded maximum template depth (256)"
        ),
    );
    for deep in [
        nested(5000, ""),
        format!("{{{{{}1{}}}}}", "(".repeat(5000), ")".repeat(5000)),
        format!("{{{{if 1}}}}{}{{{{end}}}}", "{{else if 1}}".repeat(5000)),
    ] {
        check_wrong(&deep, " the template nests too deep");
    }
    check(&nested(60, "x"), "x");
}

#[test]
fn a_short_template_cannot_take_unlimited_memory_or_time() {
    let wide = r#"{{$a := printf "%4000s" ""}}{{$b := print $a $a $a $a $a $a $a $a}}"#;
    let calls: String = (0..60)
        .map(|at| {
            let next = format!(r#"{{{{template "t{}"}}}}"#, at + 1);
            format!(r#"{{{{define "t{at}"}}}}{next}{next}{{{{end}}}}"#)
        })
        .collect();
    for source in [
        "{{range 1000000000000}}{{end}}".to_owned(),
        "{{range 100000}}{{range 100000}}{{end}}{{end}}".to_owned(),
        r#"{{$a := "x"}}{{range 64}}{{$a = print $a $a}}{{end}}"#.to_owned(),
        format!("{wide}{{{{range 10000}}}}{{{{$b}}}}{{{{end}}}}"),
        format!(r#"{wide}{{{{printf "{}" $b}}}}"#, "%[1]s".repeat(10_000)),
        format!(r#"{wide}{{{{printf "%4000v" (split $b "")}}}}"#),
        format!(r#"{wide}{{{{join (split $b "") $b}}}}"#),
        format!(r#"{calls}{{{{define "t60"}}}}{{{{end}}}}{{{{template "t0"}}}}"#),
        format!("{{{{{}$a{}}}}}", "(".repeat(50), ").A 1".repeat(50)).replace("$a", "print 1"),
    ] {
        let template = crate::Template::compile(&source).unwrap();
        let error = template.render_raw(&serde_json::Value::Null).map(drop);
        let error = error.unwrap_err().to_string();
        assert!(error.contains("exceeded maximum template work"), "{error}");
    }
    check("{{range 10000}}{{end}}x", "x");
    check_wrong(&"{{$a := 1}}".repeat(2000), " more than 1000 variables");
}
