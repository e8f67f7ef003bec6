use super::*;

/// The errors recognised in a text, as `time text (place)`.
fn found(text: &str) -> Vec<String> {
    let mut traces = TraceParser::default();
    let lines = text.trim_start_matches('\n').lines().enumerate();
    lines
        .filter_map(|(at, line)| traces.line(at as f64, line))
        .map(|error| {
            let place = error.place.map(|place| format!(" ({place})")).unwrap_or_default();
            format!("{} {}{place}", error.at_s, error.text)
        })
        .collect()
}

#[test]
fn python_tracebacks() {
    let thread = r#"
serving
Exception in thread Thread-3 (replicate):
Traceback (most recent call last):
  File "/usr/lib/python3.11/threading.py", line 1038, in _bootstrap_inner
    self.run()
  File "/home/ann/node.py", line 17, in replicate
    ts = body["clock"]
         ~~~~^^^^^^^^^
KeyError: 'clock'
127.0.0.1 - - [17/Dec/2026 12:00:00] "GET /status HTTP/1.1" 200 -
"#;
    assert_eq!(found(thread), ["2 Exception in thread Thread-3 (replicate): KeyError: 'clock' (node.py:17)"]);
    // A log line of the request comes in between, and the error was raised in a library.
    let handler = r#"
----------------------------------------
Exception occurred during processing of request from ('127.0.0.1', 51234)
Traceback (most recent call last):
  File "/home/ann/node.py", line 40, in do_POST
    body = json.loads(raw)
127.0.0.1 - - [17/Dec/2026 12:00:00] "POST /put HTTP/1.1" 200 -
  File "/usr/lib/python3.11/json/decoder.py", line 355, in raw_decode
    raise JSONDecodeError("Expecting value", s, err.value) from None
json.decoder.JSONDecodeError: Expecting value: line 1 column 1 (char 0)
----------------------------------------
"#;
    assert_eq!(
        found(handler),
        ["2 json.decoder.JSONDecodeError: Expecting value: line 1 column 1 (char 0) (node.py:40)"]
    );
    // A chained exception is not reported again.
    let chained = r#"
Traceback (most recent call last):
  File "node.py", line 3, in get
    return store[key]
KeyError: 'k1'

During handling of the above exception, another exception occurred:

Traceback (most recent call last):
  File "node.py", line 5, in get
    raise Missing(key)
Missing
"#;
    assert_eq!(found(chained), ["0 KeyError: 'k1' (node.py:3)"]);
}

#[test]
fn node_js_errors() {
    let uncaught = r#"
/app/node.js:17
    const ts = body.clock.value;
                          ^

TypeError: Cannot read properties of undefined (reading 'value')
    at replicate (/app/node.js:17:27)
    at Server.<anonymous> (/app/node.js:40:5)

Node.js v18.19.0
"#;
    assert_eq!(
        found(uncaught),
        ["4 TypeError: Cannot read properties of undefined (reading 'value') (node.js:17)"]
    );
    let logged = r#"
failed: SyntaxError: Unexpected end of JSON input
    at JSON.parse (<anonymous>)
    at Layer.handle [as handle_request] (/app/node_modules/express/lib/router/layer.js:95:5)
    at file:///app/server.mjs:8:20
"#;
    assert_eq!(found(logged), ["0 failed: SyntaxError: Unexpected end of JSON input (server.mjs:8)"]);
    let rejected = r#"
(node:4711) UnhandledPromiseRejectionWarning: Error: no quorum
    at send (/app/node.ts:9:11)
node:internal/process/promises:288
            triggerUncaughtException(err, true /* fromPromise */);
            ^

[UnhandledPromiseRejection: This error originated either by throwing inside of an async function without a catch block] {
  code: 'ERR_UNHANDLED_REJECTION'
}
UnhandledPromiseRejection: The promise rejected with the reason "5".
    at throwUnhandledRejectionsMode (node:internal/process/promises:389:7)
    at processPromiseRejections (node:internal/process/promises:470:17) {
  code: 'ERR_UNHANDLED_REJECTION'
"#;
    assert_eq!(
        found(rejected),
        [
            "0 (node:4711) UnhandledPromiseRejectionWarning: Error: no quorum (node.ts:9)",
            "6 [UnhandledPromiseRejection: This error originated either by throwing inside of an async function without a catch block]",
            "9 UnhandledPromiseRejection: The promise rejected with the reason \"5\"."
        ]
    );
}

#[test]
fn java_exceptions() {
    let text = r#"
Exception in thread "pool-1-thread-3" java.lang.NumberFormatException: For input string: "x"
	at java.base/java.lang.NumberFormatException.forInputString(NumberFormatException.java:67)
	at java.base/java.lang.Integer.parseInt(Integer.java:668)
	at kv.Node.replicate(Node.java:17)
	at java.base/java.lang.Thread.run(Thread.java:833)
java.lang.IllegalStateException
	at java.base/java.util.ArrayDeque.removeFirst(ArrayDeque.java:362)
	... 3 more
"#;
    assert_eq!(
        found(text),
        [
            "0 Exception in thread \"pool-1-thread-3\" java.lang.NumberFormatException: For input string: \"x\" (Node.java:17)",
            "5 java.lang.IllegalStateException"
        ]
    );
}

#[test]
fn go_panics() {
    let served = r#"
2026/12/17 12:00:00 http: panic serving 127.0.0.1:51234: assignment to entry in nil map
goroutine 34 [running]:
net/http.(*conn).serve.func1()
	/usr/local/go/src/net/http/server.go:1850 +0xbf
panic({0x6471c0, 0x6f9e50})
	/usr/local/go/src/runtime/panic.go:890 +0x262
main.(*Node).put(0xc000116000, {0x7f2c, 0xc000128000})
	/home/ann/kv/node.go:17 +0x1d
"#;
    assert_eq!(
        found(served),
        [
            "0 2026/12/17 12:00:00 http: panic serving 127.0.0.1:51234: assignment to entry in nil map (node.go:17)"
        ]
    );
    let fatal = r#"
fatal error: concurrent map writes
[signal SIGSEGV: segmentation violation code=0x1 addr=0x0 pc=0x45]

goroutine 5 [running]:
github.com/ann/kv/store.(*Store).Put(0xc000116000)
	/home/ann/kv/store/store.go:9 +0x1d

goroutine 1 [chan receive]:
main.main()
	/home/ann/kv/main.go:30 +0x45
"#;
    assert_eq!(found(fatal), ["0 fatal error: concurrent map writes (store.go:9)"]);
}

#[test]
fn rust_panics() {
    let text = r#"
thread 'replicator' panicked at src/main.rs:17:5:
called `Option::unwrap()` on a `None` value
note: run with `RUST_BACKTRACE=1` environment variable to display a backtrace
thread 'main' panicked at 'no quorum', src/main.rs:40:9
"#;
    assert_eq!(
        found(text),
        [
            "0 thread 'replicator' panicked at src/main.rs:17:5: called `Option::unwrap()` on a `None` value",
            "3 thread 'main' panicked at 'no quorum', src/main.rs:40:9"
        ]
    );
}

#[test]
fn errors_that_python_ignores_are_ignored() {
    let text = r#"
Exception ignored in: <coroutine object _handle_client at 0x7fe009a85e00>
Traceback (most recent call last):
  File "/home/ann/node.py", line 353, in decode
RuntimeError: coroutine ignored GeneratorExit
"#;
    assert_eq!(found(text), [""; 0]);
}

#[test]
fn lines_that_only_resemble_errors_are_ignored() {
    let lines = r#"
Error rate: 0
  at 127.0.0.1:8001
  at http://localhost:8001/status
  at startup (node A)
KeyError is handled in node.py:17
Traceback of k1: A, B
Exception in thread pool: none so far
goroutine 5 [running]: started
goroutine 5 [running]:
	/app/main.go:17 +0x1d
thread 'replicator' started
panic: button pressed
looking at node.js:17
  at node.js:17 I am
"#;
    assert_eq!(found(lines), [""; 0]);
    // Connection errors: any program prints these when nodes are killed and clients give up.
    let gone = r#"
Traceback (most recent call last):
  File "node.py", line 3, in answer
    self.wfile.write(data)
BrokenPipeError: [Errno 32] Broken pipe
Error: connect ECONNREFUSED 127.0.0.1:8001
    at TCPConnectWrap.afterConnect [as oncomplete] (node:net:1555:16) {
  errno: -111,
}
TypeError: fetch failed
    at node:internal/deps/undici/undici:14976:13
    at process.processTicksAndRejections (node:internal/process/task_queues:95:5) {
  [cause]: Error: connect ECONNREFUSED 127.0.0.1:8001
      at TCPConnectWrap.afterConnect [as oncomplete] (node:net:1555:16) {
java.net.ConnectException: Connection refused
	at kv.Node.send(Node.java:9)
Traceback (most recent call last):
  File "node.py", line 90, in <module>
KeyboardInterrupt
"#;
    assert_eq!(found(gone), [""; 0]);
    // Unless they ended a thread.
    let thread = r#"
Exception in thread Thread-1 (send_for_ever):
Traceback (most recent call last):
  File "node.py", line 3, in send_for_ever
    urlopen(url)
ConnectionRefusedError: [Errno 111] Connection refused
"#;
    assert_eq!(
        found(thread),
        [
            "1 Exception in thread Thread-1 (send_for_ever): ConnectionRefusedError: [Errno 111] Connection refused (node.py:3)"
        ]
    );
}

#[test]
fn repeated_errors_are_rate_limited() {
    let mut traces = TraceParser::default();
    let mut reported = 0;
    for number in 0..1000 {
        let at_s = f64::from(number) * 0.01;
        assert_eq!(traces.line(at_s, &format!("Error: no key k{number}")), None);
        reported += usize::from(traces.line(at_s, "    at get (/app/node.js:17:11)").is_some());
    }
    assert!((90..=100).contains(&reported), "{reported} in 10 s");
    // Errors from other source lines are not delayed, but their number is limited.
    let mut other = |line: usize| {
        traces.line(11.0, "Error: other");
        traces.line(11.0, &format!("    at put (/app/node.js:{line}:1)")).is_some()
    };
    assert_eq!((100..300).filter(|line| other(*line)).count(), MAX_KINDS - 1);
}
