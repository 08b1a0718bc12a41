//! Tests the client against registries that fail or misbehave.

use std::io::{self, Read};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};

use fault::{Fault, FaultKind};
use oci::{Descriptor, Digest, ImageSink, Index, Layout, Manifest, VerifyingReader, media_type, to_json};
use registry::login::{Login, Logins};
use registry::{BlobOutcome, CopyTarget, Error, Repository};

use super::mock_registry::{MockRegistry, MockRequest, RegistryState, Reply, respond};

/// A blob size above the limit for a single-request upload.
const LARGE_BLOB_BYTES: usize = 1_600_000;

fn open_repository(mock: &MockRegistry) -> Repository {
    mock.repository(mock.config()).unwrap()
}

fn content() -> Vec<u8> {
    (0..LARGE_BLOB_BYTES).map(|index| u8::try_from(index % 251).unwrap()).collect()
}

fn push_content(repository: &Repository, content: &[u8]) -> (registry::Result<BlobOutcome>, u64) {
    let blob = Descriptor::from_content(media_type::LAYER, content);
    let transferred = AtomicU64::new(0);
    let source = |offset| Ok(Box::new(&content[usize::try_from(offset).unwrap()..]) as Box<dyn Read>);
    let outcome = repository.push_blob(&blob, &source, &transferred);
    (outcome, transferred.into_inner())
}

fn read_verified(repository: &Repository, blob: &Descriptor) -> Result<Vec<u8>, oci::Error> {
    let mut content = Vec::new();
    VerifyingReader::new(repository.blob(blob, 0)?, blob).read_to_end(&mut content)?;
    Ok(content)
}

/// Limits `fault` to its first `times` responses.
fn first_times(
    times: usize,
    fault: impl Fn(&mut MockRequest, &mut RegistryState) -> Option<Reply>,
) -> impl Fn(&mut MockRequest, &mut RegistryState) -> Option<Reply> {
    let fault_count = AtomicUsize::new(0);
    move |request, state| {
        if fault_count.load(Ordering::SeqCst) == times {
            return None;
        }
        let reply = fault(request, state);
        fault_count.fetch_add(usize::from(reply.is_some()), Ordering::SeqCst);
        reply
    }
}

#[test]
fn rejects_a_manifest_with_the_wrong_digest() {
    let mock = MockRegistry::new(|request, _| {
        if request.path.contains("/manifests/") { Some(respond(200).with_body("{}")) } else { None }
    });
    let requested_digest = Digest::sha256(b"{ }");
    let error = open_repository(&mock).manifest(requested_digest.as_str()).unwrap_err();
    assert!(matches!(error, Error::DigestMismatch { expected, .. } if expected == requested_digest));

    let wrong_header = MockRegistry::new(move |request, _| {
        if request.path.contains("/manifests/") {
            Some(
                respond(200)
                    .with_header("docker-content-digest", Digest::sha256(b"x").to_string())
                    .with_body("{}"),
            )
        } else {
            None
        }
    });
    assert_eq!(open_repository(&wrong_header).manifest("1").unwrap_err().code(), "digest_mismatch");
}

#[test]
fn resumes_an_interrupted_download() {
    let mock = MockRegistry::new(first_times(2, |request, state| {
        let content = state
            .blobs
            .values()
            .next()
            .filter(|_| request.method == "GET" && request.path.contains("sha256"))?;
        let offset =
            request.header("range").map_or(0, |range| range[6..].split('-').next().unwrap().parse().unwrap());
        let status = if offset == 0 { 200 } else { 206 };
        let head = format!("HTTP/1.1 {status} .\r\ncontent-length: {}\r\n\r\n", content.len() - offset);
        Some(Reply::Truncated { head, body: content[offset..offset + 500_000].to_vec() })
    }));

    let content = content();
    let blob = Descriptor::from_content(media_type::LAYER, &content);
    mock.state().blobs.insert(blob.digest.to_string(), content.clone());
    assert_eq!(read_verified(&open_repository(&mock), &blob).unwrap(), content);
    assert_eq!(mock.request_count("GET /v2/team/app/blobs"), 3);
}

#[test]
fn skips_ahead_if_the_registry_ignores_ranges() {
    let mock = MockRegistry::new(|request, state| {
        let content = state.blobs.values().next().filter(|_| request.path.contains("sha256"))?;
        Some(respond(200).with_body(content.clone()))
    });
    let content = content();
    let blob = Descriptor::from_content(media_type::LAYER, &content);
    mock.state().blobs.insert(blob.digest.to_string(), content.clone());
    let mut remaining_content = Vec::new();
    open_repository(&mock).blob(&blob, 1_000_000).unwrap().read_to_end(&mut remaining_content).unwrap();
    assert!(remaining_content == content[1_000_000..]);
}

#[test]
fn gives_up_on_a_download_without_progress() {
    let mock = MockRegistry::new(|request, _| {
        let head = "HTTP/1.1 200 .\r\ncontent-length: 5\r\n\r\n".to_owned();
        request.path.contains("sha256").then_some(Reply::Truncated { head, body: Vec::new() })
    });
    let error =
        read_verified(&open_repository(&mock), &Descriptor::from_content(media_type::LAYER, b"hello"))
            .unwrap_err();
    assert_eq!((error.code(), error.kind()), ("remote", FaultKind::Unavailable), "{error}");
    assert!(mock.request_count("GET /v2/team/app/blobs") <= 8);
}

#[test]
fn rejects_a_blob_with_the_wrong_size_or_content() {
    let blob = Descriptor::from_content(media_type::LAYER, b"hello");
    let wrong_size = MockRegistry::new(|request, _| {
        let head = "HTTP/1.1 200 .\r\ncontent-length: 1000000000000\r\n\r\n".to_owned();
        request.path.contains("sha256").then_some(Reply::Truncated { head, body: b"hello".to_vec() })
    });
    assert!(
        read_verified(&open_repository(&wrong_size), &blob).unwrap_err().to_string().contains("instead of 5")
    );

    let wrong_content = MockRegistry::new(|request, _| {
        if request.path.contains("sha256") { Some(respond(200).with_body("HELLO")) } else { None }
    });
    assert_eq!(read_verified(&open_repository(&wrong_content), &blob).unwrap_err().code(), "digest_mismatch");

    // Without a length, the body could be endless.
    let endless_registry = MockRegistry::new(|request, _| {
        let head = "HTTP/1.1 200 .\r\ntransfer-encoding: chunked\r\n\r\n".to_owned();
        let body = "5\r\nhello\r\n".repeat(1000).into_bytes();
        if request.path.contains("sha256") { Some(Reply::Truncated { head, body }) } else { None }
    });
    assert_eq!(read_verified(&open_repository(&endless_registry), &blob).unwrap(), b"hello");
}

#[test]
fn does_not_send_credentials_to_a_redirect_target() {
    let store = MockRegistry::new(|request, _| {
        let status = if request.header("authorization").is_some() { 400 } else { 200 };
        if request.path.contains("bucket") { Some(respond(status).with_body("hello")) } else { None }
    });
    let location = format!("http://{}/bucket", store.address);
    let mock = MockRegistry::new(move |request, _| match request.header("authorization") {
        None => Some(respond(401).with_header("www-authenticate", "Basic realm=\"x\"")),
        Some("Basic Y2k6czNjcmV0") if request.path.contains("sha256") => {
            Some(respond(307).with_header("location", &location))
        }
        Some(_) => None,
    });
    let mut config = mock.config();
    config.logins.add(&mock.name(), Login::Password { user: "ci".into(), password: "s3cret".into() });
    let blob = Descriptor::from_content(media_type::LAYER, b"hello");
    assert_eq!(read_verified(&mock.repository(config).unwrap(), &blob).unwrap(), b"hello");
}

#[test]
fn follows_a_manifest_redirect() {
    let store = MockRegistry::new(|_, _| None);
    store.state().manifests.insert("1".to_owned(), (media_type::MANIFEST.to_owned(), b"{}".to_vec()));
    let location = format!("http://{}/v2/team/app/manifests/1", store.address);
    let mock = MockRegistry::new(move |request, _| {
        if request.path.contains("/manifests/") {
            Some(respond(307).with_header("location", &location))
        } else {
            None
        }
    });
    let repository = open_repository(&mock);
    assert_eq!(repository.digest("1").unwrap(), Some(Digest::sha256(b"{}")));
    assert_eq!(repository.manifest("1").unwrap().unwrap().1, b"{}");
}

#[test]
fn stops_a_redirect_loop() {
    let mock = MockRegistry::new(|request, _| {
        if request.path.contains("sha256") || request.path.contains("/manifests/") {
            Some(respond(302).with_header("location", "?again"))
        } else {
            None
        }
    });
    assert!(open_repository(&mock).digest("1").unwrap_err().to_string().contains("redirects too often"));

    let error =
        read_verified(&open_repository(&mock), &Descriptor::from_content(media_type::LAYER, b"hello"))
            .unwrap_err();
    assert!(error.to_string().contains("redirects too often"), "{error}");
}

/// Starts a registry that is its own token server and accepts the tokens for which `is_valid` returns true.
fn with_tokens(is_valid: impl Fn(usize) -> bool + Send + Sync + 'static) -> MockRegistry {
    let issued_tokens = AtomicUsize::new(0);
    MockRegistry::new(move |request, state| {
        if request.path == "/token" {
            state.log.push(format!(
                "{} {}",
                request.header("authorization").unwrap_or("nobody"),
                request.query
            ));
            return Some(
                respond(200)
                    .with_body(format!(r#"{{"token":"t{}"}}"#, issued_tokens.fetch_add(1, Ordering::SeqCst))),
            );
        }

        let token =
            request.header("authorization").and_then(|value| value.strip_prefix("Bearer t")?.parse().ok());
        if token.is_some_and(&is_valid) {
            return None;
        }

        let realm =
            format!("Bearer realm=\"http://{}/token\",service=\"r\"", request.header("host").unwrap());
        Some(respond(401).with_header("www-authenticate", realm))
    })
}

#[test]
fn caches_a_token_and_renews_it_after_expiry() {
    // The first token is valid for four requests.
    let token_uses = AtomicUsize::new(0);
    let mock = with_tokens(move |token| token > 0 || token_uses.fetch_add(1, Ordering::SeqCst) < 4);
    let mut config = mock.config();
    config.logins =
        Logins::parse(format!(r#"{{"auths":{{"{}":{{"auth":"Y2k6czNjcmV0"}}}}}}"#, mock.name()).as_bytes())
            .unwrap();

    let repository = mock.repository(config).unwrap().with_mount_sources(["team/base".to_owned()]);
    for _ in 0..6 {
        assert!(repository.digest("1").unwrap().is_none());
    }

    assert_eq!(mock.request_count("GET /token"), 2);
    let token_request = "Basic Y2k6czNjcmV0 service=r&scope=repository%3Ateam%2Fapp%3Apull%2Cpush&scope=repository%3Ateam%2Fbase%3Apull";
    assert_eq!(mock.request_count(token_request), 2, "{:?}", mock.state().log);
}

#[test]
fn caches_credentials_after_a_repository_challenge() {
    let mock = MockRegistry::new(|request, _| {
        let needs_auth = request.header("authorization").is_none() && request.path != "/v2/";
        if needs_auth {
            Some(respond(401).with_header("www-authenticate", "Basic realm=\"x\""))
        } else {
            None
        }
    });

    let mut config = mock.config();
    config.logins.add(&mock.name(), Login::Password { user: "ci".into(), password: "s3cret".into() });
    let repository = mock.repository(config).unwrap();
    for _ in 0..3 {
        assert!(repository.digest("1").unwrap().is_none());
    }
    assert_eq!(mock.request_count("manifests"), 4, "{:?}", mock.state().log);
}

#[test]
fn gives_up_when_every_token_is_rejected() {
    let mock = with_tokens(|_| false);
    let error = open_repository(&mock).digest("1").unwrap_err();
    assert_eq!((error.code(), error.kind()), ("denied", FaultKind::Invalid));
    assert!(mock.request_count("GET /token") <= 3, "{:?}", mock.state().log);
}

#[test]
fn retries_a_busy_registry_after_the_requested_delay() {
    let busy_fault = || {
        first_times(2, |request: &mut MockRequest, _: &mut RegistryState| {
            if request.path.contains("manifests") {
                Some(respond(429).with_header("retry-after", "0"))
            } else {
                None
            }
        })
    };

    let mock = MockRegistry::new(busy_fault());
    assert!(open_repository(&mock).digest("1").unwrap().is_none());
    assert_eq!(mock.request_count("manifests"), 3);

    let mock = MockRegistry::new(|request, _| {
        if request.path.contains("manifests") {
            Some(respond(503).with_header("retry-after", "3600"))
        } else {
            None
        }
    });

    // An hour exceeds the deadline, so the client does not wait.
    let error = open_repository(&mock).digest("1").unwrap_err();
    assert_eq!((error.kind(), mock.request_count("manifests")), (FaultKind::Unavailable, 1));
}

#[test]
fn resumes_an_interrupted_upload_at_the_reported_offset() {
    let mock = MockRegistry::new(first_times(2, |request, state| {
        if request.method != "PATCH" {
            return None;
        }
        let body = request.body(500_000);
        state.uploads[0].extend(body);
        Some(Reply::Truncated { head: String::new(), body: Vec::new() })
    }));

    let content = content();
    let (outcome, _) = push_content(&open_repository(&mock), &content);
    assert_eq!(outcome.unwrap(), BlobOutcome::Uploaded);
    assert_eq!((mock.request_count("POST"), mock.request_count("PATCH")), (1, 3));
    assert!(mock.state().blobs.values().next().unwrap() == &content);
}

/// Quay reports one byte more than it has when it is queried for an upload's progress.
#[test]
fn resumes_an_upload_to_quay() {
    let patch_count = AtomicUsize::new(0);
    let mock = MockRegistry::new(move |request, state| match &*request.method {
        "PATCH" if patch_count.fetch_add(1, Ordering::SeqCst) == 0 => {
            let body = request.body(500_000);
            state.uploads[0].extend(body);
            Some(Reply::Truncated { head: String::new(), body: Vec::new() })
        }
        "GET" if request.path.contains("uploads") => {
            let range = format!("bytes=0-{}", state.uploads[0].len());
            Some(respond(204).with_header("location", request.path.clone()).with_header("range", range))
        }
        _ => None,
    });

    let content = content();
    assert_eq!(push_content(&open_repository(&mock), &content).0.unwrap(), BlobOutcome::Uploaded);
    assert_eq!((mock.request_count("POST"), mock.request_count("PATCH")), (1, 2));
    assert!(mock.state().blobs.values().next().unwrap() == &content);
}

#[test]
fn restarts_a_discarded_upload_a_bounded_number_of_times() {
    let discard_upload = |request: &mut MockRequest, _: &mut RegistryState| match &*request.method {
        "PATCH" => Some(Reply::Truncated { head: String::new(), body: Vec::new() }),
        "GET" if request.path.contains("uploads") => Some(respond(404)),
        _ => None,
    };
    let mock = MockRegistry::new(first_times(2, discard_upload));
    assert_eq!(push_content(&open_repository(&mock), &content()).0.unwrap(), BlobOutcome::Uploaded);

    let mock = MockRegistry::new(discard_upload);
    assert_eq!(
        push_content(&open_repository(&mock), &content()).0.unwrap_err().kind(),
        FaultKind::Unavailable
    );
    assert!(mock.request_count("POST") <= 4);
}

#[test]
fn uses_smaller_chunks_after_a_413() {
    let mock = MockRegistry::new(|request, _| {
        let length: usize = request.header("content-length").unwrap_or("0").parse().unwrap();
        if length > 2_000_000 { Some(respond(413)) } else { None }
    });
    // The whole blob is rejected first; then the chunk size starts at 64 MiB and is halved.
    let content: Vec<u8> = content().iter().copied().cycle().take(3 << 20).collect();
    assert_eq!(push_content(&open_repository(&mock), &content).0.unwrap(), BlobOutcome::Uploaded);
}

#[test]
fn does_not_commit_an_upload_with_a_wrong_reported_range() {
    let mock = MockRegistry::new(|request, _| {
        if request.method == "PATCH" {
            request.body(usize::MAX);
            Some(respond(202).with_header("location", "0").with_header("range", "0-99999999999"))
        } else {
            None
        }
    });
    assert!(push_content(&open_repository(&mock), &content()).0.is_err());
    assert!(mock.state().blobs.is_empty());
}

#[test]
fn verifies_a_blob_before_committing_it() {
    for size in [5, LARGE_BLOB_BYTES] {
        let mock = MockRegistry::new(|_, _| None);
        let blob =
            Descriptor { size: size as u64, ..Descriptor::from_content(media_type::LAYER, b"another") };
        let transferred = AtomicU64::new(0);
        let outcome = open_repository(&mock).push_blob(&blob, &|_| Ok(Box::new(io::repeat(7))), &transferred);
        assert_eq!(outcome.unwrap_err().code(), "digest_mismatch");
        assert_eq!(mock.request_count("PUT"), 0);
    }
}

fn referrers_page(names: &[&str]) -> Vec<u8> {
    let descriptor = |name: &&str| Descriptor::from_content(media_type::MANIFEST, name.as_bytes());
    to_json(&Index::new(names.iter().map(descriptor).collect())).unwrap()
}

#[test]
fn rejects_endless_and_incomplete_pagination() {
    let list_referrers = |mock: &MockRegistry| open_repository(mock).referrers(&Digest::sha256(b"image"));
    let mock = MockRegistry::new(|request, _| {
        let number = request.query.len();
        if request.path.contains("referrers") {
            let next_link = format!("<?{}>; rel=\"next\"", "x".repeat(number.min(20) + 1));
            Some(respond(200).with_header("link", next_link).with_body(referrers_page(&["a"])))
        } else {
            None
        }
    });

    assert!(list_referrers(&mock).is_err());
    let mock = MockRegistry::new(|request, _| match (request.path.contains("referrers"), &*request.query) {
        (true, "") => Some(
            respond(200)
                .with_header("link", "<?last=b>; rel=\"next\"")
                .with_body(referrers_page(&["a", "b"])),
        ),
        (true, _) => Some(respond(200).with_body(r#"{"schemaVersion":2,"manifests":null}"#)),
        _ => None,
    });

    assert_eq!(list_referrers(&mock).unwrap().len(), 2);
    let mock = MockRegistry::new(|request, _| {
        let is_first_page = request.path.contains("referrers") && request.query.is_empty();
        if is_first_page {
            Some(
                respond(200).with_header("link", "<?last=a>; rel=\"next\"").with_body(referrers_page(&["a"])),
            )
        } else {
            None
        }
    });
    assert!(list_referrers(&mock).is_err(), "an incomplete list is an error");
}

/// Creates a layout with an image of one large layer, tagged `1`.
fn layout() -> (tempfile::TempDir, oci::ImageSource) {
    let directory = tempfile::tempdir().unwrap();
    let layout = Layout::create(directory.path()).unwrap();
    let config = br#"{"rootfs":{"type":"layers","diff_ids":[]}}"#.to_vec();
    let layer = content();
    let manifest = Manifest {
        schema_version: 2,
        media_type: Some(media_type::MANIFEST.to_owned()),
        artifact_type: None,
        config: Descriptor::from_content(media_type::CONFIG, &config),
        layers: vec![Descriptor::from_content(media_type::LAYER, &layer)],
        subject: None,
        annotations: std::collections::BTreeMap::new(),
    };

    layout.put(&manifest.config, &mut &*config).unwrap();
    layout.put(&manifest.layers[0], &mut &*layer).unwrap();
    let manifest_json = to_json(&manifest).unwrap();
    let root = Descriptor::from_content(media_type::MANIFEST, &manifest_json);
    layout.put_manifest(&root, &manifest_json).unwrap();
    layout.publish(&root, Some("1")).unwrap();
    let location = format!("oci:{}:1", directory.path().display()).parse::<oci::ImageLocation>().unwrap();
    (directory, location.open_source().unwrap())
}

#[test]
fn pushes_an_image_once_with_its_tag_last() {
    let mock = MockRegistry::new(|_, _| None);
    let (_directory, source) = layout();
    let push = || {
        let transferred = Arc::new(AtomicU64::new(0));
        let report = registry::copy(
            &source,
            CopyTarget::Registry(&open_repository(&mock)),
            Some("1"),
            3,
            &transferred,
        )
        .unwrap();
        (report.uploaded, report.skipped, transferred.load(Ordering::Relaxed))
    };

    assert_eq!(push(), (2, 0, LARGE_BLOB_BYTES as u64 + 42));
    let log = std::mem::take(&mut mock.state().log);
    let last_blob = log.iter().rposition(|line| line.contains("PUT /v2/team/app/blobs")).unwrap();
    let manifest = log.iter().position(|line| line.contains("PUT /v2/team/app/manifests")).unwrap();
    assert!(last_blob < manifest, "{log:?}");
    assert_eq!(push(), (0, 2, 0));
    assert_eq!(mock.request_count("PUT"), 0, "the second push writes nothing");
}

#[test]
fn detects_a_tag_with_another_digest_after_the_push() {
    let mock = MockRegistry::new(|request, _| {
        let is_tag = request.method == "HEAD" && request.path.ends_with("/manifests/1");
        if is_tag {
            Some(respond(200).with_header("docker-content-digest", Digest::sha256(b"another").to_string()))
        } else {
            None
        }
    });

    let (_directory, source) = layout();
    let push_result =
        registry::copy(&source, CopyTarget::Registry(&open_repository(&mock)), Some("1"), 3, &Arc::default());
    assert_eq!(push_result.unwrap_err().code(), "digest_mismatch");
}

#[test]
fn uses_the_fallback_tag_without_the_referrers_api() {
    // Some registries respond with 400, others with 404.
    let mock = MockRegistry::new(first_times(1, |request, _| {
        if request.path.contains("/referrers/") { Some(respond(400)) } else { None }
    }));
    let repository = open_repository(&mock);
    let image = Descriptor::from_content(media_type::MANIFEST, b"{}");
    let push = |name: &str, supersedes: Option<&Digest>| {
        let config = Descriptor::from_content(media_type::EMPTY, b"{}");
        let manifest = Manifest {
            schema_version: 2,
            media_type: Some(media_type::MANIFEST.to_owned()),
            artifact_type: Some("text/x-signature".to_owned()),
            config,
            layers: Vec::new(),
            subject: Some(image.clone()),
            annotations: [("name".to_owned(), name.to_owned())].into(),
        };
        let manifest_json = to_json(&manifest).unwrap();
        let manifest = Descriptor::from_content(media_type::MANIFEST, &manifest_json);
        repository.push_manifest(&manifest, &manifest_json, manifest.digest.as_str(), supersedes).unwrap();
        manifest.digest
    };

    let referrer_names = || {
        let referrers = repository.referrers(&image.digest).unwrap();
        assert!(
            referrers.iter().all(|referrer| referrer.artifact_type.as_deref() == Some("text/x-signature"))
        );
        referrers.iter().map(|referrer| referrer.annotations["name"].clone()).collect::<Vec<_>>()
    };

    let first_digest = push("one", None);
    push("two", None);
    push("two", None);
    assert_eq!(referrer_names(), ["one", "two"]);
    push("three", Some(&first_digest));
    assert_eq!(referrer_names(), ["two", "three"]);
    let fallback_index = mock.state().manifests[&image.digest.as_str().replace(':', "-")].1.clone();
    assert_eq!(Index::parse(&fallback_index).unwrap().manifests.len(), 2);
}

/// Responds with pages of two tags, whatever size was requested; the last page is empty.
fn tag_page(request: &MockRequest) -> Option<Reply> {
    let page = match request.query.split("last=").nth(1) {
        _ if !request.path.ends_with("/tags/list") => return None,
        None => r#"{"name":"team/app","tags":["1","2"]}"#,
        Some("2") => r#"{"tags":["2","10"]}"#,
        Some(_) => return Some(respond(200).with_body(r#"{"tags":null}"#)),
    };
    let last_tag = if page.contains("10") { "10" } else { "2" };
    Some(
        respond(200)
            .with_header("link", format!("</v2/team/app/tags/list?last={last_tag}>; rel=\"next\""))
            .with_body(page),
    )
}

#[test]
fn lists_each_tag_once_across_pages() {
    let mock = MockRegistry::new(|request, _| tag_page(request));
    assert_eq!(open_repository(&mock).tags().unwrap().unwrap(), ["1", "10", "2"]);
    assert_eq!(
        open_repository(&MockRegistry::new(|_, _| None)).tags().unwrap(),
        None,
        "there is no such repository"
    );
}

#[test]
fn falls_back_to_the_default_page_size() {
    let mock = MockRegistry::new(|request, _| {
        let is_large_page = request.query.contains("n=1000");
        if is_large_page {
            Some(respond(400).with_body(r#"{"errors":[{"code":"PAGINATION_NUMBER_INVALID"}]}"#))
        } else {
            tag_page(request)
        }
    });
    assert_eq!(open_repository(&mock).tags().unwrap().unwrap().len(), 3);
}

#[test]
fn retries_a_throttled_tag_page() {
    let busy_fault = |request: &mut MockRequest, _: &mut RegistryState| {
        if request.query.contains("last=2") {
            Some(respond(429).with_header("retry-after", "0"))
        } else {
            None
        }
    };
    let busy_fault = first_times(3, busy_fault);
    let mock =
        MockRegistry::new(move |request, state| busy_fault(request, state).or_else(|| tag_page(request)));
    assert_eq!(open_repository(&mock).tags().unwrap().unwrap().len(), 3);

    // With a partial list, the caller could pick an outdated tag.
    let mock = MockRegistry::new(|request, _| {
        if request.query.contains("last=2") {
            Some(respond(429).with_header("retry-after", "0"))
        } else {
            tag_page(request)
        }
    });
    assert_eq!(open_repository(&mock).tags().unwrap_err().kind(), FaultKind::Unavailable);
}
