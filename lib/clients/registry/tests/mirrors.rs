//! Tests reads through mirrors that are incomplete, down or wrong.

use std::io::Read;
use std::sync::atomic::{AtomicUsize, Ordering};

use fault::{Fault, FaultKind};
use oci::{Descriptor, Digest, VerifyingReader, media_type};
use registry::login::{Login, RegistryConfig};
use registry::{Permission, Registries, Repository};

use super::mock_registry::{MockRegistry, Reply, respond};

const MANIFEST: &[u8] = br#"{"schemaVersion":2}"#;

fn empty() -> MockRegistry {
    MockRegistry::new(|_, _| None)
}

fn with_manifest(mock: MockRegistry, version: &str, content: &[u8]) -> MockRegistry {
    mock.state().manifests.insert(version.to_owned(), (media_type::MANIFEST.to_owned(), content.to_vec()));
    mock
}

fn config(origin: &MockRegistry, mirrors: &[&MockRegistry]) -> RegistryConfig {
    let mirror = |mock: &&MockRegistry| format!("{}=http://{}", origin.name(), mock.name()).parse().unwrap();
    RegistryConfig { mirrors: mirrors.iter().map(mirror).collect(), max_attempts: 2, ..origin.config() }
}

fn open_with(config: RegistryConfig, origin: &MockRegistry, permission: Permission) -> Repository {
    let reference = format!("{}/team/app", origin.name()).parse().unwrap();
    Registries::new(config).unwrap().repository(&reference, permission).unwrap()
}

fn open(origin: &MockRegistry, mirrors: &[&MockRegistry]) -> Repository {
    open_with(config(origin, mirrors), origin, Permission::Pull)
}

#[test]
fn the_first_mirror_with_the_image_serves_it_without_the_registry() {
    let origin = empty();
    let first = empty();
    let second = with_manifest(empty(), "1", MANIFEST);
    assert_eq!(open(&origin, &[&first, &second]).manifest("1").unwrap().unwrap().1, MANIFEST);
    assert_eq!(first.request_count("/manifests/1?ns=127.0.0.1%3A"), 1);
    assert_eq!(origin.request_count(""), 0);
}

#[test]
fn wrong_content_from_a_mirror_falls_back_to_the_registry() {
    let digest = Digest::sha256(MANIFEST);
    let origin = with_manifest(with_manifest(empty(), digest.as_str(), MANIFEST), "1", MANIFEST);
    let altered = with_manifest(empty(), digest.as_str(), br#"{"schemaVersion":2,"other":1}"#);
    let repository = open(&origin, &[&altered]);
    assert_eq!(repository.manifest(digest.as_str()).unwrap().unwrap().1, MANIFEST);
    assert_eq!(repository.digest(digest.as_str()).unwrap(), Some(digest.clone()));
    let portal = MockRegistry::new(|_, _| {
        Some(respond(200).with_header("content-type", "text/html").with_body("<p>"))
    });
    assert_eq!(open(&origin, &[&portal]).digest("1").unwrap(), Some(digest));
}

#[test]
fn only_the_registry_tells_that_an_image_does_not_exist() {
    let down = || MockRegistry::new(|_, _| Some(respond(503).with_header("retry-after", "0")));
    assert!(open(&empty(), &[&down()]).manifest("1").unwrap().is_none());
    assert_eq!(open(&down(), &[&empty()]).manifest("1").unwrap_err().kind(), FaultKind::Unavailable);
    assert!(open(&down(), &[&empty()]).referrers(&Digest::sha256(b"")).is_err());
}

#[test]
fn a_mirror_that_is_down_is_asked_once_while_the_registry_works() {
    let origin = with_manifest(empty(), "1", MANIFEST);
    let down = MockRegistry::new(|_, _| Some(respond(503)));
    let repository = open(&origin, &[&down]);
    assert!(repository.manifest("1").unwrap().is_some() && repository.digest("1").unwrap().is_some());
    assert_eq!(down.request_count(""), 1);
}

#[test]
fn a_busy_mirror_is_retried_when_the_registry_is_out_of_reach() {
    let blocked = MockRegistry::new(|_, _| Some(respond(403)));
    let requests = AtomicUsize::new(0);
    let busy = MockRegistry::new(move |_, _| {
        if requests.fetch_add(1, Ordering::SeqCst) == 0 { Some(respond(429)) } else { None }
    });
    let busy = with_manifest(busy, "1", MANIFEST);
    assert!(open(&blocked, &[&busy]).manifest("1").unwrap().is_some());
}

#[test]
fn a_download_that_breaks_continues_from_the_next_server() {
    let blob = Descriptor::from_content(media_type::LAYER, b"0123456789");
    let origin = empty();
    origin.state().blobs.insert(blob.digest.to_string(), b"0123456789".to_vec());

    let breaking = MockRegistry::new(|request, _| {
        let head = "HTTP/1.1 200 OK\r\ncontent-length: 10\r\n\r\n".to_owned();
        if request.path.contains("/blobs/") {
            Some(Reply::Truncated { head, body: b"0123".to_vec() })
        } else {
            None
        }
    });

    let mut content = Vec::new();
    let download = open(&origin, &[&empty(), &breaking]).blob(&blob, 0).unwrap();
    VerifyingReader::new(download, &blob).read_to_end(&mut content).unwrap();
    assert_eq!(content, b"0123456789");
    assert_eq!((breaking.request_count("/blobs/"), origin.request_count("/blobs/")), (1, 1));
}

#[test]
fn tags_are_listed_by_the_registry_and_by_a_mirror_only_without_it() {
    let listing = |tags: &'static str| {
        MockRegistry::new(move |request, _| {
            if request.path.ends_with("/tags/list") { Some(respond(200).with_body(tags)) } else { None }
        })
    };
    let mirror = listing(r#"{"tags":["1"]}"#);
    assert_eq!(open(&listing(r#"{"tags":["1","2"]}"#), &[&mirror]).tags().unwrap().unwrap(), ["1", "2"]);
    let down = MockRegistry::new(|_, _| Some(respond(503)));
    assert_eq!(open(&down, &[&mirror]).tags().unwrap().unwrap(), ["1"]);
}

#[test]
fn a_push_asks_no_mirror() {
    let origin = empty();
    let mirror = with_manifest(empty(), "1", MANIFEST);
    let repository = open_with(config(&origin, &[&mirror]), &origin, Permission::Push);
    assert_eq!(repository.digest("1").unwrap(), None);
    repository.push_bytes(&Descriptor::from_content(media_type::LAYER, b"x"), b"x").unwrap();
    assert_eq!((origin.state().blobs.len(), mirror.request_count("")), (1, 0));
}

#[test]
fn each_server_gets_only_its_own_login() {
    // A server logs the credentials that it is sent, and challenges requests without any.
    let closed = || {
        MockRegistry::new(|request, state| {
            let Some(credentials) = request.header("authorization") else {
                return Some(respond(401).with_header("www-authenticate", "Basic realm=\"r\""));
            };
            state.log.push(credentials.to_owned());
            None
        })
    };

    let origin = with_manifest(closed(), "1", MANIFEST);
    let anonymous = closed();
    let known = closed();
    let mut config = config(&origin, &[&anonymous, &known]);
    config.logins.add(&origin.name(), Login::Token("for-the-registry".into()));
    config.logins.add(&known.name(), Login::Token("for-the-mirror".into()));
    assert!(open_with(config, &origin, Permission::Pull).manifest("1").unwrap().is_some());

    let counts =
        |mock: &MockRegistry| ["for-the-registry", "for-the-mirror"].map(|token| mock.request_count(token));
    assert_eq!([counts(&origin), counts(&anonymous), counts(&known)], [[1, 0], [0, 0], [0, 1]]);
}
