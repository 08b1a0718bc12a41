use serde_json::{Value, json};

use crate::{Options, parse_all};

const NOON: &str = "2026-01-31T12:00:00";

/// Returns the event of a line, and the name of its format.
fn parse(line: &str) -> (Value, String) {
    let (mut events, counts) = parse_all(Options::default(), line.as_bytes());
    (events.remove(0), counts.last_format.unwrap().to_string())
}

fn assert_fields(line: &str, fields: &Value) {
    let (event, _) = parse(line);
    for (name, value) in fields.as_object().unwrap() {
        assert_eq!(&event[name], value, "{name} of {line}");
    }
}

#[test]
fn every_format_gives_time_level_and_message() {
    for (format, line) in [
        ("klog", "E0131 12:00:00.412345       1 controller.go:146] no order"),
        ("logfmt", r#"ts=2026-01-31T12:00:00.4Z caller=db.go:88 level=error msg="no order""#),
        ("json", r#"{"level":"error","ts":1.7698608004e9,"msg":"no order"}"#),
        ("json", r#"{"level":50,"time":1769860800400,"pid":1,"msg":"no order"}"#),
        ("json", r#"{"@timestamp":"2026-01-31T13:00:00.4+01:00","level":"ERROR","message":"no order"}"#),
        ("json", r#"{"@t":"2026-01-31T12:00:00.4000000Z","@mt":"no order","@l":"Error"}"#),
        ("json", r#"{"Timestamp":"2026-01-31T12:00:00+00:00","Level":"Error","MessageTemplate":"no order"}"#),
        ("json", r#"{"t":{"$date":"2026-01-31T12:00:00.4+00:00"},"s":"E","msg":"no order"}"#),
        ("json", r#"{"ts":1769860800400.5,"caller":"a.go:1","msg":"no order","err":"timeout"}"#),
        (
            "json",
            r#"{"level":40,"levelname":"ERROR","asctime":"2026-01-31 12:00:00,4","message":"no order"}"#,
        ),
        ("json", r#"{"__REALTIME_TIMESTAMP":"1769860800250000","PRIORITY":"3","MESSAGE":"no order"}"#),
        (
            "json",
            r#"{"instant":{"epochSecond":1769860800,"nanoOfSecond":5},"level":"ERROR","message":"no order"}"#,
        ),
        ("nginx-error", "2026/01/31 12:00:00 [error] 7#7: no order"),
        (
            "apache-error",
            "[Sat Jan 31 12:00:00.4 2026] [proxy:error] [pid 7:tid 8] [client ::1:512] no order",
        ),
        ("apache-error", "[Sat Jan 31 12:00:00 2026] [error] [client 10.0.0.7] no order"),
        (
            "spring-boot",
            "2026-01-31T12:00:00.456Z ERROR 1 --- [shop] [           main] a.Orders     : no order",
        ),
        ("spring-boot", "2026-01-31 12:00:00.456 ERROR 1 --- [main] a.Orders : no order"),
        ("postgresql", "2026-01-31 13:00:00.456 CET [41] ada@shop ERROR:  no order"),
        ("postgresql", "2026-01-31 15:00:00.456 +03 [41] ERROR:  no order"),
        ("python", "2026-01-31 12:00:00,456 - shop.pay - ERROR - no order"),
        ("syslog", "<27>1 2026-01-31T12:00:00.003Z web1 shop 12 ID47 [a b=\"]\\\"\"][c] no order"),
        ("syslog", "<27>Jan 31 12:00:00 web1 shop[7]: no order"),
        ("syslog", "<27>Jan 31 12:00:00 shop[7]: no order"),
    ] {
        let (event, detected_format) = parse(line);
        assert_eq!(detected_format, format, "{line}");
        assert!(event["@timestamp"].as_str().unwrap().starts_with(NOON), "{event}");
        assert_eq!((&event["log.level"], &event["message"]), (&json!("error"), &json!("no order")), "{line}");
    }
}

#[test]
fn other_headers_give_time_and_level() {
    for line in [
        "2026-01-31 12:00:00,123 [pool 1] ERROR a.B - closed",
        "2026-01-31 12:00:00,123 - ERROR [main:Peer@774] - closed",
        "2026-01-31 12:00:00.123456 E | etcdserver: no leader",
        "2026-01-31 12:00:00.123 +00:00 [ERR] closed",
        "2026-01-31 12:00:00.123 | ERROR    | shop:pay:7 - closed",
        "2026-01-31 12:00:00, Error                 CBS    closed",
        "2026-01-31T12:00:00.123Z\terror\tshop/pay.go:7\tclosed",
        "2026-01-31T12:00:00.123Z error: closed",
        "2026-01-31T12:00:00Z shop ERROR: closed",
        "2026-01-31 13:00:00,123 +01 ERROR closed",
        "2026-01-31 12:00:00,123 root ERROR closed",
        "2026-01-31T12:00:00.123456Z 0 [ERROR] [MY-010119] [Server] Aborting",
        "\x1b[2m2026-01-31T12:00:00.123Z\x1b[0m \x1b[31mERROR\x1b[0m shop: closed",
        "[2026-01-31T12:00:00,123][ERROR][o.e.b.Bootstrap    ] [n1] closed",
        "[2026-01-31 12:00:00.123][1][error][config] closed",
        "[2026-01-31 12:00:00] production.ERROR: closed",
        "[2026-01-31 12:00:00,123: ERROR/MainProcess] closed",
        "[2026-01-31T12:00:00.123+0000] {taskinstance.py:1} ERROR - closed",
        "E, [2026-01-31T12:00:00.123456 #7] ERROR -- : closed",
        "ERROR [2026-01-31 12:00:00,123] a.B: closed",
        "26/01/31 12:00:00 ERROR executor.Executor: closed",
        "01-31 12:00:00.811  1702  2395 E WindowManager: closed",
        "31-Jan-2026 12:00:00.123 SEVERE [main] a.B.c closed",
        "Sat Jan 31 12:00:00 2026: (VI_1) Entering FAULT STATE",
        "Jan 31 12:00:00 lb1 Keepalived_vrrp[7]: VRRP_Script(check) failed (exited with status 1)",
        "Jan 31 12:00:00 lb1 haproxy[7]: Server api/cp1 is DOWN, reason: Layer4 timeout",
        "Jan 31 12:00:00 w1 kubelet[7]: E0131 12:00:00.1       7 a.go:1] closed",
        "2026-01-31T12:00:00.1+00:00 w1 containerd[7]: time=\"2026-01-31T12:00:00Z\" level=error msg=closed",
        "10.0.0.7:512 [31/Jan/2026:12:00:00.123] api api/cp1 1/-1/3001 0 sC 1/1/0/0/3 0/0",
    ] {
        let (event, _) = parse(line);
        assert!(event["@timestamp"].as_str().unwrap().starts_with(NOON), "{event}");
        assert_eq!(event["log.level"], "error", "{line}");
    }
}

#[test]
fn a_header_without_a_date_gives_the_level() {
    for (line, level) in [
        ("[ERROR] plugin/errors: 2 a.lan. A: timeout", "error"),
        ("[WARNING]  (1) : Server api/cp1 is DOWN, reason: Layer4 timeout", "warning"),
        ("WARNING:root:disk is 91 % full", "warning"),
        ("08:15:02.001 [pool-1] ERROR a.B - closed", "error"),
        ("[08:15:02 FTL] closed", "critical"),
        ("fail: Microsoft.Hosting[0]", "error"),
        ("ERRO[0000] no socket", "error"),
        ("<4>slow", "warning"),
    ] {
        assert_eq!(parse(line).0["log.level"], level, "{line}");
    }
}

#[test]
fn a_sentence_has_no_level_time_or_format() {
    for line in [
        "no ERROR was found",
        "Error handling is on",
        "GET /error?level=3 took 4 ms",
        "level=3 tank=a",
        "deadline 2026-01-31 12:00:00 passed",
        "E0131",
        "<3 you",
        "é",
        r#"a - - [31/Jan/2026:12:00:00 +0100] "GET / HTTP/1.1" ok 1"#,
        r#"10.0.0.1 10.0.0.7 - - [31/Jan/2026:12:00:00 +0100] "GET / HTTP/1.1" 200 1"#,
    ] {
        assert_eq!(parse(line), (json!({"@timestamp": crate::TEST_NOW, "message": line}), "text".to_owned()));
    }

    assert_eq!(parse("2026-01-31T12:00:00Z starting server: now").1, "text");
    for line in ["2026-01-31 12:00:00 retrying after ERROR", "2026-01-31 12:00:00 Error budget is fine"] {
        assert_eq!(parse(line).0["log.level"], Value::Null, "{line}");
    }
}

#[test]
fn access_logs_name_the_client_whatever_comes_first() {
    let request = r#"[31/Jan/2026:13:00:00 +0100] "GET /a?b=\x22 HTTP/1.1" 502 612 "-" "curl/8 (\"x\")""#;
    assert_fields(
        &format!("10.0.0.7 - Ada L {request} 0.003"),
        &json!({"source.address": "10.0.0.7", "user.name": "Ada L", "url.original": "/a?b=\\x22", "log.level": "error",
            "http.response.status_code": 502, "user_agent.original": "curl/8 (\\\"x\\\")", "message": "0.003"}),
    );
    assert_fields(
        &format!("shop.lan:443 10.0.0.7 - - {request}"),
        &json!({"source.address": "10.0.0.7", "server.address": "shop.lan:443", "message": "GET /a?b=\\x22 HTTP/1.1"}),
    );

    assert_fields(
        &format!("10.0.0.7, 10.0.0.8, ::1 - - {request}"),
        &json!({"source.address": "10.0.0.7", "network.forwarded_ip": "10.0.0.8, ::1", "user.name": null}),
    );
    assert_fields(
        &format!(
            "10.0.0.7 - - {request} 81 0.004 [shop-web-80] [] 10.1.0.1:80, 10.1.0.2:80 0, 5 0.001, 0.003 502, 502 4f"
        ),
        &json!({"http.request.id": "4f", "app": {"request_length": "81", "request_time": "0.004",
            "proxy_upstream_name": "shop-web-80", "upstream_addr": "10.1.0.1:80,10.1.0.2:80",
            "upstream_response_length": "0,5", "upstream_response_time": "0.001,0.003", "upstream_status": "502,502"}}),
    );

    assert_fields(
        &format!("Jan 31 12:00:00 w1 nginx: 10.0.0.7 - - {request}"),
        &json!({"source.address": null, "process.name": "nginx"}),
    );
    assert_fields(
        r#"::1 - - [31/Jan/2026:12:00:00 +0100] "\x16\x03" 400 -"#,
        &json!({"url.original": "\\x16\\x03", "log.level": "warning"}),
    );
}

#[test]
fn what_a_search_server_would_refuse_stays_as_text() {
    let deep = format!("{{\"msg\":\"m\",\"a\":{}1{}}}", "[{\"a\":".repeat(20), "}]".repeat(20));
    for line in [r#"{"msg":"m","a":1,"a":2}"#, r#"{"msg":"m","b":{"a":1,"a":2}}"#, &deep] {
        let (events, _) = parse_all(Options::default(), format!("{line}\n").repeat(5).as_bytes());
        assert!(
            events.iter().all(|event| event["event.original"] == line && event["app"].is_null()),
            "{line}"
        );
    }

    assert_fields(
        "msg=m a=1 a=2",
        &json!({"app": {"msg": "m", "a": "1"}, "event.original": "msg=m a=1 a=2"}),
    );
}

#[test]
fn pgbouncer_and_clickhouse_have_levels() {
    for (level, line) in [
        ("info", "2026-01-31 12:00:00.456 UTC [41] LOG C-0x55: shop/ada@10.0.0.7:512 login attempt: db=shop"),
        (
            "warning",
            "2026-01-31 12:00:00.456 UTC [41] WARNING C-0x55: shop/ada@10.0.0.7:512 pooler error: no such user",
        ),
        (
            "error",
            "2026.01.31 12:00:00.456789 [ 41 ] {5f0c-4e} <Error> executeQuery: Code: 60. DB::Exception: no table",
        ),
        ("info", "2026.01.31 12:00:00.456789 [ 1 ] {} <Information> Application: Ready for connections."),
    ] {
        assert_fields(line, &json!({"log.level": level}));
    }
}
