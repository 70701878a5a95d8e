//! The checks of the `command` of a source or a canary.

use std::os::unix::fs::symlink;
use tachometer::config::Config;
use test_support::http::tools::folder;

const SECTIONS: [(&str, &str); 2] =
    [("canary.a", "[canary.a]\n"), ("sources.a", "[sources.a]\ntype = 'command'")];

#[test]
fn a_program_that_cannot_be_run_fails_the_check_but_not_startup() {
    let folder = folder("programs");
    let file = folder.join("tachometer.toml");
    symlink("/bin/sh", folder.join("my shell")).unwrap();
    for (key, section) in SECTIONS {
        let write = |name: &str| {
            let text = format!("{section}\ncommand = [{:?}]", folder.join(name));
            std::fs::write(&file, text).unwrap();
        };
        write("my shell");
        let description = Config::check_file_and_programs(&file).unwrap();
        assert!(
            description.contains("/my shell") && !description.contains("warning"),
            "{description}"
        );

        for (name, problem) in [
            ("missing", "No such file"),
            (".", "not a file"),
            ("tachometer.toml", "no execute permission"),
        ] {
            write(name);
            let error = Config::check_file_and_programs(&file).unwrap_err();
            assert!(error.reason.starts_with(&format!("`{key}.command`: ")), "{error}");
            assert!(error.reason.contains(problem) && error.place == Some((3, 1)), "{error}");
            let (_, description) = Config::check_file(&file).unwrap();
            assert!(
                description.ends_with(&format!("warning: {}\n", error.reason)),
                "{description}"
            );
            Config::load_checked(Some(&file), None).unwrap();
        }
    }
}

#[test]
fn a_command_line_in_one_item_is_not_shown() {
    let file = folder("command-line").join("tachometer.toml");
    for (_, section) in SECTIONS {
        for command in [
            "['/bin/echo --password hunter2']",
            "['/bin/echo,--password=hunter2']",
            "['echo -phunter2']",
            "['PASSWORD=hunter2 /bin/echo']",
            "['PASSWORD=hunter2', '/bin/echo']",
            "'/bin/echo --password hunter2'",
        ] {
            std::fs::write(&file, format!("{section}\ncommand = {command}")).unwrap();
            let error = Config::check_file_and_programs(&file).unwrap_err();
            let output =
                format!("{error} {:?}", Config::check_file(&file).map(|checked| checked.1));
            assert!(!output.contains("hunter2"), "{output}");
        }
    }
}
