use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::time::Duration;

use proptest::prelude::*;

use super::*;

fn parse_in(text: &str, environment: &Environment) -> (Server, Vec<String>) {
    let parsed = Url::parse(text, environment).unwrap_or_else(|error| panic!("{text}: {error}"));
    let (Url::Postgres(server) | Url::Mysql(server)) = parsed.url else { panic!("{text}") };
    (server, parsed.warnings.into_iter().map(|warning| warning.message).collect())
}

fn server(text: &str) -> Server {
    parse_in(text, &Environment::default()).0
}

fn with_variables(variables: &[(&str, &str)]) -> Environment {
    let variables = variables.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned()));
    Environment { variables: variables.collect(), home: None, user: Some("login".into()) }
}

#[test]
fn every_spelling_finds_the_same_database() {
    for text in [
        "postgres://app@db.lan/shop",
        "postgresql://app@db.lan:5432/shop?",
        "postgresql+psycopg://app@db.lan:/shop",
        "postgres://db.lan?dbname=shop&user=app",
        "postgres://other@elsewhere:1/x?user=app&host=db.lan&port=5432&dbname=shop",
        "jdbc:postgresql://db.lan/shop?user=app",
        "host=db.lan  port = 5432 dbname='shop' user=a\\pp",
    ] {
        assert_eq!(text.parse::<Url>().unwrap().to_string(), "postgres://app@db.lan:5432/shop", "{text}");
    }

    for text in [
        "mariadb://app@db/shop",
        "mysql2://app@db/shop",
        "mysql+pymysql://app@db/shop",
        "jdbc:mysql://db/shop?user=app",
    ] {
        assert_eq!(text.parse::<Url>().unwrap().to_string(), "mysql://app@db:3306/shop", "{text}");
    }
}

#[test]
fn the_text_that_states_store_is_unchanged() {
    for (text, stored) in [
        ("mysql://app@[::1]:3307/shop?sslmode=disable", "mysql://app@[::1]:3307/shop"),
        ("postgres://app@localhost:5433/shop?host=/run/pg", "postgres://app@localhost/shop?host=/run/pg"),
        ("mysql://app@localhost/shop?socket=/run/my.sock", "mysql://app@localhost/shop?host=/run/my.sock"),
        ("postgres://app@srv:p@ss%@db/50%off", "postgres://app@srv@db:5432/50%off"),
    ] {
        assert_eq!(text.parse::<Url>().unwrap().to_string(), stored);
    }
}

#[test]
fn a_state_follows_its_database_when_hosts_join() {
    let is_same = |stored: &str, current: &str| {
        let stored: Url = stored.parse::<Url>().unwrap().to_string().parse().unwrap();
        current.parse::<Url>().unwrap().is_same_database(&stored)
    };
    assert!(is_same("postgres://app@a/shop", "postgres://app@b,a/shop?target_session_attrs=primary"));
    assert!(is_same("postgres://app@a,b/shop?schema=s", "postgres://app@b/shop?options=-csearch_path%3Ds"));

    for other in [
        "postgres://app@b/shop",
        "postgres://app@a:1/shop",
        "postgres://app@a/shop?schema=s",
        "mysql://app@a:5432/shop",
    ] {
        assert!(!is_same("postgres://app@a/shop", other), "{other}");
    }
}

#[test]
fn hosts_pair_with_ports_and_addresses() {
    let hosts = |text| format!("{:?}", server(text).hosts);
    assert_eq!(hosts("postgres://u@a,[::1]:7,%2Frun%2Fpg/d"), "[a:5432, [::1]:7, /run/pg]");
    assert_eq!(hosts("postgres://u@/d?host=a,b&port=7"), "[a:7, b:7]");
    assert_eq!(hosts("postgres://u@/d?unix_sock=/cloudsql/p:r:i/.s.PGSQL.5432"), "[/cloudsql/p:r:i]");
    assert_eq!(hosts("jdbc:mariadb:sequential://a,b:7/d?user=u"), "[a:3306, b:7]");
    assert_eq!(hosts("mysql://u@/d?unix_socket=/cloudsql/p:r:i"), "[/cloudsql/p:r:i]");
    assert_eq!(server("postgres://u@a/d?hostaddr=10.0.0.1").hosts[0].address, "10.0.0.1".parse().ok());
}

#[test]
fn tls_is_verified_unless_the_host_is_local_or_the_url_says_otherwise() {
    use TlsMode::{Allow, Disable, Prefer, Require, VerifyCa, VerifyFull};

    for (text, mode) in [
        ("postgres://a@db.lan/c", VerifyFull),
        ("postgres://a@localhost,db.lan/c", VerifyFull),
        ("postgres://a@localhost/c?hostaddr=10.0.0.1", VerifyFull),
        ("postgres://a@127.0.0.1/c", Allow),
        ("postgres://a@127.0.0.1/c?sslrootcert=ca", VerifyFull),
        ("postgres://a@127.0.0.1/c?sslrootcert=system", VerifyFull),
        ("postgres://a@127.0.0.1/c?channel_binding=require", Require),
        ("postgres://a@db/c?sslmode=disable", Disable),
        ("postgres://a@db/c?ssl=true", Require),
        ("postgres://a@db/c?sslmode=no-verify", Require),
        ("jdbc:postgresql://db/c?user=a&ssl=true", VerifyFull),
        ("jdbc:postgresql://db/c?user=a&sslmode=prefer&ssl=true", Prefer),
        (
            "jdbc:postgresql://db/c?user=a&ssl=true&sslfactory=org.postgresql.ssl.NonValidatingFactory",
            Require,
        ),
        ("mysql://a@db/c", VerifyFull),
        ("mysql://a@db/c?ssl-mode=REQUIRED", Require),
        ("mysql://a@db/c?ssl_mode=preferred", Prefer),
        ("mysql://a@db/c?ssl-ca=ca", VerifyCa),
        ("mysql://a@db/c?sslrootcert=ca", VerifyFull),
        ("mysql://a@db/c?ssl_ca=ca&ssl_verify_identity=true", VerifyFull),
        ("mysql://a@127.0.0.1/c?sslaccept=strict", VerifyFull),
        (r#"mysql://a@127.0.0.1/c?ssl={"rejectUnauthorized":true}"#, VerifyFull),
        ("mysql://a@db/c?tls=skip-verify", Require),
        ("jdbc:mysql://db/c?user=a&useSSL=true&requireSSL=false", Require),
        ("jdbc:mysql://db/c?user=a&useSSL=true&verifyServerCertificate=true", VerifyFull),
        ("jdbc:mysql://db/c?user=a&requireSSL=true&useSSL=false", Disable),
        ("jdbc:mariadb://db/c?user=a&useSsl=true", VerifyFull),
        ("jdbc:mariadb://db/c?user=a&sslMode=trust", Require),
    ] {
        assert_eq!(server(text).tls.mode, mode, "{text}");
    }
}

#[test]
fn what_has_no_effect_or_verifies_nothing_is_named() {
    for (text, expected) in [
        ("postgres://a@db/c?sslmode=require", Some("not verified")),
        ("postgres://a@db/c?sslmode=prefer&sslrootcert=ca", Some("not verified")),
        ("postgres://a@db/c?sslmode=require&sslrootcert=ca", None),
        ("postgres://a@db/c?sslmode=require&channel_binding=require", None),
        ("postgres://a@127.0.0.1/c?sslmode=require&pgbouncer=true", None),
        ("postgres://a@db/c?connection_limit=1", Some("connection_limit")),
        ("postgres://a@db/c?options=-c%20timezone%3DCET", Some("TimeZone")),
        ("mysql://a@db/c?reconnect=true&characterEncoding=UTF-8", Some("here: reconnect")),
        ("mysql://a@127.0.0.1/c?ssl-mode=REQUIRED&ssl-ca=ca", Some("ssl-ca")),
    ] {
        let warnings = parse_in(text, &Environment::default()).1;
        assert_eq!(warnings.len(), usize::from(expected.is_some()), "{text}: {warnings:?}");
        assert!(warnings.concat().contains(expected.unwrap_or_default()), "{text}: {warnings:?}");
    }
}

#[test]
fn what_cannot_be_honoured_is_refused_without_showing_the_password() {
    for rest in [
        "h:0/d",
        "h:x/d",
        "[::1/d",
        "h/%ff",
        "h/d%00",
        "h/d?sslmod=require",
        "h/d?sslmode",
        "h/d?sslmode=hunter2",
        "h/d?sslmode=verify-ca",
        "h/d?sslmode=require&sslrootcert=system",
        "h/d?sslmode=prefer&sslnegotiation=direct",
        "h/d?sslcrl=list",
        "h/d?gssencmode=require",
        "h/d?replication=database",
        "h/d?connect_timeout=1s",
        "h/d?host=a,b&port=1,2,3",
        "a,b/d?hostaddr=10.0.0.1",
    ] {
        let error = format!("postgres://u:hunter2@{rest}").parse::<Url>().unwrap_err();
        assert!(!error.contains("hunter2"), "{error}");
    }

    for text in [
        "",
        "oracle://u:hunter2@h/d",
        "postgres://u:1/hunter2@h/d",
        "postgres://u:hunter2/x@h/d",
        "host=h user=u password=a hunter2 dbname=d",
        "host=h user=u password='hunter2",
        "mysql+srv://u:hunter2@h/d",
        "mysql://h/d?password=hunter2",
        "mysql://u:hunter2@h/d?ssl-mode=VERIFY_CA",
        "mysql://u:hunter2@h/d?ssl-key=k",
        "mysql://u:hunter2@h/d?tls-version=TLSv1.3",
    ] {
        assert!(!text.parse::<Url>().unwrap_err().contains("hunter2"), "{text}");
    }
}

#[test]
fn a_password_is_found_in_any_place_and_never_shown() {
    for text in [
        "postgres://u:hunter2@h/d",
        "postgres://u@h/d?password=hunter2",
        "user=u password=hunter2",
        "jdbc:mysql://h/d?user=u&password=hunter2",
    ] {
        let parsed = Url::parse(text, &Environment::default()).unwrap();
        assert!(parsed.has_password && !format!("{} {parsed:?}", parsed.url).contains("hunter2"), "{text}");
    }

    assert_eq!(server("postgres://a%40b:p%2F?w+@h/d").password.as_deref(), Some("p/?w+"));
    assert_eq!(server("jdbc:postgresql://h/d?user=u&password=a+b%2B").password.as_deref(), Some("a b+"));
    let environment = with_variables(&[("PGPASSWORD", "hunter2")]);
    assert!(!Url::parse("postgres://u@h/d", &environment).unwrap().has_password);
    assert!(!format!("{environment:?}").contains("hunter2"));
}

#[test]
fn variables_complete_a_url_but_do_not_redirect_a_complete_one() {
    let environment = with_variables(&[
        ("PGHOST", "env"),
        ("PGPORT", "7"),
        ("PGSSLMODE", "disable"),
        ("PGPASSWORD", "p"),
        ("PGCONNECT_TIMEOUT", "3"),
    ]);
    let (partial, warnings) = parse_in("postgres:///shop", &environment);
    assert_eq!(
        (&*format!("{partial:?}"), partial.tls.mode),
        ("postgres://login@env:7/shop", TlsMode::Disable)
    );

    assert!(warnings.is_empty());
    let (complete, warnings) = parse_in("postgres://app@db/shop", &environment);
    assert_eq!((complete.hosts[0].port, complete.tls.mode), (5432, TlsMode::VerifyFull));
    assert_eq!(
        (complete.password.as_deref(), complete.connect_timeout),
        (Some("p"), Some(Duration::from_secs(3)))
    );
    assert!(warnings.len() == 2 && warnings[0].starts_with("PGPORT") && warnings[1].starts_with("PGSSLMODE"));
    assert!(parse_in("postgres://app@db/shop", &with_variables(&[("PGPORT", "5432")])).1.is_empty());
}

#[test]
fn a_ca_from_the_environment_does_not_displace_the_systems() {
    let environment = with_variables(&[("PGSSLROOTCERT", "ca")]);
    let tls = |text| parse_in(text, &environment).0.tls;
    assert_eq!(tls("postgres://a@db/c").files.ca_file, Some("ca".into()));
    assert_eq!(tls("postgres://a@db/c").fallback_files, Some(TlsFiles::default()));
    assert_eq!(tls("postgres://a@db/c?sslmode=require").fallback_files, None);
    assert_eq!(tls("postgres://a@127.0.0.1/c").mode, TlsMode::Allow);
}

#[test]
fn the_password_and_service_files_are_read_as_by_libpq() {
    let home = tempfile::tempdir().unwrap();
    let environment = Environment { home: Some(home.path().into()), ..with_variables(&[("PGUSER", "env")]) };
    let passfile = home.path().join(".pgpass");
    fs::write(&passfile, "#a:*:*:*:comment\n\\*:*:*:*:star\n\\:\\:1:*:*:app:s\\:ix\\\\:x\r\na:7:shop:app:first\n*:*:*:app:any\n").unwrap();
    fs::write(
        home.path().join(".pg_service.conf"),
        "[a]\nport=1\n\n[shop]\n# Ours\nhost=a,::1,b\nport=7\nuser=app\ndbname=x\n[b]\nport=2\n",
    )
    .unwrap();

    let passwords = |mode| {
        fs::set_permissions(&passfile, Permissions::from_mode(mode)).unwrap();
        let (server, warnings) = parse_in("postgres:///shop?service=shop", &environment);
        (
            server.hosts.into_iter().filter_map(|host| host.password).collect::<Vec<_>>().join(" "),
            warnings.len(),
        )
    };
    assert_eq!(passwords(0o600), (r"first s:ix\ any".into(), 0));
    assert_eq!(passwords(0o640), (String::new(), 1));
    assert!(Url::parse("service=missing", &environment).is_err());
}

#[test]
fn options_are_split_as_by_the_server() {
    let server = server(r"user=u options='-c lock_timeout=1s --Statement-Timeout=2s -csearch_path=a,\\ b'");
    let values =
        ["lock_timeout", "statement_timeout", "search_path", "work_mem"].map(|name| server.option(name));
    assert_eq!(values, [Some("1s".into()), Some("2s".into()), Some("a, b".into()), None]);
}

proptest! {
    #[test]
    fn no_text_causes_a_panic(text in r"(postgres://|jdbc:mysql:|jdbc:postgresql:|host=)([]\[@:/?&=,%'\\ é0a]|host=|port=){0,16}") {
        drop(Url::parse(&text, &with_variables(&[])));
    }
}
