//! Keeps a copy of each public feed, and refreshes it with conditional requests.
//!
//! A feed has a directory with its files and `.state.json`. The state is written last, and dates the copy.

use std::collections::BTreeMap;
use std::fs;
use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant, SystemTime};

use cli::{Context, Error, Result};
use fault::FaultKind;
use files::{AtomicFile, Attributes, Lock};
use http_client::{Client, Request, Response};
use process::Retry;
use registry::login::RegistryConfig;
use serde::{Deserialize, Serialize};
use url::Url;

use crate::catalog::PublicFeed;
use crate::feeds::Feed;

const STATE_FILE: &str = ".state.json";
const STATE_VERSION: u64 = 1;
const MAX_REDIRECTS: usize = 5;
/// Size limit of a state, an index page or a mirror list.
const MAX_INDEX_BYTES: u64 = 4 << 20;
/// Size limit of a download, several times that of the largest feed.
const MAX_DOWNLOAD_BYTES: u64 = 8 << 30;

/// The stored description of a feed's copy.
#[derive(Default, Serialize, Deserialize)]
struct State {
    version: u64,
    /// The time at which the server last confirmed all files, in RFC 3339.
    checked_at: Option<String>,
    /// The validators of each file, by its name.
    files: BTreeMap<String, Validators>,
}

#[derive(Clone, Default, Serialize, Deserialize)]
struct Validators {
    etag: Option<String>,
    last_modified: Option<String>,
}

/// The HTTP client and the cache directory of a run.
pub(crate) struct Downloader {
    client: Client,
    /// The URL below which `https://HOST/PATH` is found as `HOST/PATH`.
    mirror: Option<Url>,
    retry: Retry,
    deadline: Instant,
    stall_timeout: Duration,
    dir: PathBuf,
    _lock: Lock,
}

impl Downloader {
    /// Creates the cache directory and locks it. The connection settings are those for registries.
    pub(crate) fn new(dir: &Path, mirror: Option<&str>, config: &RegistryConfig) -> Result<Self> {
        let mirror = mirror.map(Url::parse).transpose().invalid("reading --feed-mirror")?;
        if mirror
            .as_ref()
            .is_some_and(|url| url.password().is_some() || !matches!(url.scheme(), "http" | "https"))
        {
            return Err(Error::invalid(
                "reading --feed-mirror",
                "expected an HTTP or HTTPS URL without a password",
            ));
        }

        let context = format!("opening {}", dir.display());
        fs::create_dir_all(dir).context(&context)?;
        let retry = Retry::new(Duration::from_millis(200), Duration::from_secs(5));

        Ok(Self {
            client: Client::new(&config.http).context("using the certificates")?,
            mirror,
            retry: retry.max_attempts(config.max_attempts).deadline(config.deadline),
            deadline: config.deadline,
            stall_timeout: config.stall_timeout,
            dir: dir.to_owned(),
            _lock: Lock::acquire(&dir.join(".lock")).context(context)?,
        })
    }

    /// Downloads the files of a feed that have changed.
    pub(crate) fn refresh(&self, feed: &PublicFeed) -> Result<()> {
        let dir = self.dir.join(feed.name);
        let context = format!("writing {}", dir.display());
        fs::create_dir_all(&dir).context(&context)?;

        let checked_at = advisories::normalize_timestamp(&cli::rfc3339(SystemTime::now()).to_string());
        let mut cache =
            FeedCache { downloader: self, dir: &dir, previous: self.state(feed), files: BTreeMap::new() };
        feed.download(&mut cache)?;
        if cache.files.is_empty() {
            return Err(Error::invalid(format!("downloading {}", feed.name), "its index lists no file"));
        }

        let state = State { version: STATE_VERSION, checked_at, files: cache.files };
        let json = serde_json::to_vec(&state).invalid(&context)?;
        files::replace(&dir.join(STATE_FILE), &json, &Attributes::mode(0o644)).context(&context)?;
        let mut obsolete_names = cache.previous.files.keys().filter(|name| !state.files.contains_key(*name));
        obsolete_names.try_for_each(|name| files::remove(&dir.join(name))).context(context)
    }

    /// Returns the last complete copy of a feed, if there is one.
    pub(crate) fn cached(&self, feed: &PublicFeed) -> Option<Feed> {
        let state = self.state(feed);
        let paths = state.files.keys().map(|name| self.dir.join(feed.name).join(name)).collect();
        Some(Feed {
            name: feed.name.to_owned(),
            format: feed.format,
            paths,
            fetched_at: Some(state.checked_at?),
        })
    }

    /// Deletes a copy that cannot be parsed, which a conditional request would confirm for ever.
    pub(crate) fn discard(&self, feed: &PublicFeed) -> Result<()> {
        let dir = self.dir.join(feed.name);
        fs::remove_dir_all(&dir).context(format!("removing {}", dir.display()))
    }

    /// Reads the state of a feed. One that is missing or unreadable only costs a download.
    fn state(&self, feed: &PublicFeed) -> State {
        let json = files::read_versioned(&self.dir.join(feed.name).join(STATE_FILE), STATE_VERSION);
        json.ok().and_then(|json| serde_json::from_slice(&json).ok()).unwrap_or_default()
    }

    /// Sends a GET request and passes the response to `read`, retrying both.
    fn get<T>(
        &self,
        url: &str,
        validators: &Validators,
        mut read: impl FnMut(Response, &str) -> Result<T>,
    ) -> Result<T> {
        let url = match &self.mirror {
            Some(mirror) => {
                format!("{}/{}", mirror.as_str().trim_end_matches('/'), url.trim_start_matches("https://"))
            }
            None => url.to_owned(),
        };
        let context = format!("downloading {url}");
        cli::verbose(&context);

        let mut retry = self.retry.clone();
        loop {
            let response = self.follow_redirects(&url, validators);
            let retry_after = response.as_ref().ok().and_then(Response::retry_after);
            match response.context(&context).and_then(|response| read(response, &context)) {
                Err(error) if error.kind() == FaultKind::Unavailable && retry.wait(retry_after).is_ok() => {}
                result => return result,
            }
        }
    }

    fn follow_redirects(&self, url: &str, validators: &Validators) -> http_client::Result<Response> {
        let invalid = |reason: &str| http_client::Error::InvalidBody(reason.to_owned());
        let mut url = Url::parse(url).map_err(|_| invalid("an invalid URL"))?;
        for _ in 0..=MAX_REDIRECTS {
            let mut request = Request::get(url.as_str()).stall_timeout(self.stall_timeout);
            for (name, value) in
                [("if-none-match", &validators.etag), ("if-modified-since", &validators.last_modified)]
            {
                if let Some(value) = value {
                    request = request.header(name, value);
                }
            }

            let response = self.client.send(&request, self.deadline)?;
            if !matches!(response.status(), 301..=303 | 307 | 308) {
                return Ok(response);
            }

            let next = response.header("location").and_then(|location| url.join(location).ok());
            let next = next.ok_or_else(|| invalid("a redirect without a URL"))?;
            if url.scheme() == "https" && next.scheme() != "https" {
                return Err(invalid("a redirect to an address without TLS"));
            }
            url = next;
        }

        Err(invalid("too many redirects"))
    }
}

/// The directory of one feed during its refresh.
pub(crate) struct FeedCache<'a> {
    downloader: &'a Downloader,
    dir: &'a Path,
    previous: State,
    files: BTreeMap<String, Validators>,
}

impl FeedCache<'_> {
    /// Downloads an index, which is not kept.
    pub(crate) fn text(&self, url: &str) -> Result<String> {
        self.downloader.get(url, &Validators::default(), |response, context| {
            response.error_for_status().and_then(|response| response.text(MAX_INDEX_BYTES)).context(context)
        })
    }

    /// Adds a file to the feed.
    pub(crate) fn require(&mut self, url: &str) -> Result<()> {
        self.add(url, false)
    }

    /// Adds a file to the feed, unless the server has none and never had.
    pub(crate) fn add_if_present(&mut self, url: &str) -> Result<()> {
        self.add(url, true)
    }

    fn add(&mut self, url: &str, is_optional: bool) -> Result<()> {
        // The name keeps the extension, which selects the parser.
        let file_name = url
            .rsplit('/')
            .next()
            .unwrap_or_default()
            .replace(|c: char| !c.is_ascii_alphanumeric() && c != '.', "-");
        let name = format!("{}-{file_name}", &files::sha256_hex(url.as_bytes())[..12]);
        let path = self.dir.join(&name);
        let previous = self.previous.files.get(&name).filter(|_| path.exists());
        let validators =
            self.downloader.get(url, &previous.cloned().unwrap_or_default(), |response, context| {
                match response.status() {
                    304 if previous.is_some() => return Ok(previous.cloned()),
                    404 if is_optional && previous.is_none() => return Ok(None),
                    _ => {}
                }
                let header = |name| response.header(name).map(str::to_owned);
                let validators = Validators { etag: header("etag"), last_modified: header("last-modified") };
                save(response.error_for_status().context(context)?, &path, context)?;
                Ok(Some(validators))
            })?;
        self.files.extend(validators.map(|validators| (name, validators)));
        Ok(())
    }
}

/// Replaces a file with the body of a response, if all of it arrives.
fn save(response: Response, path: &Path, context: &str) -> Result<()> {
    let file = AtomicFile::create(path, &Attributes::mode(0o644)).context(context)?;
    let mut writer = io::BufWriter::with_capacity(1 << 18, file.file());
    let length =
        io::copy(&mut response.reader().take(MAX_DOWNLOAD_BYTES), &mut writer).unavailable(context)?;
    writer.flush().context(context)?;
    drop(writer);
    if length == MAX_DOWNLOAD_BYTES {
        return Err(Error::invalid(context, format!("larger than {} GiB", MAX_DOWNLOAD_BYTES >> 30)));
    }
    file.commit().context(context)
}
