//! A WebDriver client for Debian's `chromium` and `chromium-driver`.

use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use serde_json::{Value, json};
use tempfile::TempDir;
use test_support::loopback::free_address;

/// The default timeout for waiting on a condition.
pub const TIMEOUT: Duration = Duration::from_secs(60);

/// WebDriver's codes for special keys.
pub const BACKSPACE: &str = "\u{e003}";
pub const TAB: &str = "\u{e004}";
pub const LEFT: &str = "\u{e012}";
pub const ENTER: &str = "\u{e007}";
pub const ESCAPE: &str = "\u{e00c}";
pub const DOWN: &str = "\u{e015}";

/// A browser with one tab. The browser is closed on drop.
pub struct Browser {
    driver: Child,
    agent: ureq::Agent,
    /// The session's URL.
    session: String,
    timeout: Duration,
    /// A private profile directory, so that browsers share no state.
    _profile: TempDir,
}

impl Browser {
    /// Starts a headless browser whose window has the given size, in pixels.
    pub fn start(width: u32, height: u32) -> Self {
        let profile = tempfile::tempdir().expect("a folder");
        let port = free_address().port();
        let driver = Command::new("chromedriver")
            .arg(format!("--port={port}"))
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn()
            .expect("chromedriver runs");
        let config = ureq::Agent::config_builder().http_status_as_error(false);
        let agent = config.timeout_global(Some(TIMEOUT)).build().new_agent();
        let address = format!("http://127.0.0.1:{port}");
        // Construct the `Browser` now, so that a panic below still kills the driver.
        let mut browser =
            Self { driver, agent, session: String::new(), timeout: TIMEOUT, _profile: profile };
        browser.wait("chromedriver", |browser| {
            browser.agent.get(format!("{address}/status")).call().is_ok().then_some(())
        });
        let folder = browser._profile.path().display().to_string();
        let mut arguments =
            vec![format!("--user-data-dir={folder}"), format!("--window-size={width},{height}")];
        let flags = "--headless=new --no-sandbox --disable-gpu --disable-quic --no-first-run --disable-background-networking \
                     --disable-component-update --disable-sync --disable-dev-shm-usage --hide-scrollbars --lang=en";
        arguments.extend(flags.split_whitespace().map(str::to_owned));
        let options = json!({ "args": arguments, "excludeSwitches": ["enable-automation"] });
        let request = json!({ "capabilities": { "alwaysMatch": {
            "browserName": "chrome",
            "goog:chromeOptions": options,
            "goog:loggingPrefs": { "browser": "ALL", "performance": "ALL" },
        } } });
        let response = browser.send(&format!("{address}/session"), &request);
        let id = response["sessionId"].as_str().unwrap_or_else(|| panic!("no session: {response}"));
        browser.session = format!("{address}/session/{id}");
        browser
    }

    /// Sets how long [`wait`](Self::wait) waits.
    pub fn with_timeout(mut self, timeout: Duration) -> Self {
        self.timeout = timeout;
        self
    }

    /// Sends a command and returns the `value` field of the response.
    fn send(&self, address: &str, body: &Value) -> Value {
        let request = self.agent.post(address).content_type("application/json");
        let mut reply = request.send(body.to_string()).expect("chromedriver answers");
        let text = reply.body_mut().read_to_string().expect("a text");
        let mut json: Value = serde_json::from_str(&text).expect("JSON");
        json["value"].take()
    }

    fn command(&self, name: &str, body: &Value) -> Value {
        let value = self.send(&format!("{}/{name}", self.session), body);
        assert!(value["error"].is_null(), "{name}: {value}");
        value
    }

    /// Navigates to `address`.
    pub fn go(&self, address: &str) {
        self.command("url", &json!({ "url": address }));
    }

    /// Runs a script and returns its result.
    pub fn run(&self, script: &str) -> Value {
        self.command("execute/sync", &json!({ "script": script, "args": [] }))
    }

    /// Returns the text of the first element that matches `selector`.
    pub fn text(&self, selector: &str) -> Option<String> {
        let script = format!("return document.querySelector({selector:?})?.textContent ?? null");
        self.run(&script).as_str().map(str::to_owned)
    }

    /// Counts the elements that match `selector`.
    pub fn count(&self, selector: &str) -> u64 {
        let script = format!("return document.querySelectorAll({selector:?}).length");
        self.run(&script).as_u64().expect("a number")
    }

    /// Waits for an element that matches `selector`, and clicks it.
    pub fn click(&self, selector: &str) {
        let script =
            format!("const one = document.querySelector({selector:?}); one?.click(); return !!one");
        self.wait(selector, |browser| (browser.run(&script) == true).then_some(()));
    }

    /// Clicks with the mouse at a `fraction` of an element's width, without scrolling. Returns
    /// `None` if there is no such element, or if that point is outside the window.
    pub fn click_at(&self, selector: &str, fraction: f64) -> Option<()> {
        let point = self.run(&format!(
            "const box = document.querySelector({selector:?})?.getBoundingClientRect();
             const y = box?.top + box?.height / 2;
             return y > 0 && y < innerHeight - 1 ? [box.left + box.width * {fraction}, y].map(Math.round) : null"
        ));
        let steps = json!([
            { "type": "pointerMove", "x": point[0].as_u64()?, "y": point[1] },
            { "type": "pointerDown", "button": 0 },
            { "type": "pointerUp", "button": 0 },
        ]);
        let actions = json!([{ "type": "pointer", "id": "mouse", "actions": steps }]);
        self.command("actions", &json!({ "actions": actions }));
        // Yield to the page's event loop, so that any immediate timers set by the click can run.
        self.run("return new Promise((done) => setTimeout(done))");
        Some(())
    }

    /// Presses each key in turn on the focused element.
    pub fn press(&self, keys: &str) {
        let press = |key: char| {
            let key = key.to_string();
            [json!({ "type": "keyDown", "value": key }), json!({ "type": "keyUp", "value": key })]
        };
        let actions: Vec<Value> = keys.chars().flat_map(press).collect();
        let actions = json!([{ "type": "key", "id": "keyboard", "actions": actions }]);
        self.command("actions", &json!({ "actions": actions }));
    }

    /// Sends a Chrome DevTools Protocol command.
    pub fn cdp(&self, command: &str, parameters: &Value) -> Value {
        self.command("goog/cdp/execute", &json!({ "cmd": command, "params": parameters }))
    }

    /// Returns the log entries since the last call. `kind` is `browser` for the console, or
    /// `performance` for the network.
    pub fn log(&self, kind: &str) -> Vec<Value> {
        let log = self.command("se/log", &json!({ "type": kind }));
        log.as_array().cloned().unwrap_or_default()
    }

    /// Returns the URLs requested since the last call.
    pub fn requested_urls(&self) -> Vec<String> {
        let messages = self.log("performance").into_iter().filter_map(|entry| {
            let message: Value = serde_json::from_str(entry["message"].as_str()?).ok()?;
            let message = &message["message"];
            let is_request = message["method"] == "Network.requestWillBeSent";
            is_request.then(|| message["params"]["request"]["url"].as_str().map(str::to_owned))?
        });
        messages.collect()
    }

    /// Returns the console's errors and warnings since the last call.
    pub fn console_errors(&self) -> Vec<String> {
        let is_problem = |entry: &Value| entry["level"] == "SEVERE" || entry["level"] == "WARNING";
        let log = self.log("browser").into_iter().filter(is_problem);
        log.map(|entry| entry["message"].to_string()).collect()
    }

    /// Returns a screenshot of the window, as a base64-encoded PNG.
    pub fn screenshot(&self) -> String {
        let address = format!("{}/screenshot", self.session);
        let mut reply = self.agent.get(address).call().expect("chromedriver answers");
        let text = reply.body_mut().with_config().limit(64 << 20).read_to_string().expect("a text");
        let json: Value = serde_json::from_str(&text).expect("JSON");
        json["value"].as_str().expect("a picture").to_owned()
    }

    /// Polls `probe` until it returns a value.
    pub fn wait<T>(&self, what: &str, mut probe: impl FnMut(&Self) -> Option<T>) -> T {
        let deadline = Instant::now() + self.timeout;
        loop {
            if let Some(found) = probe(self) {
                return found;
            }
            if Instant::now() > deadline {
                panic!("timed out waiting for {what}: {}", self.diagnostics());
            }
            std::thread::sleep(Duration::from_millis(50));
        }
    }

    /// Waits until the health card shows `status`.
    pub fn wait_for_health(&self, status: &str) {
        self.wait(status, |browser| browser.text("#health h2").filter(|text| text == status));
    }

    /// Returns the page's text and console errors, for a failure message.
    fn diagnostics(&self) -> String {
        if self.session.is_empty() {
            return String::new();
        }
        let text = self.text("body").unwrap_or_default();
        format!("{:?}\n{:?}", text.chars().take(4_000).collect::<String>(), self.console_errors())
    }
}

impl Drop for Browser {
    fn drop(&mut self) {
        // Deleting the session closes the browser.
        if !self.session.is_empty() {
            let _ = self.agent.delete(&self.session).call();
        }
        let _ = self.driver.kill();
        let _ = self.driver.wait();
    }
}
