//! Secrets are read from their sources and never printed.

use crate::keys::error_of;
use serde::{Deserialize, Serialize};
use tachometer::config::{Config, Secret};

/// Covers secrets in every position, including in text that is not valid TOML.
#[test]
fn no_error_shows_a_secret() {
    let secret = "hunter2";
    let texts = [
        "[listener.users]\nann = hunter2",
        "[listener.users]\nann = \"hunter2",
        "[listener.users]\nann = [\"hunter2\"]",
        "[listener.users]\nann = { text = \"hunter2\" }",
        "[listener]\nusers = \"ann:hunter2\"",
        "[listener]\nusers = [\"ann:hunter2\"]",
        "[listener]\nbearer_tokens = \"hunter2\"",
        "[listener]\nbearer_tokens = [\"hunter2\", 7]",
        "[listener]\nbearer_tokens = [\"hunter2\"\n",
        "listener = \"hunter2\"",
        "[listener.users]\nann = \"\"\"\nx=hunter2=y\n",
        "[listener.users]\nann = \"\"\"\nx=1\nhunter2=\\q\n\"\"\"",
        "[listener.users]\n\"ann:x\" = \"hunter2\"",
        "[targets.t]\npassword = \"hunter2\"",
        "[targets.t]\ntype = \"graphite\"\naddress = \"a:1\"\nbearer_token = \"hunter2\"",
        "[targets.t]\nheaders = \"Authorization: hunter2\"",
        "[targets.t.headers]\nAuthorization = 7\nCookie = \"hunter2\"",
        "[targets.t]\ntype = \"http\"\nurl = \"http://me:hunter2@host/\"\nformat = \"text\"",
        "[targets.t]\ntype = \"http\"\nurl = \"http://h/?token=hunter2 x\"\nformat = \"text\"",
        "[targets.t]\ntype = \"http\"\nurl = \"hunter2\"\nformat = \"text\"",
        "[targets.t]\ntype = \"http\"\nurl = \"http://h\"\nformat = \"text\"\nuser = \"a\"\npassword = \"hunter2\"\n\
         bearer_token = \"hunter2\"",
        "targets = \"hunter2\"",
    ];
    for text in texts {
        let error = error_of(text);
        for output in [error.to_string(), format!("{error:?}")] {
            assert!(!output.contains(secret), "{text}: {output}");
        }
        assert!(error.place.is_some(), "{text}: {error}");
    }
    let variables = [
        ("TACHOMETER_LISTENER_USERS", "hunter2"),
        ("TACHOMETER_LISTENER_BEARER_TOKENS", "[hunter2]"),
        ("TACHOMETER_LISTENER_BEARER_TOKENS", "{ env = \"hunter2\" }"),
        ("TACHOMETER_LISTENER_USER_ANN", "hunter2"),
        ("TACHOMETER_TARGETS_T_HEADERS", "Bearer hunter2"),
        ("TACHOMETER_TARGETS_T_PASSWORD", "hunter2"),
        ("TACHOMETER_TARGETS_T", "hunter2"),
        ("TACHOMETER_TARGETS", "hunter2"),
        ("TACHOMETER_TARGETS_T_URL", "http://me:hunter2@h"),
    ];
    for (name, value) in variables {
        let error = Config::parse_with("", [(name, value)]).unwrap_err().to_string();
        assert!(error.contains(name) && !error.contains(secret), "{error}");
    }
}

#[test]
fn no_representation_of_a_configuration_contains_a_secret() {
    let text = r#"
        [listener]
        bearer_tokens = ["hunter2", { env = "TOKEN" }]
        users = { ann = "hunter2" }
        [targets.t]
        type = "http"
        url = "http://h/p?token=hunter2"
        format = "text"
        user = "me"
        password = "hunter2"
        headers = { Cookie = "hunter2" }
    "#;
    let config = Config::parse(text).unwrap();
    let serialized = toml::to_string(&config).unwrap();
    for output in
        [format!("{config:?}"), format!("{config:#?}"), config.description(), serialized.clone()]
    {
        assert!(!output.contains("hunter2"), "{output}");
        assert!(
            output.contains("TOKEN") && output.contains("http://h/p"),
            "locations are not secret: {output}"
        );
    }
    // The serialized form is a valid configuration with placeholders for its secrets.
    let reparsed = Config::parse(&serialized).unwrap();
    assert_eq!(toml::to_string(&reparsed).unwrap(), serialized);
}

#[test]
fn a_secret_under_the_wrong_table_is_not_shown() {
    for (text, key) in [
        ("[recording.precision]\npassword = \"hunter2\"", "`password`"),
        ("[recording.precision]\ntoken = [\"hunter2\"]", "`token`"),
        ("[recording]\nprecision = { headers = { x = \"hunter2\" } }", "`headers`"),
        ("[recording.precision]\nurl = \"http://me:hunter2@h\"", "`url`"),
        ("[engine]\nlabels = { password = 1234567 }", "`password`"),
        ("[engine]\npassword = \"hunter2\"", "`password`"),
        ("password = \"hunter2\"", "`password`"),
    ] {
        let error = Config::parse(text).unwrap_err();
        assert!(error.to_string().contains(key), "{error}");
        assert!(!format!("{error} {error:?}").contains("hunter2"), "{error}");
        assert!(!error.reason.contains("1234567"), "{error}");
    }
}

/// A minimal configuration with one secret.
#[derive(Debug, Serialize, Deserialize)]
struct SecretConfig {
    password: Secret,
}

#[test]
fn secrets_are_resolved_but_never_displayed() {
    let path = std::env::temp_dir().join(format!("tachometer-secret-{}", std::process::id()));
    std::fs::write(&path, "hunter2\n").unwrap();
    let texts = ["password = \"hunter2\"".to_owned(), format!("password = {{ file = {path:?} }}")];
    for text in texts {
        let holder: SecretConfig = toml::from_str(&text).unwrap();
        assert_eq!(holder.password.reveal().unwrap(), "hunter2");
        assert!(!format!("{holder:?}").contains("hunter2"));
        assert!(!toml::to_string(&holder).unwrap().contains("hunter2"));
    }
    std::fs::write(&path, "\n").unwrap();
    let error = Secret::file(&path).reveal().unwrap_err();
    assert!(error.contains("is empty"), "{error}");
    std::fs::remove_file(&path).unwrap();
    let error = Secret::file(&path).reveal().unwrap_err();
    assert!(error.contains(path.to_str().unwrap()), "{error}");
    let error = Secret::env("TACHOMETER_NO_SUCH_VARIABLE").reveal().unwrap_err();
    assert!(error.contains("TACHOMETER_NO_SUCH_VARIABLE"), "{error}");
    for value in ["12345678", "1.25", "true", "-7", "[7]", "1979-05-27"] {
        let error = toml::from_str::<SecretConfig>(&format!("password = {value}")).unwrap_err();
        let message = error.message();
        assert!(message.contains("expected") && !message.contains(value), "{message}");
    }
    let error = toml::from_str::<SecretConfig>("password = { fil = \"x\" }").unwrap_err();
    assert!(error.to_string().contains("expected `file` or `env`"), "{error}");
}
