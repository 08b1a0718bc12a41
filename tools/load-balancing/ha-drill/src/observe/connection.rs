//! A client's connection to the API, which follows changes of the kubeconfig.

use std::fs;
use std::thread;
use std::time::{Duration, Instant};

use kubernetes::{Client, Config, Overrides, Result, Source};

/// The interval at which the kubeconfig is read again.
const RELOAD_INTERVAL: Duration = Duration::from_secs(1);

/// Whether a request uses the connection of the previous one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Reuse {
    /// Like a script that runs curl.
    Never,
    /// Like a controller or a kubelet.
    Always,
}

impl Reuse {
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Never => "new-connection",
            Self::Always => "kept-connection",
        }
    }
}

pub(super) struct Connection {
    source: Source,
    overrides: Overrides,
    config: Config,
    /// The content of the files from which `config` was read.
    text: Vec<u8>,
    loaded_at: Instant,
    reuse: Reuse,
    kept: Option<Client>,
}

impl Connection {
    pub(super) fn open(source: Source, overrides: Overrides, reuse: Reuse) -> Result<Self> {
        let config = Config::from_source(&source, &overrides)?;
        Client::new(&config)?;
        Ok(Self {
            text: read_regular_files(&source),
            source,
            overrides,
            config,
            loaded_at: Instant::now(),
            reuse,
            kept: None,
        })
    }

    pub(super) fn reuse(&self) -> Reuse {
        self.reuse
    }

    pub(super) fn server(&self) -> &str {
        self.config.server()
    }

    /// Returns the client for the next request.
    pub(super) fn client(&mut self) -> Result<Client> {
        if self.loaded_at.elapsed() >= RELOAD_INTERVAL {
            self.reload();
        }
        if let Some(client) = &self.kept {
            return Ok(client.clone());
        }

        let client = match self.reuse {
            Reuse::Never => Client::new(&self.config),
            Reuse::Always => Client::new(&self.config.with_http2()),
        };
        let client = client?.without_retries();
        self.kept = if self.reuse == Reuse::Always { Some(client.clone()) } else { None };
        Ok(client)
    }

    /// Reads the kubeconfig and the files that it names. While they are missing or half written, the previous
    /// credentials stay in use.
    fn reload(&mut self) {
        self.loaded_at = Instant::now();
        let text = read_regular_files(&self.source);
        if text.is_empty() {
            return;
        }

        let Ok(config) = Config::from_source(&self.source, &self.overrides) else { return };
        let has_changed = text != self.text || config.cert_expires_at() != self.config.cert_expires_at();
        if has_changed {
            // A renewed certificate may have been written before its key.
            if Client::new(&config).is_err() {
                return;
            }
            cli::verbose(format!("{}: using the changed kubeconfig", self.reuse.name()));
            self.close();
        }

        self.config = if has_changed { config } else { config.with_login_of(&self.config) };
        self.text = text;
    }

    pub(super) fn close(&mut self) {
        self.kept = None;
    }

    pub(super) fn idle_until(&self, deadline: Instant) {
        match &self.kept {
            Some(client) => client.idle_until(deadline),
            None => thread::sleep(deadline.saturating_duration_since(Instant::now())),
        }
    }
}

/// Returns the content of the files, or nothing if one is a pipe, which can be read only once.
fn read_regular_files(source: &Source) -> Vec<u8> {
    match source {
        Source::Files(paths) if paths.iter().all(|path| path.is_file()) => {
            paths.iter().flat_map(|path| fs::read(path).unwrap_or_default()).collect()
        }
        _ => Vec::new(),
    }
}
