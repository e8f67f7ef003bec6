//! A headless Chromium, driven over two pipes by the DevTools protocol: NUL-terminated JSON.

use std::collections::VecDeque;
use std::fs::File;
use std::io::{BufRead as _, BufReader, Write as _};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::{self, Receiver};
use std::time::{Duration, Instant};

use base64::prelude::{BASE64_STANDARD, Engine as _};
use serde_json::{Value as Json, json};

/// Response timeout, allowing for a busy machine.
const DEADLINE: Duration = Duration::from_secs(120);

/// A working browser executable: `$CHROMIUM` if set, else one in PATH. Some distributions install a stub
/// that only prints installation instructions.
fn program() -> Option<PathBuf> {
    let works = |program: &PathBuf| {
        let mut command = Command::new(program);
        command.arg("--version").stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
        command.status().is_ok_and(|status| status.success())
    };
    if let Some(program) = std::env::var_os("CHROMIUM") {
        return Some(PathBuf::from(program)).filter(works);
    }
    let names = ["chromium", "chromium-browser", "google-chrome", "google-chrome-stable"];
    let path = std::env::var_os("PATH")?;
    let found = |name: &str| std::env::split_paths(&path).map(|folder| folder.join(name)).find(works);
    names.into_iter().find_map(found)
}

pub struct Browser {
    process: Child,
    to: File,
    from: Receiver<Json>,
    events: VecDeque<Json>,
    session: Option<String>,
    last_id: u64,
    /// Whether the mouse button is down.
    is_pressed: bool,
    /// Profile and pipes; removed with the browser.
    _folder: tempfile::TempDir,
}

impl Browser {
    /// Starts a browser with an empty page.
    pub fn start() -> Browser {
        let program = program().expect("Chromium or Chrome is needed, on the PATH or named by CHROMIUM");
        // Chromium refuses to start its sandbox as root.
        let no_sandbox = nix::unistd::geteuid().is_root().then_some("--no-sandbox");
        let folder = tempfile::tempdir().unwrap();
        let pipe = |name: &str| {
            let path = folder.path().join(name);
            nix::unistd::mkfifo(&path, nix::sys::stat::Mode::S_IRWXU).unwrap();
            path
        };
        let (to, from) = (pipe("to"), pipe("from"));
        // Opened read-write, so that opening does not block.
        let open = |path: &Path| File::options().read(true).write(true).open(path).unwrap();
        let (to_file, from_file) = (open(&to), open(&from));
        let process = Command::new("sh")
            .args(["-c", "to=$1 from=$2; shift 2; exec \"$@\" 3<\"$to\" 4>\"$from\"", "sh"])
            .args([&to, &from, &program])
            .args(no_sandbox)
            .args(["--headless", "--disable-gpu", "--disable-quic", "--no-first-run", "--no-pings"])
            .args(["--disable-default-apps", "--disable-domain-reliability", "--disable-breakpad"])
            .args(["--disable-background-networking", "--disable-component-update", "--disable-sync"])
            .args(["--disable-dev-shm-usage", "--hide-scrollbars", "--remote-debugging-pipe"])
            .arg(format!("--user-data-dir={}", folder.path().join("profile").display()))
            .arg("about:blank")
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn()
            .unwrap();
        let (sender, receiver) = mpsc::channel();
        std::thread::spawn(move || {
            let mut reader = BufReader::new(from_file);
            let mut text = Vec::new();
            while reader.read_until(0, &mut text).is_ok_and(|length| length > 0) {
                let message = serde_json::from_slice(text.strip_suffix(&[0]).unwrap_or(&text)).unwrap();
                if sender.send(message).is_err() {
                    break;
                }
                text.clear();
            }
        });
        let mut browser = Browser {
            process,
            to: to_file,
            from: receiver,
            events: VecDeque::new(),
            session: None,
            last_id: 0,
            is_pressed: false,
            _folder: folder,
        };
        browser.open_window();
        browser
    }

    /// Switches to a new window with separate cookies and storage.
    pub fn open_window(&mut self) {
        self.session = None;
        let context = self.call("Target.createBrowserContext", json!({}));
        let asked = json!({"url": "about:blank", "browserContextId": context["browserContextId"]});
        let target = self.call("Target.createTarget", asked);
        let attached =
            self.call("Target.attachToTarget", json!({"targetId": target["targetId"], "flatten": true}));
        self.session = attached["sessionId"].as_str().map(str::to_owned);
        for domain in ["Page", "Runtime", "Log"] {
            self.call(&format!("{domain}.enable"), json!({}));
        }
    }

    /// The current window.
    pub fn window(&self) -> Option<String> {
        self.session.clone()
    }

    pub fn turn_to(&mut self, window: &Option<String>) {
        self.session.clone_from(window);
    }

    /// Sends a request and waits for the response; earlier events are kept.
    #[track_caller]
    pub fn call(&mut self, method: &str, params: Json) -> Json {
        self.last_id += 1;
        let mut message = json!({"id": self.last_id, "method": method, "params": params});
        if let Some(session) = &self.session {
            message["sessionId"] = json!(session);
        }
        let mut text = message.to_string().into_bytes();
        text.push(0);
        self.to.write_all(&text).unwrap();
        let until = Instant::now() + DEADLINE;
        loop {
            let message = self.next(until, method);
            if message["id"] == json!(self.last_id) {
                assert!(message["error"].is_null(), "{method}: {}", message["error"]);
                return message["result"].clone();
            }
            self.events.push_back(message);
        }
    }

    #[track_caller]
    fn next(&mut self, until: Instant, what: &str) -> Json {
        let left = until.saturating_duration_since(Instant::now());
        self.from.recv_timeout(left).unwrap_or_else(|_| panic!("the browser does not answer: {what}"))
    }

    /// Opens a file in a window of that size.
    #[track_caller]
    pub fn open(&mut self, file: &Path, width: u32, height: u32, dark: bool) {
        self.open_url(&format!("file://{}", file.display()), width, height, dark);
    }

    /// Opens a URL in a window of that size; below 600 px it emulates a phone.
    #[track_caller]
    pub fn open_url(&mut self, url: &str, width: u32, height: u32, dark: bool) {
        let phone = width < 600;
        self.call(
            "Emulation.setDeviceMetricsOverride",
            json!({"width": width, "height": height, "deviceScaleFactor": if phone { 2 } else { 1 }, "mobile": phone}),
        );
        let scheme = if dark { "dark" } else { "light" };
        let features = json!([{"name": "prefers-color-scheme", "value": scheme}]);
        self.call("Emulation.setEmulatedMedia", json!({"features": features}));
        self.events.retain(|event| event["method"] != "Page.loadEventFired");
        self.call("Page.navigate", json!({"url": url}));
        let until = Instant::now() + DEADLINE;
        let loaded = |event: &Json| event["method"] == "Page.loadEventFired";
        while !self.events.iter().any(loaded) {
            let message = self.next(until, "to load the page");
            self.events.push_back(message);
        }
    }

    /// Evaluates an expression, awaiting a promise.
    #[track_caller]
    pub fn eval(&mut self, expression: &str) -> Json {
        let asked = json!({"expression": expression, "awaitPromise": true, "returnByValue": true});
        let answer = self.call("Runtime.evaluate", asked);
        assert!(answer["exceptionDetails"].is_null(), "{expression}: {}", answer["exceptionDetails"]);
        answer["result"]["value"].clone()
    }

    /// Runs a statement, and waits until the page has drawn its effect.
    #[track_caller]
    pub fn draw_after(&mut self, statement: &str) {
        let drawn = "await new Promise((done) => requestAnimationFrame(() => requestAnimationFrame(done)))";
        self.eval(&format!("(async () => {{ {drawn}; {statement}; {drawn} }})()"));
    }

    /// A performance metric. Its domain must be enabled.
    #[track_caller]
    pub fn metric(&mut self, name: &str) -> f64 {
        let metrics = self.call("Performance.getMetrics", json!({}));
        let metric = metrics["metrics"].as_array().unwrap().iter().find(|metric| metric["name"] == name);
        metric.unwrap()["value"].as_f64().unwrap()
    }

    #[track_caller]
    pub fn press(&mut self, key: &str) {
        let letter = key.chars().count() == 1;
        let mut down = json!({"type": "keyDown", "key": key, "code": key});
        if letter {
            down["text"] = json!(key);
        }
        self.call("Input.dispatchKeyEvent", down);
        self.call("Input.dispatchKeyEvent", json!({"type": "keyUp", "key": key, "code": key}));
        self.draw_after("0");
    }

    /// Sends a mouse event at window coordinates; `wheel` is the scroll delta.
    #[track_caller]
    pub fn mouse(&mut self, what: &str, (x, y): (f64, f64), wheel: i32) {
        let mut event = json!({"type": what, "x": x, "y": y, "deltaX": 0, "deltaY": wheel});
        if what != "mouseWheel" {
            event["button"] = json!("left");
            event["clickCount"] = json!(1);
        }
        if what == "mouseMoved" {
            // Otherwise the page loses pointer capture.
            event["button"] = json!(if self.is_pressed { "left" } else { "none" });
            event["buttons"] = json!(u8::from(self.is_pressed));
        }
        self.is_pressed = what == "mousePressed" || self.is_pressed && what != "mouseReleased";
        self.call("Input.dispatchMouseEvent", event);
    }

    /// A touch gesture through `places`. A single place is a tap.
    #[track_caller]
    pub fn touch(&mut self, places: &[(f64, f64)]) {
        for (at, (x, y)) in places.iter().enumerate() {
            let what = if at == 0 { "touchStart" } else { "touchMove" };
            self.call("Input.dispatchTouchEvent", json!({"type": what, "touchPoints": [{"x": x, "y": y}]}));
        }
        self.call("Input.dispatchTouchEvent", json!({"type": "touchEnd", "touchPoints": []}));
    }

    /// Exceptions, console errors and warnings, and policy violations since the page was opened.
    pub fn complaints(&mut self) -> Vec<String> {
        // A round trip flushes earlier events.
        self.eval("0");
        let bad = |event: &Json| match event["method"].as_str() {
            Some("Runtime.exceptionThrown") => true,
            Some("Runtime.consoleAPICalled") => event["params"]["type"] != "log",
            Some("Log.entryAdded") => event["params"]["entry"]["level"] != "verbose",
            _ => false,
        };
        let found = self.events.iter().filter(|event| bad(event)).map(Json::to_string).collect();
        self.events.clear();
        found
    }

    /// Saves the whole page as a PNG file.
    pub fn screenshot(&mut self, file: &Path) {
        self.screenshot_to(file, "document.documentElement.scrollHeight");
    }

    /// The page down to `bottom` (an expression, px) as a PNG file.
    pub fn screenshot_to(&mut self, file: &Path, bottom: &str) {
        let size = self.eval(&format!("[document.documentElement.clientWidth, {bottom}]"));
        let clip = json!({"x": 0, "y": 0, "width": size[0], "height": size[1], "scale": 1});
        let asked = json!({"format": "png", "captureBeyondViewport": true, "clip": clip});
        let shot = self.call("Page.captureScreenshot", asked);
        std::fs::write(file, BASE64_STANDARD.decode(shot["data"].as_str().unwrap()).unwrap()).unwrap();
    }
}

impl Drop for Browser {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}
