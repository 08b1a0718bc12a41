use crate::{Options, parse_all};

const TRACES: [&str; 12] = [
    "java.lang.IllegalStateException: closed\nand two more lines\n### of message\n\tat a.B.c(B.java:1)\n\
     Caused by: java.io.IOException\n\tat a.B.d(B.java:2)\n\t... 17 more",
    "Exception in thread \"main\" a.Failure: no\n\tat a.B.main(B.java:1)",
    "Traceback (most recent call last):\n  File \"a.py\", line 1, in f\n    g()\nKeyError: 'x'\n\n\
     During handling of the above exception, another exception occurred:\n\n\
     Traceback (most recent call last):\n  File \"a.py\", line 2\ndb.Timeout: y\n[SQL: SELECT 1]",
    "panic: no\n[signal SIGSEGV: segmentation violation]\n\ngoroutine 1 [running]:\nmain.(*T).f(0x1, {0x2, 0x3})\n\
     \t/a/b.go:7 +0x1d\npanic({0x4, 0x5})\n\t/go/panic.go:1\ncreated by main.main in goroutine 1\n\t/a/b.go:9\nexit status 2",
    "2026/01/31 12:00:00 http: panic serving 10.0.0.7:512: no\ngoroutine 7 [running]:\nnet/http.(*conn).serve.func1()\n\t/go/s.go:1",
    "2026-01-31T12:00:00.000Z\tERROR\tshop/pay.go:7\tno order\nmain.pay\n\t/shop/pay.go:7\nshop.lan/x/y.(*Z).Run\n\t/y.go:1",
    "Unhandled exception. System.InvalidOperationException: outer\n ---> System.IO.IOException: inner\n   at A.B() in /a.cs:line 1\n\
     \x20  --- End of inner exception stack trace ---\n   at A.C()\n--- End of stack trace from previous location ---\n   at A.D()",
    "pay.rb:3:in 'Pay#run': no order (RuntimeError)\n\tfrom pay.rb:9:in '<main>'\npay.rb:2:in 'Integer#/': divided by 0 (ZeroDivisionError)\n\
     \tfrom pay.rb:2:in 'Pay#run'",
    "ActiveRecord::RecordNotFound (no order):\n\napp/models/order.rb:3:in `find'\nrack (3.0.8) lib/rack/head.rb:15:in `call'",
    "/app/index.js:1\nthrow new Error('no');\n^\n\nError: no\n    at Object.<anonymous> (/app/index.js:1:7) {\n  code: 'X'\n}\n\nNode.js v22.1.0",
    "node:internal/modules/cjs/loader:1148\n  throw err;\n  ^\n\nError: Cannot find module 'x'\nRequire stack:\n- /app/index.js\n\
     \x20   at Module._load (node:internal/modules/cjs/loader:986:27)",
    "TypeError [ERR_INVALID_ARG_TYPE]: no path\n    at open (node:fs:1:2)",
];

/// Returns the message and level of each event.
fn events(text: &str) -> Vec<(String, String)> {
    let field = |event: &serde_json::Value, name: &str| event[name].as_str().unwrap_or_default().to_owned();
    let (events, _) = parse_all(Options::default(), text.as_bytes());
    events.iter().map(|event| (field(event, "message"), field(event, "log.level"))).collect()
}

#[test]
fn a_trace_is_one_error_and_ends_before_the_next_line() {
    for trace in TRACES {
        for next_line in ["listening on :80", "12:00:01 INFO on"] {
            let events = events(&format!("{trace}\n{next_line}"));
            assert_eq!(events[0], (trace.to_owned(), "error".to_owned()));
            assert_eq!((events.len(), events[1].0.as_str()), (2, next_line), "{trace}");
        }
    }
}

#[test]
fn a_logged_trace_belongs_to_its_message() {
    for trace in [TRACES[0], TRACES[2], TRACES[8], TRACES[11]] {
        let event = format!("12:00:00 WARN retrying\n{trace}");
        assert_eq!(events(&event), [(event.clone(), "warning".to_owned())]);
    }
}

#[test]
fn an_uncaught_exception_is_not_hidden_in_the_line_before_it() {
    for index in [1, 2, 3, 6, 7, 9] {
        let levels: Vec<_> =
            events(&format!("12:00:00 INFO started\n{}", TRACES[index])).into_iter().map(|e| e.1).collect();
        assert_eq!(levels, ["info", "error"], "{}", TRACES[index]);
    }
}

#[test]
fn does_not_join_lines_that_only_resemble_a_trace() {
    let text = "listening on :80\nError: no such user\nusage: shop\norg.example.Error happened today\n[2026] x\n\
        12:00:00 ERROR no file\nconfig.yaml\na.b.TimeoutException: late\nno frame follows\n12:00:01 INFO on\n{\"a\":1}";
    assert_eq!(events(text).len(), 10);
    assert_eq!(events("{\n  \"a\": 1\n}\n{").len(), 2);
}

#[test]
fn a_php_trace_is_one_event() {
    for (trace, level) in [
        (
            "[31-Jan-2026 12:00:00 UTC] PHP Fatal error:  Uncaught Exception: a in /s.php:2\nStack trace:\n#0 /s.php(3): pay()\n#1 {main}\n\n\
             Next LogicException: b in /s.php:3\nStack trace:\n#0 {main}\n  thrown in /s.php on line 3",
            "critical",
        ),
        (
            "[2026-01-31 12:00:00] shop.ERROR: a {\"exception\":\"[object] (Exception(code: 0): a at /s.php:2)\n[stacktrace]\n#0 {main}\n\"} ",
            "error",
        ),
    ] {
        let found = events(&format!("{trace}\n[31-Jan-2026 12:00:01 UTC] PHP Warning:  no key"));
        assert_eq!(found.iter().map(|event| event.1.as_str()).collect::<Vec<_>>(), [level, "warning"]);
        assert_eq!(found[0].0.trim_end(), trace.trim_end());
    }
}
