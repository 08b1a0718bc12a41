//! An in-memory registry with fault injection.

use std::collections::BTreeMap;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::{Arc, Mutex, MutexGuard};
use std::thread;

use oci::{Digest, Reference};
use registry::login::RegistryConfig;
use registry::{Permission, Registries, Repository};

/// The registry's content and request log.
#[derive(Default)]
pub(crate) struct RegistryState {
    pub(crate) blobs: BTreeMap<String, Vec<u8>>,
    /// The media type and content of each manifest, by tag and by digest.
    pub(crate) manifests: BTreeMap<String, (String, Vec<u8>)>,
    pub(crate) uploads: Vec<Vec<u8>>,
    /// Method and target of each request.
    pub(crate) log: Vec<String>,
}

/// A request whose body has not been read yet.
pub(crate) struct MockRequest {
    pub(crate) method: String,
    pub(crate) path: String,
    pub(crate) query: String,
    pub(crate) head: String,
    unread_bytes: usize,
    stream: BufReader<TcpStream>,
}

impl MockRequest {
    pub(crate) fn header(&self, name: &str) -> Option<&str> {
        let prefix = format!("{name}: ");
        let line = self.head.lines().find(|line| line.to_lowercase().starts_with(&prefix))?;
        Some(line[prefix.len()..].trim())
    }

    /// Reads at most `max_bytes` of the body.
    pub(crate) fn body(&mut self, max_bytes: usize) -> Vec<u8> {
        let mut body = vec![0; self.unread_bytes.min(max_bytes)];
        self.stream.read_exact(&mut body).unwrap_or_default();
        self.unread_bytes -= body.len();
        body
    }
}

pub(crate) enum Reply {
    Complete {
        status: u16,
        headers: Vec<(&'static str, String)>,
        body: Vec<u8>,
    },
    /// A response head and part of its body, after which the connection is closed.
    Truncated {
        head: String,
        body: Vec<u8>,
    },
}

pub(crate) fn respond(status: u16) -> Reply {
    Reply::Complete { status, headers: Vec::new(), body: Vec::new() }
}

impl Reply {
    pub(crate) fn with_header(mut self, name: &'static str, value: impl Into<String>) -> Self {
        if let Self::Complete { headers, .. } = &mut self {
            headers.push((name, value.into()));
        }
        self
    }

    pub(crate) fn with_body(mut self, text: impl Into<Vec<u8>>) -> Self {
        if let Self::Complete { body, .. } = &mut self {
            *body = text.into();
        }
        self
    }
}

/// A running mock registry.
pub(crate) struct MockRegistry {
    pub(crate) address: SocketAddr,
    state: Arc<Mutex<RegistryState>>,
}

impl MockRegistry {
    /// Starts a registry. `fault` sees each request first and may override the response.
    pub(crate) fn new(
        fault: impl Fn(&mut MockRequest, &mut RegistryState) -> Option<Reply> + Send + Sync + 'static,
    ) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        let state = Arc::new(Mutex::new(RegistryState::default()));
        let shared_state = Arc::clone(&state);
        let fault = Arc::new(fault);
        thread::spawn(move || {
            for stream in listener.incoming().flatten() {
                let state = Arc::clone(&shared_state);
                let fault = Arc::clone(&fault);
                thread::spawn(move || serve(stream, &state, &*fault));
            }
        });
        Self { address, state }
    }

    pub(crate) fn state(&self) -> MutexGuard<'_, RegistryState> {
        self.state.lock().unwrap()
    }

    /// Counts the logged requests that contain `part`.
    pub(crate) fn request_count(&self, part: &str) -> usize {
        self.state().log.iter().filter(|line| line.contains(part)).count()
    }

    pub(crate) fn name(&self) -> String {
        self.address.to_string()
    }

    pub(crate) fn config(&self) -> RegistryConfig {
        RegistryConfig { plain_http_hosts: vec![self.name()], ..RegistryConfig::for_tests() }
    }

    /// Opens the repository `team/app`.
    pub(crate) fn repository(&self, config: RegistryConfig) -> registry::Result<Repository> {
        let reference: Reference = format!("{}/team/app", self.name()).parse().unwrap();
        Registries::new(config)?.repository(&reference, Permission::Push)
    }
}

fn serve(
    stream: TcpStream,
    state: &Mutex<RegistryState>,
    fault: &(dyn Fn(&mut MockRequest, &mut RegistryState) -> Option<Reply> + Send + Sync),
) {
    let mut writer = stream.try_clone().unwrap();
    let mut stream = BufReader::new(stream);
    loop {
        let mut head = String::new();
        while !head.ends_with("\r\n\r\n") {
            if stream.read_line(&mut head).unwrap_or_default() == 0 {
                return;
            }
        }

        let mut request_line_parts = head.split(' ');
        let method = request_line_parts.next().unwrap().to_owned();
        let target = request_line_parts.next().unwrap().to_owned();
        let (path, query) = target.split_once('?').unwrap_or((&target, ""));
        let path = path.to_owned();
        let query = query.to_owned();
        let mut request = MockRequest { method, path, query, head, unread_bytes: 0, stream };
        request.unread_bytes = request.header("content-length").map_or(0, |length| length.parse().unwrap());

        let reply = {
            let mut state = state.lock().unwrap();
            state.log.push(format!("{} {target}", request.method));
            fault(&mut request, &mut state).unwrap_or_else(|| handle_request(&mut request, &mut state))
        };

        let is_head = request.method == "HEAD";
        let all_read = request.unread_bytes == 0;
        match reply {
            Reply::Truncated { head, body } => {
                let _ = writer.write_all(&[head.as_bytes(), &body].concat());
                return;
            }
            Reply::Complete { status, headers, body } => {
                let mut response_head = format!("HTTP/1.1 {status} .\r\n");
                if !headers.iter().any(|(name, _)| *name == "content-length") {
                    response_head += &format!("content-length: {}\r\n", body.len());
                }
                for (name, value) in &headers {
                    response_head += &format!("{name}: {value}\r\n");
                }

                let body = if is_head { &[] } else { &*body };
                let write_result = writer.write_all(&[response_head.as_bytes(), b"\r\n", body].concat());
                if write_result.is_err() {
                    return;
                }
                if !all_read {
                    // Closing with unread data would reset the connection and discard the response (RFC 9112
                    // §9.6).
                    let _ = writer.shutdown(Shutdown::Write);
                    let _ = io::copy(&mut request.stream, &mut io::sink());
                    return;
                }
            }
        }

        stream = request.stream;
    }
}

/// Responds as a correct registry would.
fn handle_request(request: &mut MockRequest, state: &mut RegistryState) -> Reply {
    let Some(api_path) = request.path.strip_prefix("/v2/team/app/").map(str::to_owned) else {
        return respond(200);
    };
    let (kind, name) = api_path.split_once('/').unwrap_or((&api_path, ""));

    match (&*request.method, kind, name) {
        ("GET" | "HEAD", "manifests", name) => match state.manifests.get(name) {
            Some((media_type, text)) => {
                let digest = Digest::sha256(text);
                respond(200)
                    .with_header("content-type", media_type)
                    .with_header("docker-content-digest", digest.to_string())
                    .with_body(text.clone())
            }
            None => respond(404),
        },
        ("PUT", "manifests", name) => {
            let media_type = request.header("content-type").unwrap_or_default().to_owned();
            let manifest_bytes = request.body(usize::MAX);
            let digest = Digest::sha256(&manifest_bytes);
            state.manifests.insert(digest.to_string(), (media_type.clone(), manifest_bytes.clone()));
            state.manifests.insert(name.to_owned(), (media_type, manifest_bytes));
            respond(201).with_header("docker-content-digest", digest.to_string())
        }
        ("POST", "blobs", "uploads/") => {
            state.uploads.push(Vec::new());
            upload_status(202, state.uploads.len() - 1, state)
        }
        (method, "blobs", name) => match name.strip_prefix("uploads/") {
            Some(number) => {
                handle_upload(method.to_owned().as_str(), number.parse().unwrap(), request, state)
            }
            None => serve_blob(request, state.blobs.get(name)),
        },
        _ => respond(404),
    }
}

fn handle_upload(method: &str, number: usize, request: &mut MockRequest, state: &mut RegistryState) -> Reply {
    match method {
        "GET" => upload_status(204, number, state),
        "PATCH" => {
            let offset: usize =
                request.header("content-range").unwrap().split('-').next().unwrap().parse().unwrap();
            if offset != state.uploads[number].len() {
                return upload_status(416, number, state);
            }
            let body = request.body(usize::MAX);
            state.uploads[number].extend(body);
            upload_status(202, number, state)
        }
        "PUT" => {
            let body = request.body(usize::MAX);
            state.uploads[number].extend(body);
            let digest = Digest::sha256(&state.uploads[number]).to_string();
            if !request.query.replace("%3A", ":").contains(&digest) {
                return respond(400)
                    .with_body(r#"{"errors":[{"code":"DIGEST_INVALID","message":"it is another"}]}"#);
            }
            let content = std::mem::take(&mut state.uploads[number]);
            state.blobs.insert(digest.clone(), content);
            respond(201).with_header("docker-content-digest", digest)
        }
        _ => respond(204),
    }
}

/// Builds a response with an upload's location and received range.
fn upload_status(status: u16, number: usize, state: &RegistryState) -> Reply {
    let last_offset = state.uploads[number].len().saturating_sub(1);
    respond(status)
        .with_header("location", format!("/v2/team/app/blobs/uploads/{number}"))
        .with_header("range", format!("0-{last_offset}"))
}

fn serve_blob(request: &MockRequest, stored: Option<&Vec<u8>>) -> Reply {
    let Some(content) = stored else { return respond(404) };
    match request
        .header("range")
        .and_then(|range| range.strip_prefix("bytes=")?.split('-').next()?.parse().ok())
    {
        Some(offset) => {
            let range = format!("bytes {offset}-{}/{}", content.len() - 1, content.len());
            respond(206).with_header("content-range", range).with_body(&content[offset..])
        }
        None => respond(200).with_body(content.clone()),
    }
}
