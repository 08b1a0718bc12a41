//! The requests to a bucket.

use std::fs;
use std::io::{self, Read, Write};
use std::os::unix::fs::FileExt;
use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::{Credentials, UnsignedRequest};
use bytes::Bytes;
use fault::{Fault, FaultKind};
use http_client::{Client, Response, percent_encode};
use process::{Retry, StopSignal};

use crate::s3::{Error, Result};

/// The maximum size of an object that is read into memory.
const MAX_READ_BYTES: u64 = 256 << 20;

/// Connection settings for a bucket.
#[derive(Clone, Debug)]
pub struct Options {
    /// The credentials, region, endpoint and transport.
    pub aws: crate::Options,
    /// The maximum number of attempts at a request.
    pub max_attempts: u32,
    /// The shutdown signal. Requests are not retried once it is set.
    pub stop: Arc<StopSignal>,
}

/// The result of creating an object only if it does not exist.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CreateOutcome {
    /// The name was free, and now has the content.
    Created,
    /// The name exists, and its content was left unchanged.
    AlreadyExists,
}

/// The objects under a key prefix of a bucket. Their names are relative to that prefix.
#[derive(Debug)]
pub struct Bucket {
    options: Options,
    client: Client,
    /// The server's base URL, `https://HOST`.
    base_url: String,
    /// `/BUCKET` for path-style addressing, or empty if the bucket is part of the host name.
    root_path: String,
    prefix: String,
}

/// The part size of multipart uploads, which are used for larger files. Amazon S3 requires at least 5 MiB.
const PART_BYTES: u64 = 16 << 20;

/// The maximum size of a response body other than an object's content.
const MAX_RESPONSE_BYTES: u64 = 16 << 20;
/// The backoff before the first retry, before jitter. It doubles up to `MAX_BACKOFF`.
const INITIAL_BACKOFF: Duration = Duration::from_millis(200);
const MAX_BACKOFF: Duration = Duration::from_secs(5);

/// The number of times that a write is repeated with the object's new `ETag`.
const MAX_CONDITIONAL_WRITES: u32 = 3;

/// An S3 request before it is signed.
struct S3Request<'a> {
    method: &'a str,
    /// The object's key relative to the prefix, or `None` for a request on the bucket.
    name: Option<&'a str>,
    query: &'a [(&'a str, &'a str)],
    body: Bytes,
    /// The start of the byte range to read.
    range_start: u64,
    /// The exclusive end of the byte range, or `None` to read to the end.
    range_end: Option<u64>,
    /// Whether to write only if the key does not exist (`If-None-Match: *`).
    if_absent: bool,
    /// The `ETag` that the object must have to be replaced (`If-Match`).
    if_match: Option<&'a str>,
}

/// A response whose body has been read completely.
struct S3Response {
    status: u16,
    etag: String,
    body: String,
}

impl<'a> S3Request<'a> {
    fn new(method: &'a str, name: &'a str) -> Self {
        Self {
            method,
            name: Some(name),
            query: &[],
            body: Bytes::new(),
            range_start: 0,
            range_end: None,
            if_absent: false,
            if_match: None,
        }
    }
}

impl Bucket {
    /// Creates a client for `BUCKET/PREFIX` without connecting.
    pub fn new(location: &str, options: Options) -> Result<Self> {
        let (bucket, prefix) = location.split_once('/').unwrap_or((location, ""));
        let prefix = prefix.trim_matches('/');
        let is_bucket_char = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || matches!(c, '.' | '-');
        let is_valid_bucket = (3..=63).contains(&bucket.len()) && bucket.chars().all(is_bucket_char);
        let is_invalid_prefix = prefix
            .split('/')
            .any(|component| matches!(component, "." | "..") || (component.is_empty() && !prefix.is_empty()));
        if !is_valid_bucket || is_invalid_prefix || prefix.chars().any(char::is_control) {
            return Err(Error::InvalidUrl(format!("s3://{bucket}/{prefix}")));
        }

        let endpoint = options.aws.endpoint_url(crate::S3).map_err(|_| Error::InvalidEndpoint)?;
        // Amazon's wildcard certificate matches only one label, so a bucket name with dots needs path-style
        // addressing.
        let is_path_style = options.aws.variant.is_path_style.unwrap_or(options.aws.endpoint.is_some())
            || bucket.contains('.');
        let (base_url, root_path) = if is_path_style {
            (endpoint, format!("/{bucket}"))
        } else {
            (endpoint.replacen("://", &format!("://{bucket}."), 1), String::new())
        };
        let client = Client::new(&options.aws.http)
            .map_err(|source| Error::Request { url: base_url.clone(), source })?;
        let prefix = if prefix.is_empty() { String::new() } else { format!("{prefix}/") };
        Ok(Self { options, client, base_url, root_path, prefix })
    }

    /// Creates an object with the content of a file, unless it exists.
    pub fn upload(&self, file: &fs::File, name: &str) -> Result<CreateOutcome> {
        let length = file.metadata().map_err(Error::File)?.len();
        let read_part = |offset: u64| -> Result<Bytes> {
            let mut buffer = vec![0; usize::try_from(PART_BYTES.min(length - offset)).unwrap_or(usize::MAX)];
            file.read_exact_at(&mut buffer, offset).map_err(Error::File).map(|()| buffer.into())
        };
        if length <= PART_BYTES {
            self.put_if_absent(name, read_part(0)?)
        } else {
            self.multipart_upload(name, length, read_part)
        }
    }

    fn multipart_upload(
        &self,
        name: &str,
        length: u64,
        read_part: impl Fn(u64) -> Result<Bytes>,
    ) -> Result<CreateOutcome> {
        let initiate_request = S3Request { query: &[("uploads", "")], ..S3Request::new("POST", name) };
        let response_body = self.fetch_text(&initiate_request, name)?;
        let upload_id =
            element_text(&response_body, "UploadId").ok_or_else(|| self.malformed_response(name))?;
        let outcome = self.upload_parts(name, &upload_id, length, read_part);
        if !matches!(outcome, Ok(CreateOutcome::Created)) {
            // Abort the upload, because unfinished parts are billed. If the abort fails, the earlier error is
            // the one to report.
            let query = [("uploadId", &*upload_id)];
            let _ = self.send(&S3Request { query: &query, ..S3Request::new("DELETE", name) });
        }

        outcome
    }

    fn upload_parts(
        &self,
        name: &str,
        upload_id: &str,
        length: u64,
        read_part: impl Fn(u64) -> Result<Bytes>,
    ) -> Result<CreateOutcome> {
        let mut completion = String::from("<CompleteMultipartUpload>");
        for (number, offset) in (1..).zip((0..length).step_by(usize::try_from(PART_BYTES).unwrap_or(1))) {
            let number: u32 = number;
            let number = number.to_string();
            let query = [("partNumber", &*number), ("uploadId", upload_id)];
            let request =
                S3Request { query: &query, body: read_part(offset)?, ..S3Request::new("PUT", name) };
            let response = self.send_expecting_success(&request, name)?;
            let etag = response.etag.replace('&', "&amp;").replace('<', "&lt;");
            completion
                .push_str(&format!("<Part><PartNumber>{number}</PartNumber><ETag>{etag}</ETag></Part>"));
        }

        completion.push_str("</CompleteMultipartUpload>");
        let query = [("uploadId", upload_id)];
        let request = S3Request {
            query: &query,
            body: completion.into(),
            if_absent: true,
            ..S3Request::new("POST", name)
        };

        let response = self.send(&request)?;
        match response.status {
            // Precondition Failed: `If-None-Match` has found an object.
            412 => Ok(CreateOutcome::AlreadyExists),
            // The response to an earlier attempt was lost. The object exists, written by this or another
            // writer.
            404 if self.exists(name)? => Ok(CreateOutcome::AlreadyExists),
            _ => {
                // S3 may send status 200 and still report an error in the body.
                match element_text(&self.require_success(response, name)?.body, "Code") {
                    None => Ok(CreateOutcome::Created),
                    Some(code) => Err(Error::UnexpectedResponse { url: self.object_url(name), reason: code }),
                }
            }
        }
    }

    fn exists(&self, name: &str) -> Result<bool> {
        let response = self.send(&S3Request::new("HEAD", name))?;
        if response.status == 404 { Ok(false) } else { self.require_success(response, name).map(|_| true) }
    }

    /// Creates a small object, unless it exists.
    pub fn create(&self, name: &str, content: &[u8]) -> Result<CreateOutcome> {
        self.put_if_absent(name, Bytes::copy_from_slice(content))
    }

    fn put_if_absent(&self, name: &str, body: Bytes) -> Result<CreateOutcome> {
        let request = S3Request { body, if_absent: true, ..S3Request::new("PUT", name) };
        let response = self.send(&request)?;
        if response.status == 412 {
            Ok(CreateOutcome::AlreadyExists)
        } else {
            self.require_success(response, name).map(|_| CreateOutcome::Created)
        }
    }

    /// Writes a small object, replacing any existing one.
    pub fn replace(&self, name: &str, content: &[u8]) -> Result<()> {
        self.send_expecting_success(
            &S3Request { body: Bytes::copy_from_slice(content), ..S3Request::new("PUT", name) },
            name,
        )
        .map(|_| ())
    }

    /// Like [`Self::replace`], but a request that the server executes after its timeout cannot undo a later write.
    pub fn replace_in_order(&self, name: &str, content: &[u8]) -> Result<()> {
        for _ in 0..MAX_CONDITIONAL_WRITES {
            let current = self.send(&S3Request::new("HEAD", name))?;
            let etag =
                if current.status == 404 { None } else { Some(self.require_success(current, name)?.etag) };
            let request = S3Request {
                body: Bytes::copy_from_slice(content),
                if_absent: etag.is_none(),
                if_match: etag.as_deref(),
                ..S3Request::new("PUT", name)
            };

            match self.send(&request) {
                Ok(response) if response.status == 412 => {}
                Err(Error::Request { source: http_client::Error::Status { status: 501, .. }, .. }) => break,
                response => return self.require_success(response?, name).map(drop),
            }
        }

        // Not every server supports `If-Match` for a write.
        self.replace(name, content)
    }

    /// Reads a small object; `None` if it does not exist.
    pub fn read_object(&self, name: &str) -> Result<Option<Vec<u8>>> {
        self.with_retries(|credentials| {
            let response = self.send_once(&S3Request::new("GET", name), credentials)?;
            if response.status() == 404 {
                let error_body = response.text(MAX_RESPONSE_BYTES).unwrap_or_default();
                return match element_text(&error_body, "Code") {
                    Some(code) if code != "NoSuchKey" => {
                        Err(Error::UnexpectedResponse { url: self.object_url(name), reason: code })
                    }
                    _ => Ok(None),
                };
            }
            let body = response.error_for_status().and_then(|response| response.bytes(MAX_READ_BYTES));
            body.map(Some).map_err(self.request_error(name))
        })
    }

    /// Copies an object whose size is `bytes` in parts, each with its own retries. Returns whether it exists.
    pub fn download(&self, name: &str, bytes: u64, mut file: impl Write) -> Result<bool> {
        for offset in (0..bytes).step_by(usize::try_from(PART_BYTES).unwrap_or(1)) {
            match self.read_range(name, offset, Some(bytes.min(offset + PART_BYTES))) {
                Err(Error::Request {
                    source: http_client::Error::Status { status: 404, text, .. }, ..
                }) if text.starts_with("NoSuchKey") => {
                    return Ok(false);
                }
                part => file.write_all(&part?).map_err(Error::File)?,
            }
        }

        Ok(true)
    }

    /// Passes the content of an object to `read`, from its start again after each transient error.
    pub fn stream<T>(&self, name: &str, read: impl Fn(&mut dyn Read) -> io::Result<T>) -> Result<T> {
        self.with_retries(|credentials| {
            let response = self.send_once(&S3Request::new("GET", name), credentials)?.error_for_status();
            read(&mut response.map_err(self.request_error(name))?.reader()).map_err(|error| {
                Error::UnexpectedResponse { url: self.object_url(name), reason: error.to_string() }
            })
        })
    }

    /// Returns the first name that starts with `prefix` and sorts after `after`.
    pub fn first_after(&self, prefix: &str, after: &str) -> Result<Option<String>> {
        let [key_prefix, start] = [prefix, after].map(|name| format!("{}{name}", self.prefix));
        let query =
            [("list-type", "2"), ("max-keys", "1"), ("prefix", &*key_prefix), ("start-after", &*start)];
        let page =
            self.fetch_text(&S3Request { name: None, query: &query, ..S3Request::new("GET", "") }, "")?;
        Ok(element_text(&page, "Key").and_then(|key| key.strip_prefix(&self.prefix).map(str::to_owned)))
    }

    /// Removes an object. A missing one is no error.
    pub fn remove(&self, name: &str) -> Result<()> {
        let response = self.send(&S3Request::new("DELETE", name))?;
        if response.status == 404 { Ok(()) } else { self.require_success(response, name).map(|_| ()) }
    }

    /// Reads an object from `range_start` up to `range_end`, or to its last byte if `range_end` is `None`.
    pub fn read_range(&self, name: &str, range_start: u64, range_end: Option<u64>) -> Result<Vec<u8>> {
        self.with_retries(|credentials| {
            let response = self
                .send_once(&S3Request { range_start, range_end, ..S3Request::new("GET", name) }, credentials)?
                .error_for_status();
            response.and_then(|response| response.bytes(MAX_READ_BYTES)).map_err(self.request_error(name))
        })
    }

    /// Lists the names that start with `prefix`, with their sizes.
    pub fn list(&self, prefix: &str) -> Result<Vec<(String, u64)>> {
        let mut keys = Vec::new();
        self.list_pages(&[("list-type", "2"), ("prefix", &format!("{}{prefix}", self.prefix))], |page| {
            let sizes = page_texts(page, "Size").map(|size| size.parse().unwrap_or_default());
            let objects = page_texts(page, "Key").zip(sizes);
            keys.extend(
                objects.filter_map(|(key, bytes)| Some((key.strip_prefix(&self.prefix)?.to_owned(), bytes))),
            );
        })?;
        Ok(keys)
    }

    /// Lists the names of the directories in `parent`, which is empty for the top, or ends with a slash.
    pub fn list_directories(&self, parent: &str) -> Result<Vec<String>> {
        let parent = format!("{}{parent}", self.prefix);
        let mut names = Vec::new();
        self.list_pages(&[("delimiter", "/"), ("list-type", "2"), ("prefix", &parent)], |page| {
            let directories = page_texts(page, "Prefix")
                .filter_map(|prefix| prefix.strip_prefix(&parent)?.strip_suffix('/'));
            names.extend(directories.map(str::to_owned));
        })?;
        Ok(names)
    }

    fn list_pages(&self, query: &[(&str, &str)], mut on_page: impl FnMut(&xml::Document)) -> Result<()> {
        let mut continuation: Option<String> = None;
        loop {
            let mut query = query.to_vec();
            if let Some(token) = &continuation {
                query.insert(0, ("continuation-token", token));
            }

            let page =
                self.fetch_text(&S3Request { name: None, query: &query, ..S3Request::new("GET", "") }, "")?;

            // The keys of foreign objects may have characters that XML forbids.
            let sanitized_page = xml::replace_invalid_chars(&page);
            let document = xml::parse(sanitized_page.as_ref().unwrap_or(&page).trim_start());
            on_page(&document.map_err(|_| self.malformed_response(""))?);
            continuation = element_text(&page, "NextContinuationToken");
            if element_text(&page, "IsTruncated").as_deref() != Some("true") {
                return Ok(());
            }
            if continuation.is_none() {
                return Err(self.malformed_response(""));
            }
        }
    }

    /// Sends a request and returns the body of its successful response.
    fn fetch_text(&self, request: &S3Request, name: &str) -> Result<String> {
        self.send_expecting_success(request, name).map(|response| response.body)
    }

    fn send_expecting_success(&self, request: &S3Request, name: &str) -> Result<S3Response> {
        self.require_success(self.send(request)?, name)
    }

    fn require_success(&self, response: S3Response, name: &str) -> Result<S3Response> {
        let S3Response { status, body, .. } = response;
        match status {
            200..300 => Ok(S3Response { body, ..response }),
            _ => Err(self.request_error(name)(http_client::Error::Status {
                status,
                retry_after: None,
                text: body,
            })),
        }
    }

    /// Sends a request, retrying transient failures, and returns the first response that a retry would not
    /// improve.
    fn send(&self, request: &S3Request) -> Result<S3Response> {
        let name = request.name.unwrap_or_default();
        self.with_retries(|credentials| {
            let response = self.send_once(request, credentials)?;
            let status = response.status();
            let retry_after = response.retry_after();
            let etag = response.header("etag").unwrap_or_default().to_owned();
            let proxy =
                if status >= 400 { response.answering_proxy().map(ToString::to_string) } else { None };
            let mut response_body = response.text(MAX_RESPONSE_BYTES).map_err(self.request_error(name))?;

            if !response_body.contains("<Code>")
                && let Some(proxy) = proxy
            {
                response_body = format!("through the proxy {proxy}");
            }

            match status {
                // Another conditional write to the same key is in progress.
                409 => Err(Error::UnexpectedResponse {
                    url: self.object_url(name),
                    reason: "another writer is active".to_owned(),
                }),
                // Amazon S3 also uses 400 for a request body that arrived too slowly.
                400 | 403 | 408 | 429 | 500.. => Err(self.request_error(name)(http_client::Error::Status {
                    status,
                    retry_after,
                    text: response_body,
                })),
                _ => Ok(S3Response { status, etag, body: response_body }),
            }
        })
    }

    /// Makes an attempt with the current credentials, and retries it after transient errors.
    fn with_retries<T>(&self, mut attempt: impl FnMut(&Credentials) -> Result<T>) -> Result<T> {
        // The response to a HEAD request has no body, and so no code. It may be a rejection too.
        let is_rejection = |error: &Error| {
            error.code().is_some_and(|code| code.is_empty() || crate::is_stale_credentials_code(code))
        };
        Retry::new(INITIAL_BACKOFF, MAX_BACKOFF)
            .stop(&*self.options.stop)
            .max_attempts(self.options.max_attempts)
            .run_if(is_retryable, || self.options.aws.credentials.with_renewal(is_rejection, &mut attempt)?)
    }

    fn send_once(&self, s3_request: &S3Request, credentials: &Credentials) -> Result<Response> {
        let path = match s3_request.name {
            Some(name) => {
                format!("{}/{}", self.root_path, percent_encode(&format!("{}{name}", self.prefix), "/"))
            }
            None => format!("{}/", self.root_path),
        };

        let query =
            s3_request.query.iter().map(|(name, value)| format!("{name}={}", percent_encode(value, "")));
        let query = query.collect::<Vec<_>>().join("&");
        let last_byte = s3_request.range_end.map_or_default(|end| end.saturating_sub(1).to_string());
        let range = format!("bytes={}-{last_byte}", s3_request.range_start);
        let extra_headers: &[(&str, &str)] = match s3_request {
            S3Request { if_absent: true, .. } => &[("if-none-match", "*")],
            S3Request { if_match: Some(etag), .. } => &[("if-match", *etag)],
            S3Request { method: "PUT", name: Some(name), .. } if name.rsplit('.').next() == Some("html") => {
                &[("content-type", "text/html; charset=utf-8")]
            }
            S3Request { range_start: 1.., .. } | S3Request { range_end: Some(_), .. } => &[("range", &range)],
            _ => &[],
        };

        let separator = if query.is_empty() { "" } else { "?" };
        let request = UnsignedRequest {
            service: "s3",
            method: s3_request.method,
            url: &format!("{}{path}{separator}{query}", self.base_url),
            headers: extra_headers,
            body: s3_request.body.clone(),
        };

        let name = s3_request.name.unwrap_or_default();
        let crate::Options { region, request_timeout, .. } = &self.options.aws;
        let response = request
            .sign(credentials, region)
            .and_then(|request| self.client.send(&request, Instant::now() + *request_timeout))
            .map_err(self.request_error(name))?;

        match response.header("x-amz-bucket-region") {
            Some(bucket_region) if bucket_region != region && matches!(response.status(), 301 | 400) => {
                Err(Error::WrongRegion { url: self.object_url(name), region: bucket_region.to_owned() })
            }
            _ => Ok(response),
        }
    }

    /// Returns the URL of an object.
    pub fn object_url(&self, name: &str) -> String {
        format!("{}{}/{}{name}", self.base_url, self.root_path, self.prefix)
    }

    fn request_error(&self, name: &str) -> impl FnOnce(http_client::Error) -> Error {
        let url = self.object_url(name);
        move |source| Error::Request { url, source: simplify_s3_error(source) }
    }

    fn malformed_response(&self, name: &str) -> Error {
        Error::UnexpectedResponse { url: self.object_url(name), reason: "unexpected answer".to_owned() }
    }
}

/// Returns whether a retry could help. Amazon S3 reports a slow request body as 400 `RequestTimeout`.
fn is_retryable(error: &Error) -> bool {
    match error {
        Error::Request { source: http_client::Error::Status { status: 400, text, .. }, .. } => {
            text.contains("RequestTimeout")
        }
        Error::Request { source: http_client::Error::InvalidBody(_), .. } => true,
        other => other.kind() == FaultKind::Unavailable,
    }
}

/// Returns the text of the first element called `name`, also if the rest of the body is cut off.
fn element_text(body: &str, name: &str) -> Option<String> {
    let element = &body[body.find(&format!("<{name}>"))?..];
    let end_tag = format!("</{name}>");
    let document = xml::parse(&element[..element.find(&end_tag)? + end_tag.len()]).ok()?;
    Some(document.root_element().text().unwrap_or_default().to_owned())
}

/// Returns the text of every element called `name`, in document order.
fn page_texts<'a>(page: &'a xml::Document, name: &'a str) -> impl Iterator<Item = &'a str> {
    page.descendants()
        .filter(move |node| node.tag_name().name() == name)
        .map(|node| node.text().unwrap_or_default())
}

/// Replaces the XML body of an S3 error with its code and message.
fn simplify_s3_error(error: http_client::Error) -> http_client::Error {
    match error {
        http_client::Error::Status { status, retry_after, text } => {
            // The body may be truncated, but the code comes first.
            let summary = element_text(&text, "Code").map(|code| match element_text(&text, "Message") {
                Some(message) => format!("{code}: {message}"),
                None => code,
            });
            http_client::Error::Status { status, retry_after, text: summary.unwrap_or(text) }
        }
        other => other,
    }
}
