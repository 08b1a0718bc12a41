use super::*;

fn environment(variables: &[(&str, &str)]) -> Arc<ProxyEnvironment> {
    let variable = |name: &str| variables.iter().find(|pair| pair.0 == name).map(|pair| pair.1.to_owned());
    let Proxy::Environment(environment) = Proxy::from_variables(variable) else { panic!("{variables:?}") };
    environment
}

/// Returns the proxy for `server` if its name resolves to `addresses`; "direct" if there is none.
fn route(environment: &ProxyEnvironment, scheme: &str, server: &str, addresses: &[&str]) -> String {
    let lookup = || match addresses {
        [] => Err(io::Error::other("unknown name")),
        _ => Ok(addresses.iter().map(|ip| SocketAddr::new(ip.parse().unwrap(), 443)).collect()),
    };
    let proxy = environment.route(scheme, &Address::with_default_port(server, 443).unwrap(), lookup);
    proxy.unwrap().map_or_else(|| "direct".to_owned(), ToString::to_string)
}

#[test]
fn the_variable_of_the_scheme_wins_over_all_proxy_and_lower_case_over_upper_case() {
    let all = [("https_proxy", "a"), ("HTTPS_PROXY", "b"), ("all_proxy", "c"), ("ALL_PROXY", "d")];
    for first in 0..all.len() {
        let expected = format!("http://{}:80", all[first].1);
        assert_eq!(route(&environment(&all[first..]), "https", "far.example", &[]), expected);
    }

    assert_eq!(route(&environment(&all[..2]), "http", "far.example", &[]), "direct");
    assert_eq!(route(&environment(&[("HTTP_PROXY", "a")]), "https", "far.example", &[]), "direct");
    let emptied = environment(&[("http_proxy", ""), ("HTTP_PROXY", "b")]);
    assert_eq!(route(&emptied, "http", "far.example", &[]), "http://b:80");
    let cgi = environment(&[("REQUEST_METHOD", "GET"), ("HTTP_PROXY", "a"), ("HTTPS_PROXY", "b")]);
    assert_eq!(route(&cgi, "http", "far.example", &[]), "direct");
}

#[test]
fn private_addresses_and_their_names_are_reached_directly() {
    let private = "127.0.0.2 0.0.0.0 10.1.2.3 172.16.0.1 172.31.255.255 192.168.0.1 169.254.7.7 100.64.0.1 \
                   100.127.0.1 ::1 fd00::1 fe80::1 ::ffff:10.0.0.1";
    let public = "172.32.0.1 172.15.0.1 100.128.0.1 100.63.0.1 192.169.0.1 203.0.113.9 2001:db8::1";
    for (addresses, expected) in [(private, "direct"), (public, "http://p:1")] {
        for ip in addresses.split_whitespace() {
            let environment = environment(&[("HTTPS_PROXY", "p:1")]);
            assert_eq!(route(&environment, "https", ip, &[]), expected, "{ip}");
            assert_eq!(route(&environment, "https", "host.example", &[ip]), expected, "{ip}");
        }
    }

    let environment = environment(&[("HTTPS_PROXY", "p:1")]);
    assert_eq!(route(&environment, "https", "dual.example", &["2001:db8::1", "10.0.0.1"]), "direct");
    assert_eq!(route(&environment, "https", "app.LOCALHOST.", &[]), "direct");
    assert_eq!(route(&environment, "https", "unknown.example", &[]), "http://p:1");
}

#[test]
fn a_private_name_stays_direct_when_the_name_service_fails() {
    let environment = environment(&[("HTTPS_PROXY", "p:1")]);
    assert_eq!(route(&environment, "https", "es.lan", &["10.0.0.1"]), "direct");
    assert_eq!(route(&environment, "https", "es.lan", &[]), "direct");
}

#[test]
fn a_name_that_was_unknown_is_looked_up_again() {
    let environment = environment(&[("HTTPS_PROXY", "p:1")]);
    assert_eq!(route(&environment, "https", "es.lan", &[]), "http://p:1");
    environment
        .names
        .lock()
        .unwrap()
        .insert("es.lan".into(), Location::Outside { expires_at: Instant::now() });
    assert_eq!(route(&environment, "https", "es.lan", &["10.0.0.1"]), "direct");
}

#[test]
fn no_proxy_takes_the_forms_of_curl_and_go() {
    for (list, server, is_excluded) in [
        ("*", "a.example", true),
        ("x,*", "203.0.113.1", true),
        ("corp.example", "corp.example", true),
        ("corp.example", "a.b.corp.example", true),
        ("corp.example", "mycorp.example", false),
        ("corp.example", "corp.example.org", false),
        (".corp.example", "corp.example", true),
        ("*.corp.example", "a.corp.example", true),
        ("*.corp.example", "corp.example", false),
        ("CORP.example.", "a.Corp.Example", true),
        ("corp.example", "corp.example.", true),
        (" x , corp.example ", "corp.example", true),
        ("x corp.example", "corp.example", true),
        ("corp.example:8443", "a.corp.example:8443", true),
        ("corp.example:8443", "a.corp.example", false),
        ("203.0.113.1", "203.0.113.1", true),
        ("203.0.113.1", "203.0.113.10", false),
        ("113.1", "203.0.113.1", false),
        ("203.0.113.1:80", "203.0.113.1", false),
        ("203.0.113.77/25", "203.0.113.1", true),
        ("203.0.113.0/25", "203.0.113.128", false),
        ("2001:db8::/32", "[2001:db8:1::1]:9200", true),
        ("2001:0db8:0::1", "2001:db8::1", true),
        ("[2001:db8::1]:443", "2001:db8::1", true),
        ("[2001:db8::1]", "2001:db8::2", false),
        (",.,:443,203.0.113.0/99,", "a.example", false),
    ] {
        for name in ["no_proxy", "NO_PROXY"] {
            let environment = environment(&[("HTTPS_PROXY", "p:1"), (name, list)]);
            assert_eq!(route(&environment, "https", server, &[]) == "direct", is_excluded, "{list} {server}");
        }
    }
}

#[test]
fn parses_the_usual_spellings_of_a_proxy() {
    for (text, expected) in [
        ("squid:3128", "http://squid:3128"),
        ("HTTP://squid:3128/", "http://squid:3128"),
        ("\"https://squid\"\r", "https://squid:443"),
        ("socks5h://[fd00::1]", "socks5h://[fd00::1]:1080"),
        ("me:p%40ss@squid:1", "http://me:p%40ss@squid:1"),
        ("http://CORP\\me:p@s/s#@squid:1", "http://CORP%5Cme:p%40s%2Fs%23@squid:1"),
        ("http://token@squid:1", "http://token:@squid:1"),
    ] {
        assert_eq!(text.parse::<ProxyUrl>().unwrap().url_with_credentials(), expected);
    }

    // The example of RFC 7617.
    let url: ProxyUrl = "Aladdin:open%20sesame@squid".parse().unwrap();
    assert_eq!(url.authorization().unwrap(), "Basic QWxhZGRpbjpvcGVuIHNlc2FtZQ==");
    assert_eq!(format!("{url} {url:?}"), "http://squid:80 http://squid:80");
}

#[test]
fn an_invalid_variable_fails_only_where_it_applies_and_is_not_quoted() {
    for value in ["ftp://me:hunter2@squid", "http://me:hunter2", "me:hunter2@:1"] {
        let environment = environment(&[("ALL_PROXY", value)]);
        assert_eq!(route(&environment, "https", "10.0.0.1", &[]), "direct");
        let error =
            environment.route("https", &"203.0.113.1:443".parse().unwrap(), || unreachable!()).unwrap_err();
        assert!(error.to_string().starts_with("ALL_PROXY: "), "{error}");
        assert!(!format!("{error} {environment:?}").contains("hunter2"));
    }
}
