//! What the templates fill in.

use std::path::PathBuf;

use clap::ValueEnum;
use cli::Error;
use platform::Platform;
use serde::Serialize;

const DOING: &str = "rendering";
/// A certificate, and those that signed it.
const CA_BYTES: u64 = 64 << 10;

/// What the document does not say.
#[derive(Debug, clap::Args)]
pub(crate) struct Options {
    /// Program that ships the logs
    #[arg(long, value_name = "NAME")]
    engine: Engine,
    /// URL of Elasticsearch [default: the first of endpoints.elasticsearch in the document]
    #[arg(long, value_name = "URL")]
    url: Option<String>,
    /// Data stream or index for the logs of pods
    #[arg(long, value_name = "NAME", default_value = "logs-pods-default", value_parser = name)]
    index: String,
    /// Data stream or index for the journal of the nodes; only with --engine bareplane [default: not shipped]
    #[arg(long, value_name = "NAME", value_parser = name)]
    journal: Option<String>,
    /// Secret with `username` and `password` for Elasticsearch
    #[arg(long = "secret-name", value_name = "NAME", value_parser = name)]
    secret: Option<String>,
    /// Trust the certificates in FILE, and those they signed
    #[arg(long, value_name = "FILE")]
    ca_file: Option<PathBuf>,
    /// Namespace to run in
    #[arg(long, value_name = "NAME", default_value = "logging", value_parser = name)]
    namespace: String,
    /// Container image [default: that of the engine]
    #[arg(long, value_name = "IMAGE", value_parser = image)]
    image: Option<String>,
}

/// Who ships.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Engine {
    /// log-tail, log-parse, kube-enrich and efk-ship
    Bareplane,
    /// Fluentd 1.16 or later, with the plugins of its Kubernetes image
    Fluentd,
    /// Fluent Bit 4.2 or later
    FluentBit,
}

/// A shipper, as the templates see it.
#[derive(Debug, Serialize)]
pub(crate) struct Setup {
    pub(crate) engine: Engine,
    image: String,
    namespace: String,
    /// Whether the namespace is ours to make.
    own_namespace: bool,
    index: String,
    journal: Option<String>,
    secret: Option<String>,
    pub(crate) ca: Option<String>,
    /// Where its configuration is mounted.
    etc: &'static str,
    /// efk-ship and how it reaches the server.
    ship: String,
    scheme: String,
    host: String,
    port: u16,
    path: String,
    /// The same for Fluentd, which takes an IPv6 address only in a URL.
    hosts: String,
}

impl Setup {
    pub(crate) fn new(platform: &Platform, options: &Options) -> cli::Result<Self> {
        let engine = options.engine;
        if options.journal.is_some() && engine != Engine::Bareplane {
            return Err(Error::invalid("reading arguments", "--journal needs --engine bareplane")
                .hint("with other engines, ship the journal with journal-tail"));
        }
        let url = match (&options.url, platform.endpoints.elasticsearch.as_slice()) {
            (Some(url), _) => cli::parse_url_option(url)?,
            (None, [first, others @ ..]) => {
                if !others.is_empty() {
                    cli::warn(format!("using the first server in endpoints.elasticsearch: {first}"));
                }
                first.trim_end_matches('/').to_owned()
            }
            (None, []) => {
                return Err(Error::invalid(DOING, "the document names no endpoints.elasticsearch")
                    .hint("add one, or use --url https://es.lan:9200"));
            }
        };
        let (scheme, host, port, path) = parts(&url).ok_or_else(|| {
            Error::invalid(DOING, format!("{url} is not a URL such as https://es.lan:9200"))
        })?;
        let ca = options.ca_file.as_ref().map(|path| {
            let doing = format!("reading {}", path.display());
            let text = cli::Input::File(path.clone()).read_text(CA_BYTES)?;
            if text.contains("PRIVATE KEY") || !text.contains("-----BEGIN CERTIFICATE-----") {
                return Err(Error::invalid(doing, "this file does not only contain certificates"));
            }
            Ok(text)
        });
        // Where its image looks for it.
        let etc = if engine == Engine::Fluentd { "/fluentd/etc" } else { "/configuration" };
        let mut ship = format!("efk-ship --url {url}");
        if options.ca_file.is_some() {
            ship += &format!(" --ca-file {etc}/ca.crt");
        }
        if options.secret.is_some() {
            ship += " --user \"$LOGS_USER\" --password env:LOGS_PASSWORD";
        }
        let place = format!("{host}:{port}");
        Ok(Self {
            engine,
            image: image_of(engine, options, platform)?,
            own_namespace: !options.namespace.starts_with("kube-") && options.namespace != "default",
            namespace: options.namespace.clone(),
            index: options.index.clone(),
            journal: options.journal.clone(),
            secret: options.secret.clone(),
            ca: ca.transpose()?,
            etc,
            ship,
            hosts: if host.starts_with('[') { format!("{scheme}://{place}") } else { place },
            scheme,
            host,
            port,
            path,
        })
    }
}

fn image_of(engine: Engine, options: &Options, platform: &Platform) -> cli::Result<String> {
    Ok(match (&options.image, engine, platform.endpoints.registries.first()) {
        (Some(image), ..) => image.clone(),
        (None, Engine::Fluentd, _) => {
            "docker.io/fluent/fluentd-kubernetes-daemonset:v1.19-debian-elasticsearch8-1".to_owned()
        }
        (None, Engine::FluentBit, _) => "docker.io/fluent/fluent-bit:5.0.9".to_owned(),
        (None, Engine::Bareplane, Some(registry)) => {
            format!("{registry}/node-logs:{}", env!("CARGO_PKG_VERSION"))
        }
        (None, Engine::Bareplane, None) => {
            return Err(Error::invalid(
                DOING,
                "--image is missing, and the document names no endpoints.registries",
            )
            .hint("`--file recipe` prints how the image is built"));
        }
    })
}

/// Scheme, host, port and path of a URL.
fn parts(url: &str) -> Option<(String, String, u16, String)> {
    let (scheme, rest) = url.split_once("://")?;
    let (place, path) = rest.find('/').map_or((rest, ""), |at| rest.split_at(at));
    // Whoever asks such an address means what it says: 443 as well as 9200.
    let port = if scheme == "https" { 443 } else { 80 };
    let (host, port) = match place.rsplit_once(':') {
        Some((host, digits)) if !digits.ends_with(']') => (host, digits.parse().ok()?),
        _ => (place, port),
    };
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "/._-[]:".contains(c);
    let is_fine = !host.is_empty() && host.chars().chain(path.chars()).all(is_plain);
    is_fine.then(|| (scheme.to_owned(), host.to_owned(), port, path.to_owned()))
}

/// A name that means the same in YAML, in the shell, in Fluentd and to Kubernetes.
fn name(text: &str) -> Result<String, String> {
    let is_fine = text.chars().all(|c| c.is_ascii_lowercase() || c.is_ascii_digit() || "-._".contains(c));
    if is_fine && text.starts_with(|c: char| c.is_ascii_lowercase()) {
        return Ok(text.to_owned());
    }
    Err("must begin with a letter and contain only lower-case letters, digits and -._".to_owned())
}

fn image(text: &str) -> Result<String, String> {
    let is_fine = text.chars().all(|c| c.is_ascii_alphanumeric() || "-._/:@".contains(c));
    if is_fine && text.starts_with(|c: char| c.is_ascii_alphanumeric()) {
        return Ok(text.to_owned());
    }
    Err("is not an image such as registry.lan/node-logs:1".to_owned())
}

#[cfg(test)]
pub(crate) mod tests {
    use clap::Parser;

    use super::*;

    const EXAMPLE: &str = include_str!("../../../../tests/fixtures/examples/platform.yaml");

    #[derive(Parser)]
    struct Words {
        #[command(flatten)]
        options: Options,
    }

    /// That of an engine, with more options.
    pub(crate) fn setup(engine: &str, words: &[&str]) -> Setup {
        let url = ["--url", "https://es.lan:9200"];
        let words = if words.contains(&"--url") { words.to_vec() } else { [&url[..], words].concat() };
        let words = Words::parse_from([&["t", "--engine", engine][..], &words].concat());
        Setup::new(&platform::parse(EXAMPLE).unwrap(), &words.options).unwrap()
    }

    #[test]
    fn a_url_falls_into_its_parts() {
        let told =
            |url| parts(url).map(|(scheme, host, port, path)| format!("{scheme} {host} {port} {path}"));
        assert_eq!(told("https://es.lan:9200").as_deref(), Some("https es.lan 9200 "));
        assert_eq!(told("http://es.lan/logs").as_deref(), Some("http es.lan 80 /logs"));
        assert_eq!(told("https://[fd00::1]").as_deref(), Some("https [fd00::1] 443 "));
        assert_eq!(told("https://[fd00::1]:9200").as_deref(), Some("https [fd00::1] 9200 "));
        for bad in ["es.lan", "https://", "https://a b", "https://a:x", "https://a/'; rm"] {
            assert_eq!(told(bad), None, "{bad}");
        }
    }

    #[test]
    fn names_mean_the_same_to_everybody() {
        assert!(name("logs-pods-default").is_ok());
        for bad in ["", "Logs", "a b", "1", "a'", "$(id)"] {
            assert!(name(bad).is_err(), "{bad}");
        }
        assert!(image("registry.lan:5000/a@sha256:00").is_ok() && image("a: b").is_err());
    }
}
