//! A registry in memory that can be told to misbehave.

use std::collections::BTreeMap;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::{Arc, Mutex, MutexGuard};
use std::thread;
use std::time::{Duration, Instant};

use oci::{Digest, Reference};
use registry::login::{Access, Logins};
use registry::{Aim, Registries, Repository};

/// What it has, and what it was asked.
#[derive(Default)]
pub(crate) struct State {
    pub(crate) blobs: BTreeMap<String, Vec<u8>>,
    /// Media type and text, by tag and by digest.
    pub(crate) manifests: BTreeMap<String, (String, Vec<u8>)>,
    pub(crate) uploads: Vec<Vec<u8>>,
    /// Method and target of each request.
    pub(crate) log: Vec<String>,
}

/// One request; its body is still on its way.
pub(crate) struct Asked {
    pub(crate) method: String,
    pub(crate) path: String,
    pub(crate) query: String,
    pub(crate) head: String,
    left: usize,
    stream: BufReader<TcpStream>,
}

impl Asked {
    pub(crate) fn header(&self, name: &str) -> Option<&str> {
        let wanted = format!("{name}: ");
        let line = self.head.lines().find(|line| line.to_lowercase().starts_with(&wanted))?;
        Some(line[wanted.len()..].trim())
    }

    /// At most so many bytes of the body.
    pub(crate) fn body(&mut self, most: usize) -> Vec<u8> {
        let mut body = vec![0; self.left.min(most)];
        self.stream.read_exact(&mut body).unwrap_or_default();
        self.left -= body.len();
        body
    }
}

/// What comes back.
pub(crate) enum Reply {
    Answer {
        status: u16,
        headers: Vec<(&'static str, String)>,
        body: Vec<u8>,
    },
    /// The head of an answer and a part of its body; then the connection is gone.
    Cut {
        head: String,
        body: Vec<u8>,
    },
}

pub(crate) fn say(status: u16) -> Reply {
    Reply::Answer { status, headers: Vec::new(), body: Vec::new() }
}

impl Reply {
    pub(crate) fn with(mut self, name: &'static str, value: impl Into<String>) -> Self {
        if let Self::Answer { headers, .. } = &mut self {
            headers.push((name, value.into()));
        }
        self
    }

    pub(crate) fn text(mut self, text: impl Into<Vec<u8>>) -> Self {
        if let Self::Answer { body, .. } = &mut self {
            *body = text.into();
        }
        self
    }
}

/// The registry.
pub(crate) struct Stand {
    pub(crate) address: SocketAddr,
    state: Arc<Mutex<State>>,
}

impl Stand {
    /// Starts one. `fault` may answer in its place.
    pub(crate) fn new(
        fault: impl Fn(&mut Asked, &mut State) -> Option<Reply> + Send + Sync + 'static,
    ) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        let state = Arc::new(Mutex::new(State::default()));
        let (shared, fault) = (Arc::clone(&state), Arc::new(fault));
        thread::spawn(move || {
            for stream in listener.incoming().flatten() {
                let (state, fault) = (Arc::clone(&shared), Arc::clone(&fault));
                thread::spawn(move || serve(stream, &state, &*fault));
            }
        });
        Self { address, state }
    }

    pub(crate) fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap()
    }

    /// How often something like this was asked for.
    pub(crate) fn asked(&self, part: &str) -> usize {
        self.state().log.iter().filter(|line| line.contains(part)).count()
    }

    pub(crate) fn name(&self) -> String {
        self.address.to_string()
    }

    pub(crate) fn access(&self) -> Access {
        Access {
            logins: Logins::default(),
            authorities: None,
            plain: vec![self.name()],
            rate: None,
            deadline: Instant::now() + Duration::from_mins(5),
            stall: Duration::from_mins(1),
            tries: 4,
        }
    }

    /// Its repository `team/app`.
    pub(crate) fn repository(&self, access: Access) -> registry::Result<Repository> {
        let reference: Reference = format!("{}/team/app", self.name()).parse().unwrap();
        Registries::new(access)?.repository(&reference, Aim::Push)
    }
}

fn serve(
    stream: TcpStream,
    state: &Mutex<State>,
    fault: &(dyn Fn(&mut Asked, &mut State) -> Option<Reply> + Send + Sync),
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
        let mut words = head.split(' ');
        let (method, target) = (words.next().unwrap().to_owned(), words.next().unwrap().to_owned());
        let (path, query) = target.split_once('?').unwrap_or((&target, ""));
        let (path, query) = (path.to_owned(), query.to_owned());
        let mut asked = Asked { method, path, query, head, left: 0, stream };
        asked.left = asked.header("content-length").map_or(0, |length| length.parse().unwrap());
        let reply = {
            let mut state = state.lock().unwrap();
            state.log.push(format!("{} {target}", asked.method));
            fault(&mut asked, &mut state).unwrap_or_else(|| answer(&mut asked, &mut state))
        };
        let is_head = asked.method == "HEAD";
        let all_read = asked.left == 0;
        match reply {
            Reply::Cut { head, body } => {
                let _ = writer.write_all(&[head.as_bytes(), &body].concat());
                return;
            }
            Reply::Answer { status, headers, body } => {
                let mut text = format!("HTTP/1.1 {status} .\r\n");
                if !headers.iter().any(|(name, _)| *name == "content-length") {
                    text += &format!("content-length: {}\r\n", body.len());
                }
                headers.iter().for_each(|(name, value)| text += &format!("{name}: {value}\r\n"));
                let body = if is_head { &[] } else { &*body };
                let sent = writer.write_all(&[text.as_bytes(), b"\r\n", body].concat());
                if sent.is_err() {
                    return;
                }
                if !all_read {
                    // Who closes before all is read takes the answer back (RFC 9112 §9.6).
                    let _ = writer.shutdown(Shutdown::Write);
                    let _ = io::copy(&mut asked.stream, &mut io::sink());
                    return;
                }
            }
        }
        stream = asked.stream;
    }
}

/// As a good registry answers.
fn answer(asked: &mut Asked, state: &mut State) -> Reply {
    let Some(rest) = asked.path.strip_prefix("/v2/team/app/").map(str::to_owned) else { return say(200) };
    let (kind, name) = rest.split_once('/').unwrap_or((&rest, ""));
    match (&*asked.method, kind, name) {
        ("GET" | "HEAD", "manifests", name) => match state.manifests.get(name) {
            Some((media_type, text)) => {
                let digest = Digest::sha256(text);
                say(200)
                    .with("content-type", media_type)
                    .with("docker-content-digest", digest.to_string())
                    .text(text.clone())
            }
            None => say(404),
        },
        ("PUT", "manifests", name) => {
            let media_type = asked.header("content-type").unwrap_or_default().to_owned();
            let text = asked.body(usize::MAX);
            let digest = Digest::sha256(&text);
            state.manifests.insert(digest.to_string(), (media_type.clone(), text.clone()));
            state.manifests.insert(name.to_owned(), (media_type, text));
            say(201).with("docker-content-digest", digest.to_string())
        }
        ("POST", "blobs", "uploads/") => {
            state.uploads.push(Vec::new());
            said(202, state.uploads.len() - 1, state)
        }
        (method, "blobs", name) => match name.strip_prefix("uploads/") {
            Some(number) => upload(method.to_owned().as_str(), number.parse().unwrap(), asked, state),
            None => blob(asked, state.blobs.get(name)),
        },
        _ => say(404),
    }
}

fn upload(method: &str, number: usize, asked: &mut Asked, state: &mut State) -> Reply {
    match method {
        "GET" => said(204, number, state),
        "PATCH" => {
            let from: usize =
                asked.header("content-range").unwrap().split('-').next().unwrap().parse().unwrap();
            if from != state.uploads[number].len() {
                return said(416, number, state);
            }
            let body = asked.body(usize::MAX);
            state.uploads[number].extend(body);
            said(202, number, state)
        }
        "PUT" => {
            let body = asked.body(usize::MAX);
            state.uploads[number].extend(body);
            let digest = Digest::sha256(&state.uploads[number]).to_string();
            if !asked.query.replace("%3A", ":").contains(&digest) {
                return say(400).text(r#"{"errors":[{"code":"DIGEST_INVALID","message":"it is another"}]}"#);
            }
            let content = std::mem::take(&mut state.uploads[number]);
            state.blobs.insert(digest.clone(), content);
            say(201).with("docker-content-digest", digest)
        }
        _ => say(204),
    }
}

/// Where an upload is, and how much of it.
fn said(status: u16, number: usize, state: &State) -> Reply {
    let last = state.uploads[number].len().saturating_sub(1);
    say(status)
        .with("location", format!("/v2/team/app/blobs/uploads/{number}"))
        .with("range", format!("0-{last}"))
}

fn blob(asked: &Asked, found: Option<&Vec<u8>>) -> Reply {
    let Some(content) = found else { return say(404) };
    match asked
        .header("range")
        .and_then(|range| range.strip_prefix("bytes=")?.split('-').next()?.parse().ok())
    {
        Some(from) => {
            let range = format!("bytes {from}-{}/{}", content.len() - 1, content.len());
            say(206).with("content-range", range).text(&content[from..])
        }
        None => say(200).text(content.clone()),
    }
}
