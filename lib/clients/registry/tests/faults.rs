//! What registries do to those who trust them.

use std::io::{self, Read};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};

use fault::{Fault, FaultKind};
use oci::{Descriptor, Digest, ImageSink, Index, Layout, Manifest, VerifyingReader, media_type, to_json};
use registry::login::{Login, Logins};
use registry::{Error, Given, Repository, Target};

use super::stand::{Asked, Reply, Stand, State, say};

/// Above what goes in one call.
const LARGE: usize = 1_600_000;

fn open(stand: &Stand) -> Repository {
    stand.repository(stand.access()).unwrap()
}

fn content() -> Vec<u8> {
    (0..LARGE).map(|at| u8::try_from(at % 251).unwrap()).collect()
}

fn give(repository: &Repository, content: &[u8]) -> (registry::Result<Given>, u64) {
    let blob = Descriptor::from_content(media_type::LAYER, content);
    let moved = AtomicU64::new(0);
    let source = |at| Ok(Box::new(&content[usize::try_from(at).unwrap()..]) as Box<dyn Read>);
    let given = repository.give(&blob, &source, &moved);
    (given, moved.into_inner())
}

/// Reads a blob as everybody does who wants to be sure.
fn read(repository: &Repository, blob: &Descriptor) -> Result<Vec<u8>, oci::Error> {
    let mut found = Vec::new();
    VerifyingReader::new(repository.blob(blob, 0)?, blob).read_to_end(&mut found)?;
    Ok(found)
}

/// Answers differently the first few times.
fn first(
    times: usize,
    fault: impl Fn(&mut Asked, &mut State) -> Option<Reply>,
) -> impl Fn(&mut Asked, &mut State) -> Option<Reply> {
    let count = AtomicUsize::new(0);
    move |asked, state| {
        if count.load(Ordering::SeqCst) == times {
            return None;
        }
        let reply = fault(asked, state);
        count.fetch_add(usize::from(reply.is_some()), Ordering::SeqCst);
        reply
    }
}

#[test]
fn a_manifest_that_is_another_is_refused() {
    let stand = Stand::new(|asked, _| asked.path.contains("/manifests/").then(|| say(200).text("{}")));
    let wanted = Digest::sha256(b"{ }");
    let error = open(&stand).manifest(wanted.as_str()).unwrap_err();
    assert!(matches!(error, Error::Mismatch { expected, .. } if expected == wanted));
    let liar = Stand::new(move |asked, _| {
        asked
            .path
            .contains("/manifests/")
            .then(|| say(200).with("docker-content-digest", Digest::sha256(b"x").to_string()).text("{}"))
    });
    assert_eq!(open(&liar).manifest("1").unwrap_err().word(), "digest_mismatch");
}

#[test]
fn a_blob_that_breaks_off_goes_on_where_it_was() {
    let stand = Stand::new(first(2, |asked, state| {
        let whole =
            state.blobs.values().next().filter(|_| asked.method == "GET" && asked.path.contains("sha256"))?;
        let from =
            asked.header("range").map_or(0, |range| range[6..].split('-').next().unwrap().parse().unwrap());
        let status = if from == 0 { 200 } else { 206 };
        let head = format!("HTTP/1.1 {status} .\r\ncontent-length: {}\r\n\r\n", whole.len() - from);
        Some(Reply::Cut { head, body: whole[from..from + 500_000].to_vec() })
    }));
    let content = content();
    let blob = Descriptor::from_content(media_type::LAYER, &content);
    stand.state().blobs.insert(blob.digest.to_string(), content.clone());
    assert_eq!(read(&open(&stand), &blob).unwrap(), content);
    assert_eq!(stand.asked("GET /v2/team/app/blobs"), 3);
}

#[test]
fn a_registry_without_ranges_sends_it_all_again() {
    let stand = Stand::new(|asked, state| {
        let whole = state.blobs.values().next().filter(|_| asked.path.contains("sha256"))?;
        Some(say(200).text(whole.clone()))
    });
    let content = content();
    let blob = Descriptor::from_content(media_type::LAYER, &content);
    stand.state().blobs.insert(blob.digest.to_string(), content.clone());
    let mut rest = Vec::new();
    open(&stand).blob(&blob, 1_000_000).unwrap().read_to_end(&mut rest).unwrap();
    assert!(rest == content[1_000_000..]);
}

#[test]
fn a_blob_that_never_gets_further_ends() {
    let stand = Stand::new(|asked, _| {
        let head = "HTTP/1.1 200 .\r\ncontent-length: 5\r\n\r\n".to_owned();
        asked.path.contains("sha256").then_some(Reply::Cut { head, body: Vec::new() })
    });
    let error = read(&open(&stand), &Descriptor::from_content(media_type::LAYER, b"hello")).unwrap_err();
    assert_eq!((error.code(), error.kind()), ("remote", FaultKind::Unavailable), "{error}");
    assert!(stand.asked("GET /v2/team/app/blobs") <= 8);
}

#[test]
fn a_blob_of_another_size_or_content_is_refused() {
    let blob = Descriptor::from_content(media_type::LAYER, b"hello");
    let absurd = Stand::new(|asked, _| {
        let head = "HTTP/1.1 200 .\r\ncontent-length: 1000000000000\r\n\r\n".to_owned();
        asked.path.contains("sha256").then_some(Reply::Cut { head, body: b"hello".to_vec() })
    });
    assert!(read(&open(&absurd), &blob).unwrap_err().to_string().contains("instead of 5"));
    let other = Stand::new(|asked, _| asked.path.contains("sha256").then(|| say(200).text("HELLO")));
    assert_eq!(read(&open(&other), &blob).unwrap_err().code(), "digest_mismatch");
    // Without a length it could go on for ever.
    let endless = Stand::new(|asked, _| {
        let head = "HTTP/1.1 200 .\r\ntransfer-encoding: chunked\r\n\r\n".to_owned();
        let body = "5\r\nhello\r\n".repeat(1000).into_bytes();
        asked.path.contains("sha256").then_some(Reply::Cut { head, body })
    });
    assert_eq!(read(&open(&endless), &blob).unwrap(), b"hello");
}

#[test]
fn a_store_elsewhere_does_not_get_our_password() {
    let store = Stand::new(|asked, _| {
        let status = if asked.header("authorization").is_some() { 400 } else { 200 };
        asked.path.contains("bucket").then(|| say(status).text("hello"))
    });
    let there = format!("http://{}/bucket", store.address);
    let stand = Stand::new(move |asked, _| match asked.header("authorization") {
        None => Some(say(401).with("www-authenticate", "Basic realm=\"x\"")),
        Some("Basic Y2k6czNjcmV0") if asked.path.contains("sha256") => {
            Some(say(307).with("location", &there))
        }
        Some(_) => None,
    });
    let mut access = stand.access();
    access.logins.add(&stand.name(), Login::Password { user: "ci".into(), password: "s3cret".into() });
    let blob = Descriptor::from_content(media_type::LAYER, b"hello");
    assert_eq!(read(&stand.repository(access).unwrap(), &blob).unwrap(), b"hello");
}

#[test]
fn a_manifest_may_be_elsewhere() {
    let store = Stand::new(|_, _| None);
    store.state().manifests.insert("1".to_owned(), (media_type::MANIFEST.to_owned(), b"{}".to_vec()));
    let there = format!("http://{}/v2/team/app/manifests/1", store.address);
    let stand = Stand::new(move |asked, _| {
        asked.path.contains("/manifests/").then(|| say(307).with("location", &there))
    });
    let repository = open(&stand);
    assert_eq!(repository.digest("1").unwrap(), Some(Digest::sha256(b"{}")));
    assert_eq!(repository.manifest("1").unwrap().unwrap().1, b"{}");
}

#[test]
fn addresses_that_lead_in_circles_end() {
    let stand = Stand::new(|asked, _| {
        (asked.path.contains("sha256") || asked.path.contains("/manifests/"))
            .then(|| say(302).with("location", "?again"))
    });
    assert!(open(&stand).digest("1").unwrap_err().to_string().contains("redirects too often"));
    let error = read(&open(&stand), &Descriptor::from_content(media_type::LAYER, b"hello")).unwrap_err();
    assert!(error.to_string().contains("redirects too often"), "{error}");
}

/// A registry whose tokens come from itself; it takes those `good` says are good.
fn with_tokens(good: impl Fn(usize) -> bool + Send + Sync + 'static) -> Stand {
    let given = AtomicUsize::new(0);
    Stand::new(move |asked, state| {
        if asked.path == "/token" {
            state.log.push(format!("{} {}", asked.header("authorization").unwrap_or("nobody"), asked.query));
            return Some(
                say(200).text(format!(r#"{{"token":"t{}"}}"#, given.fetch_add(1, Ordering::SeqCst))),
            );
        }
        let token =
            asked.header("authorization").and_then(|value| value.strip_prefix("Bearer t")?.parse().ok());
        if token.is_some_and(&good) {
            return None;
        }
        let realm = format!("Bearer realm=\"http://{}/token\",service=\"r\"", asked.header("host").unwrap());
        Some(say(401).with("www-authenticate", realm))
    })
}

#[test]
fn a_token_is_asked_for_once_and_again_when_it_has_expired() {
    // The first token is good for four calls.
    let used = AtomicUsize::new(0);
    let stand = with_tokens(move |token| token > 0 || used.fetch_add(1, Ordering::SeqCst) < 4);
    let mut access = stand.access();
    access.logins =
        Logins::parse(format!(r#"{{"auths":{{"{}":{{"auth":"Y2k6czNjcmV0"}}}}}}"#, stand.name()).as_bytes())
            .unwrap();
    let repository = stand.repository(access).unwrap().beside(["team/base".to_owned()]);
    for _ in 0..6 {
        assert!(repository.digest("1").unwrap().is_none());
    }
    assert_eq!(stand.asked("GET /token"), 2);
    let asked = "Basic Y2k6czNjcmV0 service=r&scope=repository%3Ateam%2Fapp%3Apull%2Cpush&scope=repository%3Ateam%2Fbase%3Apull";
    assert_eq!(stand.asked(asked), 2, "{:?}", stand.state().log);
}

#[test]
fn a_registry_that_greets_everybody_is_shown_what_it_asked_for_once() {
    let stand = Stand::new(|asked, _| {
        let closed = asked.header("authorization").is_none() && asked.path != "/v2/";
        closed.then(|| say(401).with("www-authenticate", "Basic realm=\"x\""))
    });
    let mut access = stand.access();
    access.logins.add(&stand.name(), Login::Password { user: "ci".into(), password: "s3cret".into() });
    let repository = stand.repository(access).unwrap();
    for _ in 0..3 {
        assert!(repository.digest("1").unwrap().is_none());
    }
    assert_eq!(stand.asked("manifests"), 4, "{:?}", stand.state().log);
}

#[test]
fn tokens_that_are_never_good_end() {
    let stand = with_tokens(|_| false);
    let error = open(&stand).digest("1").unwrap_err();
    assert_eq!((error.word(), error.kind()), ("denied", FaultKind::Invalid));
    assert!(stand.asked("GET /token") <= 3, "{:?}", stand.state().log);
}

#[test]
fn a_registry_that_is_busy_is_asked_again_when_it_says() {
    let busy = || {
        first(2, |asked: &mut Asked, _: &mut State| {
            asked.path.contains("manifests").then(|| say(429).with("retry-after", "0"))
        })
    };
    let stand = Stand::new(busy());
    assert!(open(&stand).digest("1").unwrap().is_none());
    assert_eq!(stand.asked("manifests"), 3);
    let stand =
        Stand::new(|asked, _| asked.path.contains("manifests").then(|| say(503).with("retry-after", "3600")));
    // An hour is longer than the deadline: nobody waits for it.
    let error = open(&stand).digest("1").unwrap_err();
    assert_eq!((error.kind(), stand.asked("manifests")), (FaultKind::Unavailable, 1));
}

#[test]
fn an_upload_that_breaks_off_goes_on_where_the_registry_says() {
    let stand = Stand::new(first(2, |asked, state| {
        let body = (asked.method == "PATCH").then(|| asked.body(500_000))?;
        state.uploads[0].extend(body);
        Some(Reply::Cut { head: String::new(), body: Vec::new() })
    }));
    let content = content();
    let (given, _) = give(&open(&stand), &content);
    assert_eq!(given.unwrap(), Given::Uploaded);
    assert_eq!((stand.asked("POST"), stand.asked("PATCH")), (1, 3));
    assert!(stand.state().blobs.values().next().unwrap() == &content);
}

/// Quay's answers: asked how far an upload is, it names one byte more than there is.
#[test]
fn an_upload_to_quay_goes_on_where_it_is() {
    let cut = AtomicUsize::new(0);
    let stand = Stand::new(move |asked, state| match &*asked.method {
        "PATCH" if cut.fetch_add(1, Ordering::SeqCst) == 0 => {
            let body = asked.body(500_000);
            state.uploads[0].extend(body);
            Some(Reply::Cut { head: String::new(), body: Vec::new() })
        }
        "GET" if asked.path.contains("uploads") => {
            let range = format!("bytes=0-{}", state.uploads[0].len());
            Some(say(204).with("location", asked.path.clone()).with("range", range))
        }
        _ => None,
    });
    let content = content();
    assert_eq!(give(&open(&stand), &content).0.unwrap(), Given::Uploaded);
    assert_eq!((stand.asked("POST"), stand.asked("PATCH")), (1, 2));
    assert!(stand.state().blobs.values().next().unwrap() == &content);
}

#[test]
fn an_upload_the_registry_gives_up_is_begun_anew_a_bounded_number_of_times() {
    let lost = |asked: &mut Asked, _: &mut State| match &*asked.method {
        "PATCH" => Some(Reply::Cut { head: String::new(), body: Vec::new() }),
        "GET" if asked.path.contains("uploads") => Some(say(404)),
        _ => None,
    };
    let stand = Stand::new(first(2, lost));
    assert_eq!(give(&open(&stand), &content()).0.unwrap(), Given::Uploaded);
    let stand = Stand::new(lost);
    assert_eq!(give(&open(&stand), &content()).0.unwrap_err().kind(), FaultKind::Unavailable);
    assert!(stand.asked("POST") <= 4);
}

#[test]
fn a_proxy_with_a_bound_gets_smaller_parts() {
    let stand = Stand::new(|asked, _| {
        let length: usize = asked.header("content-length").unwrap_or("0").parse().unwrap();
        (length > 2_000_000).then(|| say(413))
    });
    // The first part that is refused is the whole: halves of 64 MiB come next.
    let content: Vec<u8> = content().iter().copied().cycle().take(3 << 20).collect();
    assert_eq!(give(&open(&stand), &content).0.unwrap(), Given::Uploaded);
}

#[test]
fn a_registry_that_counts_wrongly_does_not_get_half_a_blob() {
    let stand = Stand::new(|asked, _| {
        (asked.method == "PATCH").then(|| {
            asked.body(usize::MAX);
            say(202).with("location", "0").with("range", "0-99999999999")
        })
    });
    assert!(give(&open(&stand), &content()).0.is_err());
    assert!(stand.state().blobs.is_empty());
}

#[test]
fn what_is_sent_is_checked_before_the_registry_has_it() {
    for size in [5, LARGE] {
        let stand = Stand::new(|_, _| None);
        let blob =
            Descriptor { size: size as u64, ..Descriptor::from_content(media_type::LAYER, b"another") };
        let moved = AtomicU64::new(0);
        let given = open(&stand).give(&blob, &|_| Ok(Box::new(io::repeat(7))), &moved);
        assert_eq!(given.unwrap_err().word(), "digest_mismatch");
        assert_eq!(stand.asked("PUT"), 0);
    }
}

/// What refers to an image.
fn page(names: &[&str]) -> Vec<u8> {
    let one = |name: &&str| Descriptor::from_content(media_type::MANIFEST, name.as_bytes());
    to_json(&Index::new(names.iter().map(one).collect())).unwrap()
}

#[test]
fn pages_without_end_are_left() {
    let list = |stand: &Stand| open(stand).referrers(&Digest::sha256(b"image"));
    let stand = Stand::new(|asked, _| {
        let number = asked.query.len();
        asked.path.contains("referrers").then(|| {
            let next = format!("<?{}>; rel=\"next\"", "x".repeat(number.min(20) + 1));
            say(200).with("link", next).text(page(&["a"]))
        })
    });
    assert!(list(&stand).is_err());
    let stand = Stand::new(|asked, _| match (asked.path.contains("referrers"), &*asked.query) {
        (true, "") => Some(say(200).with("link", "<?last=b>; rel=\"next\"").text(page(&["a", "b"]))),
        (true, _) => Some(say(200).text(r#"{"schemaVersion":2,"manifests":null}"#)),
        _ => None,
    });
    assert_eq!(list(&stand).unwrap().len(), 2);
    let stand = Stand::new(|asked, _| {
        let first = asked.path.contains("referrers") && asked.query.is_empty();
        first.then(|| say(200).with("link", "<?last=a>; rel=\"next\"").text(page(&["a"])))
    });
    assert!(list(&stand).is_err(), "half a list is none");
}

/// A layout with an image of one large layer, under the name `1`.
fn layout() -> (tempfile::TempDir, oci::ImageSource) {
    let folder = tempfile::tempdir().unwrap();
    let layout = Layout::create(folder.path()).unwrap();
    let (config, layer) = (br#"{"rootfs":{"type":"layers","diff_ids":[]}}"#.to_vec(), content());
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
    let bytes = to_json(&manifest).unwrap();
    let root = Descriptor::from_content(media_type::MANIFEST, &bytes);
    layout.put_manifest(&root, &bytes).unwrap();
    layout.publish(&root, Some("1")).unwrap();
    let place = format!("oci:{}:1", folder.path().display()).parse::<oci::ImageLocation>().unwrap();
    (folder, place.open_source().unwrap())
}

#[test]
fn an_image_is_pushed_once_and_its_tag_comes_last() {
    let stand = Stand::new(|_, _| None);
    let (_folder, source) = layout();
    let push = || {
        let moved = Arc::new(AtomicU64::new(0));
        let report = registry::copy(&source, Target::Registry(&open(&stand)), Some("1"), 3, &moved).unwrap();
        (report.uploaded, report.skipped, moved.load(Ordering::Relaxed))
    };
    assert_eq!(push(), (2, 0, LARGE as u64 + 42));
    let log = std::mem::take(&mut stand.state().log);
    let last_blob = log.iter().rposition(|line| line.contains("PUT /v2/team/app/blobs")).unwrap();
    let manifest = log.iter().position(|line| line.contains("PUT /v2/team/app/manifests")).unwrap();
    assert!(last_blob < manifest, "{log:?}");
    assert_eq!(push(), (0, 2, 0));
    assert_eq!(stand.asked("PUT"), 0, "the second push writes nothing");
}

#[test]
fn a_registry_that_has_another_image_afterwards_is_found_out() {
    let stand = Stand::new(|asked, _| {
        let is_tag = asked.method == "HEAD" && asked.path.ends_with("/manifests/1");
        is_tag.then(|| say(200).with("docker-content-digest", Digest::sha256(b"another").to_string()))
    });
    let (_folder, source) = layout();
    let pushed = registry::copy(&source, Target::Registry(&open(&stand)), Some("1"), 3, &Arc::default());
    assert_eq!(pushed.unwrap_err().word(), "digest_mismatch");
}

#[test]
fn what_refers_to_an_image_is_kept_where_the_registry_does_not() {
    // A wrong call to some, nothing there to others.
    let stand = Stand::new(first(1, |asked, _| asked.path.contains("/referrers/").then(|| say(400))));
    let repository = open(&stand);
    let image = Descriptor::from_content(media_type::MANIFEST, b"{}");
    let push = |name: &str, instead_of: Option<&Digest>| {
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
        let bytes = to_json(&manifest).unwrap();
        let manifest = Descriptor::from_content(media_type::MANIFEST, &bytes);
        repository.push_manifest(&manifest, &bytes, manifest.digest.as_str(), instead_of).unwrap();
        manifest.digest
    };
    let names = || {
        let found = repository.referrers(&image.digest).unwrap();
        assert!(found.iter().all(|found| found.artifact_type.as_deref() == Some("text/x-signature")));
        found.iter().map(|found| found.annotations["name"].clone()).collect::<Vec<_>>()
    };
    let one = push("one", None);
    push("two", None);
    push("two", None);
    assert_eq!(names(), ["one", "two"]);
    push("three", Some(&one));
    assert_eq!(names(), ["two", "three"]);
    let kept = stand.state().manifests[&image.digest.as_str().replace(':', "-")].1.clone();
    assert_eq!(Index::parse(&kept).unwrap().manifests.len(), 2);
}

/// Pages of two tags, whatever is asked for; the last one is empty.
fn listed(asked: &Asked) -> Option<Reply> {
    let page = match asked.query.split("last=").nth(1) {
        _ if !asked.path.ends_with("/tags/list") => return None,
        None => r#"{"name":"team/app","tags":["1","2"]}"#,
        Some("2") => r#"{"tags":["2","10"]}"#,
        Some(_) => return Some(say(200).text(r#"{"tags":null}"#)),
    };
    let last = if page.contains("10") { "10" } else { "2" };
    Some(say(200).with("link", format!("</v2/team/app/tags/list?last={last}>; rel=\"next\"")).text(page))
}

#[test]
fn every_tag_is_listed_once_whatever_a_page_holds() {
    let stand = Stand::new(|asked, _| listed(asked));
    assert_eq!(open(&stand).tags().unwrap().unwrap(), ["1", "10", "2"]);
    assert_eq!(open(&Stand::new(|_, _| None)).tags().unwrap(), None, "there is no such repository");
}

#[test]
fn a_registry_that_refuses_long_pages_gives_its_own() {
    let stand = Stand::new(|asked, _| {
        let is_long = asked.query.contains("n=1000");
        if is_long {
            Some(say(400).text(r#"{"errors":[{"code":"PAGINATION_NUMBER_INVALID"}]}"#))
        } else {
            listed(asked)
        }
    });
    assert_eq!(open(&stand).tags().unwrap().unwrap().len(), 3);
}

#[test]
fn tags_are_waited_for_as_long_as_the_registry_asks() {
    let busy = |asked: &mut Asked, _: &mut State| {
        asked.query.contains("last=2").then(|| say(429).with("retry-after", "0"))
    };
    let busy = first(3, busy);
    let stand = Stand::new(move |asked, state| busy(asked, state).or_else(|| listed(asked)));
    assert_eq!(open(&stand).tags().unwrap().unwrap().len(), 3);
    // A part of the tags would choose an old one.
    let stand = Stand::new(|asked, _| {
        if asked.query.contains("last=2") { Some(say(429).with("retry-after", "0")) } else { listed(asked) }
    });
    assert_eq!(open(&stand).tags().unwrap_err().kind(), FaultKind::Unavailable);
}
