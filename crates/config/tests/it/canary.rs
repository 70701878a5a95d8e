//! The errors in a `[canary.NAME]` section.

use tachometer::config::Config;

#[test]
fn a_bad_setting_is_refused_with_its_key_and_a_remedy() {
    let with_url = |line: &str| format!("urls = ['http://n1.invalid/']\n{line}");
    for (keys, key, remedy) in [
        ("urls = []".to_owned(), "", "set `urls` or `command`"),
        ("urls = ['http://n1.invalid', 'n2:80']".to_owned(), ".urls[1]", "write it as http://"),
        ("command = ['/bin/true']\nbody = 'x'".to_owned(), ".body", "remove one of them"),
        #[cfg(unix)]
        ("command = ['etcdctl']".to_owned(), ".command", "full path"),
        (with_url("command = ['/bin/true']"), ".urls", "remove one of them"),
        (with_url("method = 'put'"), ".method", "GET, POST, PUT"),
        (with_url("method = 'GET'\nbody = 'x'"), ".body", "change `method`"),
        (with_url("expected_text = ''"), ".expected_text", "give some text"),
        (with_url("interval = '0s'"), ".interval", "1ms to 5s"),
        (with_url("interval = '1m'"), ".interval", "1ms to 5s"),
        (with_url("latency = '0s'"), ".latency", "to 60s"),
        (with_url("timeout = '0s'"), ".timeout", "1ms to 1h"),
        (with_url("labels = { result = 'x' }"), ".labels.result", "another name"),
        (with_url("labels = { le = 'x' }"), ".labels", "\"le\""),
        (with_url("user = 'me'"), ".user", "`password`"),
    ] {
        let error = Config::parse(&format!("[canary.write]\n{keys}")).unwrap_err();
        assert!(error.reason.starts_with(&format!("`canary.write{key}`: ")), "{keys}: {error}");
        assert!(error.reason.contains(remedy) && error.place.is_some(), "{keys}: {error}");
    }

    let error = Config::parse(&format!("[canary.'']\n{}", with_url(""))).unwrap_err();
    assert!(error.reason.contains("name the canary"), "{error}");
    let many =
        Vec::from_iter((0..101).map(|number| format!("[canary.c{number}]\n{}", with_url(""))));
    let error = Config::parse(&many.concat()).unwrap_err();
    assert!(error.reason.contains("the limit is 100"), "{error}");
}

#[test]
fn secrets_are_read_only_for_startup_and_are_never_shown() {
    let text = "[canary.write]\nurls = ['http://n1.invalid/?key=hunter2']\n\
                headers = { X-Key = 'hunter2' }\nbearer_token = { file = '/missing/token' }";
    let config = Config::parse(text).unwrap();
    assert!(!format!("{config:?}").contains("hunter2"));
    let error = config.check_for_startup().unwrap_err();
    assert!(error.reason.starts_with("`canary.write.bearer_token`"), "{error}");
}
