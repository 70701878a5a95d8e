use super::*;

fn expand(text: &str) -> String {
    Template::parse(text).unwrap().expand(&TemplateInputs {
        name: "test",
        labels: &Labels::empty(),
        value: &Sample::Float(0.0),
        now_ms: 0,
        external_labels: &Labels::empty(),
        external_url: "",
        query: &|_| Ok(Vec::new()),
    })
}

#[test]
fn printf_supports_integer_precision_and_upper_case_exponents() {
    for (args, expected) in [
        (r#""%.3d %.3d %+.3d %.3d %.3v" 7 -7 7 1234 7"#, "007 -007 +007 1234 007"),
        (r#""|%6.3d|%-6.3d|%06.3d|" 7 7 -7"#, "|   007|007   |  -007|"),
        (r#""|%.0d|%+02.0d|%.0d|" 0 0 5"#, "||  |5|"),
        (r#""%#.4x %#.3o %.4b" 255 8 5"#, "0x00ff 010 0101"),
        (r#""%E %010.1E" 1234.5678 -0.5"#, "1.234568E+03 -005.0E-01"),
        (r#""%G %G %.2G %#G" 1.5 0.00001 1234.0 1e7"#, "1.5 1E-05 1.2E+03 1.00000E+07"),
    ] {
        assert_eq!(expand(&format!("{{{{ printf {args} }}}}")), expected);
    }
}

#[test]
fn printf_supports_the_alternate_format_flag() {
    for (args, expected) in [
        (r#""%#x %#X %#o %#o %#b" 255 -255 8 0 5"#, "0xff -0XFF 010 0 0b101"),
        (r#""%#6x|%#-6x|%#06x|%+#06x|%#04o" 1 1 1 1 8"#, "   0x1|0x1   |0x000001|+0x00001|0010"),
        (r#""%#.0f %#.0e %#v" 1.0 1.0 1.0"#, "1. 1.e+00 1"),
        (r#""%#g %#g %#.4g %#g" 1.5 0.0 0.012 1e7"#, "1.50000 0.00000 0.01200 1.00000e+07"),
        (r#""%#q %#q %#v %#x%#x" "a" "`" "a" "ab" """#, r#"`a` "`" "a" 0x6162"#),
    ] {
        assert_eq!(expand(&format!("{{{{ printf {args} }}}}")), expected);
    }
}

#[test]
fn calls_without_an_argument_count_towards_the_step_limit() {
    // Each of 20 templates calls the previous one twice, which makes two million calls.
    let mut text = r#"{{template "20"}}{{define "0"}}{{end}}"#.to_owned();
    for level in 1..=20 {
        let call = format!(r#"{{{{template "{}"}}}}"#, level - 1);
        text += &format!(r#"{{{{define "{level}"}}}}{call}{call}{{{{end}}}}"#);
    }
    assert!(expand(&text).contains("the template takes more than 100000 steps"));
}

#[test]
fn a_replacement_stops_before_it_outgrows_the_output() {
    // `$x` has 128 KiB of `$0`. Each replacement would produce gigabytes.
    let text = r#"{{ $x := "$0" }}{{ range 16 }}{{ $x = print $x $x }}{{ end }}"#;
    for args in [r#""" (urlquery $x) $x"#, r#"".+" $x $x"#] {
        let expanded = expand(&format!("{text}{{{{ reReplaceAll {args} }}}}"));
        assert!(expanded.contains("the output is longer than 65536 bytes"), "{expanded}");
    }
}
