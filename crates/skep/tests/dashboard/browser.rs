//! A real Chromium in a network namespace, driven like a user would: it clicks and types into what is visible. Speaks
//! WebDriver with Debian's `chromedriver`.
//!
//! `SKEP_LATENCY_MS=500` delays each answer and each frame: try a new test with it, and it shows what it should have
//! waited for.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::process::{Child, Stdio};
use std::time::Duration;

use base64::Engine as _;
use serde_json::{Value, json};
use skep_testkit::{ask_in, eventually, eventually_within, inside, within};

const PORT: u16 = 9515;
/// The room of a page on a laptop.
pub const WINDOW: (u32, u32) = (1400, 900);
const ELEMENT: &str = "element-6066-11e4-a52e-4f735466cecf";

/// Finds what a user would: a control by its text, the innermost first.
const FIND: &str = "
    const [wanted] = arguments;
    const root = document.querySelector('dialog[open]') ?? document;
    const all = [...root.querySelectorAll('button, a, summary, label, [role=option]')];
    const seen = all.filter((one) => one.getClientRects().length && !one.disabled);
    const text = (one) => one.textContent.trim();
    const found = seen.find((one) => text(one) === wanted) ?? seen.find((one) => text(one).startsWith(wanted));
    // The driver does not scroll to what is behind the sticky header.
    if (found?.getBoundingClientRect().top < 60) found.scrollIntoView({ block: 'nearest' });
    return found ?? null;";

pub struct Browser {
    pub namespace: PathBuf,
    session: String,
    driver: Child,
}

impl Browser {
    /// Best not where containers start and stop: Chromium gives up its requests whenever a network interface comes or
    /// goes.
    pub fn start(namespace: &Path) -> Self {
        Self::start_with(namespace, &[])
    }

    /// The same, with more switches of Chromium.
    pub fn start_with(namespace: &Path, more: &[&str]) -> Self {
        let driver = inside(namespace, "chromedriver")
            .arg(format!("--port={PORT}"))
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn()
            .unwrap();
        let mut browser = Self {
            namespace: namespace.to_owned(),
            session: String::new(),
            driver,
        };
        let switches = [
            "--headless=new",
            "--no-sandbox",
            "--disable-gpu",
            "--disable-dev-shm-usage",
            "--hide-scrollbars",
            "--window-size=1400,900",
        ];
        let wanted = json!({"capabilities": {"alwaysMatch": {
            "acceptInsecureCerts": true,
            "goog:chromeOptions": {"args": ([&switches, more].concat())},
        }}});
        let begun = eventually("a browser starts", || {
            browser.try_ask("POST", "/session", Some(&wanted))
        });
        browser.session = begun["sessionId"].as_str().unwrap().to_owned();
        if let Ok(ms) = std::env::var("SKEP_LATENCY_MS") {
            browser.slow_down(ms.parse().unwrap());
        }
        browser
    }

    fn try_ask(&self, method: &str, path: &str, body: Option<&Value>) -> Result<Value, String> {
        let driver = SocketAddr::from((Ipv4Addr::LOCALHOST, PORT));
        let answer = ask_in(&self.namespace, driver, method, path, body);
        let answer = answer.map_err(|error| format!("{error:#}"))?;
        match answer.status {
            200 => Ok(answer.json()["value"].clone()),
            _ => Err(answer.text()),
        }
    }

    #[track_caller]
    fn ask(&self, method: &str, path: &str, body: &Value) -> Value {
        let path = format!("/session/{}{path}", self.session);
        self.try_ask(method, &path, Some(body)).unwrap()
    }

    /// Opens a page and waits until it shows something. Chromium gives up what it is loading when a new
    /// namespace gets its IPv6 address: then it loads it again.
    #[track_caller]
    pub fn open(&self, address: &str) {
        self.ask("POST", "/url", &json!({ "url": address }));
        eventually("the page shows something", || {
            let is_drawn =
                || self.run("return Boolean(document.querySelector('main'))", &[]) == true;
            let drawn = within(Duration::from_secs(5), "the page is drawn", || {
                is_drawn().then_some(()).ok_or_else(|| self.text())
            });
            drawn.map_err(|late| {
                self.ask("POST", "/refresh", &json!({}));
                late.to_string()
            })
        });
    }

    /// What a script returns in the page.
    #[track_caller]
    pub fn run(&self, script: &str, arguments: &[&str]) -> Value {
        let body = json!({"script": script, "args": arguments});
        self.ask("POST", "/execute/sync", &body)
    }

    #[track_caller]
    pub fn text(&self) -> String {
        let text = self.run("return document.body.innerText", &[]);
        text.as_str().unwrap_or_default().to_owned()
    }

    /// Waits until the page says something.
    #[track_caller]
    pub fn see(&self, wanted: &str) {
        eventually_within(
            Duration::from_secs(40),
            &format!("{wanted:?} is seen"),
            || {
                let text = self.text();
                text.contains(wanted).then_some(()).ok_or(text)
            },
        );
    }

    /// Waits until a script returns what is wanted.
    #[track_caller]
    pub fn until(&self, what: &str, script: &str, wanted: &str) {
        eventually(what, || {
            let found = self.run(script, &[]);
            let found = found.as_str().map_or(found.to_string(), str::to_owned);
            (found == wanted).then_some(()).ok_or(found)
        });
    }

    /// Clicks on what has this text, once it is there.
    #[track_caller]
    pub fn click(&self, text: &str) {
        eventually(&format!("{text:?} is clicked on"), || {
            let found = self.run(FIND, &[text]);
            let Some(id) = found[ELEMENT].as_str() else {
                return Err(self.text());
            };
            // It may have been redrawn since.
            let path = format!("/session/{}/element/{id}/click", self.session);
            self.try_ask("POST", &path, Some(&json!({})))
        });
    }

    /// Types into a field in place of what is there.
    #[track_caller]
    pub fn fill(&self, name: &str, text: &str) {
        let find = "const one = document.querySelector(`[name=\"${arguments[0]}\"]`); one?.focus(); one?.select(); return Boolean(one)";
        eventually(&format!("the field {name} is there"), || {
            let is_there = self.run(find, &[name]) == true;
            is_there.then_some(()).ok_or_else(|| self.text())
        });
        if text.is_empty() {
            self.keys("\u{e003}");
        }
        self.keys(text);
    }

    /// Presses keys, wherever they go.
    #[track_caller]
    pub fn keys(&self, text: &str) {
        let press = |key: char| {
            let key = if key == '\n' { '\u{e007}' } else { key };
            [
                json!({"type": "keyDown", "value": key}),
                json!({"type": "keyUp", "value": key}),
            ]
        };
        let presses: Vec<Value> = text.chars().flat_map(press).collect();
        let keyboard = json!({"type": "key", "id": "keyboard", "actions": presses});
        self.ask("POST", "/actions", &json!({ "actions": [keyboard] }));
    }

    /// Saves screenshots if `SKEP_PICTURES` names a folder: wide and narrow, light and dark.
    pub fn screenshot(&self, name: &str) {
        let Some(folder) = std::env::var_os("SKEP_PICTURES").map(PathBuf::from) else {
            return;
        };
        for (width, height) in [WINDOW, (390, 844)] {
            for scheme in ["light", "dark"] {
                self.resize((width, height));
                self.prefer(scheme);
                std::thread::sleep(Duration::from_millis(400));
                let path = format!("/session/{}/screenshot", self.session);
                let screenshot = self.try_ask("GET", &path, None).unwrap();
                let screenshot = base64::engine::general_purpose::STANDARD
                    .decode(screenshot.as_str().unwrap())
                    .unwrap();
                let file = folder.join(format!("{name}-{width}-{scheme}.png"));
                std::fs::write(file, screenshot).unwrap();
            }
        }
        self.resize(WINDOW);
    }

    fn command(&self, name: &str, parameters: &Value) {
        let body = json!({"cmd": name, "params": parameters});
        self.ask("POST", "/goog/cdp/execute", &body);
    }

    /// As over a slow line and on a busy machine: a page shows things before it knows all, and is drawn late.
    fn slow_down(&self, ms: u32) {
        let late = format!("window.requestAnimationFrame = (draw) => setTimeout(draw, {ms})");
        let script = json!({ "source": late });
        self.command("Page.addScriptToEvaluateOnNewDocument", &script);
        let line = json!({"offline": false, "latency": ms, "downloadThroughput": -1, "uploadThroughput": -1});
        self.command("Network.enable", &json!({}));
        self.command("Network.emulateNetworkConditions", &line);
    }

    /// Gives the page so much room; a narrow one is a phone's.
    pub fn resize(&self, (width, height): (u32, u32)) {
        let size = json!({"width": width, "height": height, "deviceScaleFactor": 1, "mobile": width < 600});
        self.command("Emulation.setDeviceMetricsOverride", &size);
    }

    /// Sets the preferred colour scheme: `light` or `dark`.
    pub fn prefer(&self, scheme: &str) {
        let media = json!({"features": [{"name": "prefers-color-scheme", "value": scheme}]});
        self.command("Emulation.setEmulatedMedia", &media);
    }
}

impl Drop for Browser {
    fn drop(&mut self) {
        // Its end takes the browser along.
        let _ = self.try_ask("DELETE", &format!("/session/{}", self.session), None);
        let _ = self.driver.kill();
        let _ = self.driver.wait();
    }
}
