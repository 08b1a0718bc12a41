//! Derives the template variables from the options and the platform document.

use std::path::{Path, PathBuf};

use clap::ValueEnum;
use cli::{Context, Error};
use platform::{Login, Platform};
use serde::Serialize;

const RENDER_CONTEXT: &str = "rendering";
const DEFAULT_INDEX: &str = "logs-pods-default";
const DEFAULT_SECRET: &str = "node-logs";

/// Settings that are not part of the platform document.
#[derive(Debug, clap::Args)]
pub(crate) struct Options {
    /// Program that ships the logs
    #[arg(long, value_name = "NAME")]
    engine: Engine,
    /// URL of Elasticsearch [default: endpoints.elasticsearch in the document]
    #[arg(long, value_name = "URL")]
    url: Option<String>,
    /// Data stream or index for the logs of pods; with --engine bareplane, {FIELD} routes as in efk-ship
    /// [default: logs-pods-default], or with `logging` in the document logs-pods-CLUSTER
    #[arg(long, value_name = "NAME", value_parser = parse_index)]
    index: Option<String>,
    /// Do not ship the logs of these namespaces
    #[arg(long, value_name = "NAME", value_delimiter = ',', value_parser = parse_name)]
    exclude_namespace: Vec<String>,
    /// Do not ship the logs of pods with the annotation fluentbit.io/exclude: "true", even with `logging.exclude_annotated: false`
    #[arg(long)]
    exclude_annotated: bool,
    /// Data stream or index for the journal of the nodes; only with --engine bareplane [default: not shipped]
    #[arg(long, value_name = "NAME", value_parser = parse_name)]
    journal: Option<String>,
    /// Secret with `username` and `password` for Elasticsearch [default: node-logs, if the document has logging.shipper]
    #[arg(long = "secret-name", value_name = "NAME", value_parser = parse_name)]
    secret: Option<String>,
    /// Trust the certificates in FILE, and those they signed [default: the document's for Elasticsearch]
    #[arg(long, value_name = "FILE")]
    ca_file: Option<PathBuf>,
    /// Namespace to run in
    #[arg(long, value_name = "NAME", default_value = "logging", value_parser = parse_name)]
    namespace: String,
    /// Container image [default: that of the engine]
    #[arg(long, value_name = "IMAGE", value_parser = parse_image)]
    image: Option<String>,
}

/// The program that ships the logs.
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

/// The template variables that describe a log shipper.
#[derive(Debug, Serialize)]
pub(crate) struct Setup {
    pub(crate) engine: Engine,
    image: String,
    namespace: String,
    /// Whether the manifests create the namespace. False for `default` and `kube-*`.
    own_namespace: bool,
    index: String,
    excluded_namespaces: Vec<String>,
    exclude_annotated: bool,
    /// The document's masks, each as a YAML string in which Kubernetes expands nothing.
    masks: Vec<String>,
    journal: Option<String>,
    secret: Option<String>,
    /// Whether the Secret has a token as its `password`, and no `username`.
    is_token: bool,
    max_spool_bytes: Option<String>,
    pub(crate) ca: Option<String>,
    /// Directory at which the configuration is mounted in the container.
    etc: &'static str,
    /// The efk-ship command, with its connection options.
    ship: String,
    scheme: String,
    host: String,
    port: u16,
    path: String,
    /// The servers for Fluentd's `hosts` option, which accepts an IPv6 address only within a URL.
    hosts: String,
}

impl Engine {
    /// Describes the losses that no configuration of this engine avoids.
    pub(crate) fn unavoidable_losses(self) -> Option<&'static str> {
        match self {
            Self::Bareplane => None,
            Self::Fluentd => Some(
                "Fluentd loses the pieces of a long line if it is killed between them, and the rotated files of \
                 pods while it is down; it does not retry events that get status 400 because the cluster is full, but \
                 keeps them in /var/lib/node-logs/refused",
            ),
            Self::FluentBit => Some(
                "Fluent Bit loses the pieces of a long line if it is killed between them, and the rotated files of \
                 pods while it is down; it stores equal lines of one nanosecond once, and after four hours of retries \
                 leaves a chunk in /var/lib/node-logs/storage/rejected",
            ),
        }
    }
}

impl Setup {
    pub(crate) fn new(platform: &Platform, options: &Options) -> cli::Result<Self> {
        let engine = options.engine;
        let logging = platform.logging.as_ref();
        let default_index =
            || logging.map_or_else(|| DEFAULT_INDEX.to_owned(), |_| platform.log_stream("pods"));
        let index = options.index.clone().unwrap_or_else(default_index);
        if options.journal.is_some() && engine != Engine::Bareplane {
            return Err(Error::invalid("reading arguments", "--journal needs --engine bareplane")
                .hint("with other engines, ship the journal with journal-tail"));
        }

        if index.contains('{') && engine != Engine::Bareplane {
            return Err(Error::invalid("reading arguments", "{FIELD} in --index needs --engine bareplane"));
        }

        let urls = server_urls(platform, options)?;
        let split = |url: &String| {
            split_url(url).ok_or_else(|| {
                Error::invalid(RENDER_CONTEXT, format!("{url} is not a URL such as https://es.lan:9200"))
            })
        };
        let servers = urls.iter().map(split).collect::<cli::Result<Vec<_>>>()?;
        let (scheme, host, port, path) = servers[0].clone();
        let fluentd_host = |(own_scheme, host, port, own_path): &(String, String, u16, String)| {
            if host.starts_with('[') || (own_scheme, own_path) != (&scheme, &path) {
                format!("{own_scheme}://{host}:{port}{own_path}")
            } else {
                format!("{host}:{port}")
            }
        };

        // Another server gets neither the document's login nor its CA.
        let is_own_server = platform
            .endpoints
            .elasticsearch
            .iter()
            .any(|url| url.trim_end_matches('/') == urls[0].trim_end_matches('/'));
        if !is_own_server {
            warn_of_withheld_login(platform, options, &urls[0]);
        }

        let ca_file = match &options.ca_file {
            None if is_own_server => document_ca_file(platform),
            given => given.clone(),
        };
        let ca = ca_file.as_deref().map(read_ca).transpose()?;
        let (secret, is_token) =
            if is_own_server { resolve_secret(platform, options) } else { (options.secret.clone(), false) };

        // The Fluentd image expects its configuration in `/fluentd/etc`.
        let config_directory = if engine == Engine::Fluentd { "/fluentd/etc" } else { "/configuration" };
        let mut ship_command = format!("efk-ship --url {}", urls.join(" --url "));
        if ca.is_some() {
            ship_command += &format!(" --ca-file {config_directory}/ca.crt");
        }
        if is_token {
            ship_command += " --token file:/login/password";
        } else if secret.is_some() {
            ship_command += " --user \"$LOGS_USER\" --password file:/login/password";
        }

        Ok(Self {
            engine,
            image: resolve_image(engine, options, platform)?,
            own_namespace: !options.namespace.starts_with("kube-") && options.namespace != "default",
            namespace: options.namespace.clone(),
            index,
            excluded_namespaces: options.exclude_namespace.clone(),
            exclude_annotated: options.exclude_annotated
                || logging.is_none_or(|logging| logging.exclude_annotated),
            masks: quote_masks(logging.map_or(&[], |logging| &logging.masks), engine)?,
            max_spool_bytes: logging.and_then(|logging| logging.max_spool_bytes.clone()),
            journal: options.journal.clone(),
            secret,
            is_token,
            ca,
            etc: config_directory,
            ship: ship_command,
            hosts: servers.iter().map(fluentd_host).collect::<Vec<_>>().join(","),
            scheme,
            host,
            port,
            path,
        })
    }
}

fn quote_masks(patterns: &[String], engine: Engine) -> cli::Result<Vec<String>> {
    if engine != Engine::Bareplane && !patterns.is_empty() {
        return Err(Error::invalid(RENDER_CONTEXT, "logging.masks needs --engine bareplane"));
    }

    let mut quoted = Vec::new();
    for (index, pattern) in patterns.iter().enumerate() {
        log_formats::masks::Regex::new(pattern).invalid(format!("reading logging.masks[{index}]"))?;
        quoted.push(values::quoting::yaml_string(&pattern.replace('$', "$$")));
    }
    Ok(quoted)
}

fn warn_of_withheld_login(platform: &Platform, options: &Options, url: &str) {
    let warn = |what: &str, option: &str| {
        cli::warn_with_hint(
            format!("{url} is not in endpoints.elasticsearch, so the pods do not get the document's {what}"),
            format!("if it is another name of that server, add {option}"),
        );
    };
    if options.secret.is_none() && platform.shipper_login().is_some() {
        warn("login", &format!("--secret-name {DEFAULT_SECRET}"));
    }

    if let (None, Some(path)) = (&options.ca_file, platform.shipper_ca_file()) {
        warn("CA", &format!("--ca-file {path}"));
    }
}

/// Returns the document's CA file for the shippers. A missing file is only a warning, because a CI job may render the
/// manifests while the file is only on the operator's machine.
fn document_ca_file(platform: &Platform) -> Option<PathBuf> {
    let path = PathBuf::from(platform.shipper_ca_file()?);
    if path.exists() {
        return Some(path);
    }
    cli::warn_with_hint(
        format!("{} is missing, so the pods trust only the CAs of their image", path.display()),
        "name a copy with --ca-file",
    );
    None
}

fn read_ca(path: &Path) -> cli::Result<String> {
    let bundle = pki::x509::Bundle::read(path).context("reading the CA")?;
    for omission in bundle.omissions() {
        cli::warn(format!("{}: {omission}", path.display()));
    }
    Ok(bundle.to_pem())
}

/// Returns the name of the Secret with the login, and whether that is a token. Says what the user must create.
fn resolve_secret(platform: &Platform, options: &Options) -> (Option<String>, bool) {
    if options.secret.is_some() {
        return (options.secret.clone(), false);
    }

    let is_usable = |login: &&Login| login.user.is_some() || options.engine == Engine::Bareplane;
    let Some(login) = platform.shipper_login().filter(is_usable) else {
        if platform.shipper_login().or(platform.logins.get("elasticsearch")).and_then(Login::secret).is_some()
        {
            cli::warn_with_hint(
                "the pods get no login, although the document has one for Elasticsearch",
                "name a Secret with --secret-name, or give logging.shipper a user and a password",
            );
        }
        return (None, false);
    };

    // With logging.image, cluster-up creates the Secret.
    if platform.shipper_image().is_some() && options.engine == Engine::Bareplane {
        return (Some(DEFAULT_SECRET.to_owned()), login.user.is_none());
    }

    let user = login
        .user
        .as_ref()
        .map(|user| format!(" --from-literal=username={}", values::quoting::shell_word(user)));
    cli::warn_with_hint(
        format!(
            "the pods need the Secret {DEFAULT_SECRET}, with {} as its password",
            login.secret().unwrap_or_default()
        ),
        format!(
            "kubectl create secret generic {DEFAULT_SECRET} --namespace {}{} --from-file=password=FILE",
            options.namespace,
            user.unwrap_or_default()
        ),
    );
    (Some(DEFAULT_SECRET.to_owned()), login.user.is_none())
}

/// Returns at least one URL.
fn server_urls(platform: &Platform, options: &Options) -> cli::Result<Vec<String>> {
    let endpoints = platform.endpoints.elasticsearch.iter().map(|url| url.trim_end_matches('/').to_owned());
    let urls = match &options.url {
        Some(url) => vec![cli::parse_url_option(url)?],
        None => endpoints.collect(),
    };

    match urls.as_slice() {
        [] => Err(Error::invalid(RENDER_CONTEXT, "the document names no endpoints.elasticsearch")
            .hint("add one, or use --url https://es.lan:9200")),
        [first, _, ..] if options.engine == Engine::FluentBit => {
            cli::warn(format!(
                "Fluent Bit has no failover; using the first server in endpoints.elasticsearch: {first}"
            ));
            Ok(urls)
        }
        _ => Ok(urls),
    }
}

/// Accepts a name whose placeholders are harmless in YAML and in a shell command.
fn parse_index(text: &str) -> Result<String, String> {
    let mut name = String::new();
    let mut rest = text;
    // Each `{FIELD}` is checked and replaced with `x`, so that the whole can be checked as a name.
    while let Some((before, (field, after))) =
        rest.split_once('{').and_then(|(a, b)| Some((a, b.split_once('}')?)))
    {
        if field.contains("..") || !field.chars().all(|c| c.is_ascii_alphanumeric() || "._-/:".contains(c)) {
            return Err(format!("{{{field}}} does not name a field"));
        }
        name.extend([before, "x"]);
        rest = after;
    }

    parse_name(&(name + rest)).map(|_| text.to_owned())
}

fn resolve_image(engine: Engine, options: &Options, platform: &Platform) -> cli::Result<String> {
    let documented =
        platform.shipper_image().filter(|_| engine == Engine::Bareplane).map(parse_image).transpose();
    let documented = documented.map_err(|reason| Error::invalid("reading logging.image", reason))?;

    Ok(match (options.image.clone().or(documented), engine, platform.endpoints.registries.first()) {
        (Some(image), ..) => image,
        (None, Engine::Fluentd, _) => {
            if platform.logging.as_ref().is_some_and(|logging| logging.kind == "opensearch") {
                cli::warn_with_hint(
                    "this shipper cannot work: the Elasticsearch client in Fluentd's image refuses OpenSearch",
                    "use --engine bareplane or --engine fluent-bit",
                );
            }
            "docker.io/fluent/fluentd-kubernetes-daemonset:v1.19-debian-elasticsearch8-1".to_owned()
        }
        (None, Engine::FluentBit, _) => "docker.io/fluent/fluent-bit:5.0.9".to_owned(),
        (None, Engine::Bareplane, Some(registry)) => {
            // Existing registries have this tag, so it does not follow the release.
            format!("{registry}/node-logs:0.1.0")
        }
        (None, Engine::Bareplane, None) => {
            return Err(Error::invalid(
                RENDER_CONTEXT,
                "--image is missing, and the document names no endpoints.registries",
            )
            .hint("`--file recipe` prints how the image is built"));
        }
    })
}

/// Splits a URL into scheme, host, port and path.
fn split_url(url: &str) -> Option<(String, String, u16, String)> {
    let (scheme, after_scheme) = url.split_once("://")?;
    let (authority, path) =
        after_scheme.find('/').map_or((after_scheme, ""), |slash| after_scheme.split_at(slash));

    // A URL without a port means the default port of its scheme, not 9200.
    let default_port = if scheme == "https" { 443 } else { 80 };
    let (host, port) = cli::HostPort::split(authority).ok()?;
    let host = if host.contains(':') { format!("[{host}]") } else { host.to_owned() };
    let is_safe_char = |c: char| c.is_ascii_alphanumeric() || "/._-[]:".contains(c);
    let is_valid = host.chars().chain(path.chars()).all(is_safe_char);
    if !is_valid {
        return None;
    }
    Some((scheme.to_owned(), host, port.unwrap_or(default_port), path.to_owned()))
}

/// Accepts only names that need no quoting in YAML, the shell, Fluentd or Kubernetes.
fn parse_name(text: &str) -> Result<String, String> {
    let is_valid = text.chars().all(|c| c.is_ascii_lowercase() || c.is_ascii_digit() || "-._".contains(c));
    if is_valid && text.starts_with(|c: char| c.is_ascii_lowercase()) {
        return Ok(text.to_owned());
    }
    Err("must begin with a letter and contain only lower-case letters, digits and -._".to_owned())
}

fn parse_image(text: &str) -> Result<String, String> {
    let is_valid = text.chars().all(|c| c.is_ascii_alphanumeric() || "-._/:@".contains(c));
    if is_valid && text.starts_with(|c: char| c.is_ascii_alphanumeric()) {
        return Ok(text.to_owned());
    }
    Err("is not an image such as registry.lan/node-logs:1".to_owned())
}

#[cfg(test)]
pub(crate) mod tests {
    use clap::Parser;

    use super::*;

    const EXAMPLE_PLATFORM: &str = include_str!("../../../../tests/fixtures/examples/platform.yaml");

    #[derive(Parser)]
    struct TestArgs {
        #[command(flatten)]
        options: Options,
    }

    /// Builds the setup for an engine, with additional command-line arguments.
    pub(crate) fn setup(engine: &str, args: &[&str]) -> Setup {
        let url = ["--url", "https://es.lan:9200"];
        let args = if args.contains(&"--url") { args.to_vec() } else { [&url[..], args].concat() };
        let args = TestArgs::parse_from([&["t", "--engine", engine][..], &args].concat());
        Setup::new(&platform::parse(EXAMPLE_PLATFORM).unwrap(), &args.options).unwrap()
    }

    #[test]
    fn only_the_documents_server_gets_its_login() {
        let sections =
            "  elasticsearch: ['https://es.lan:9200']\nlogging: {shipper: {user: u, password: 'env:P'}}";
        let platform = platform::parse(&format!("{EXAMPLE_PLATFORM}{sections}")).unwrap();
        let secret = |url| {
            let args = TestArgs::parse_from(["t", "--engine", "fluentd", "--url", url]);
            Setup::new(&platform, &args.options).unwrap().secret
        };
        assert!(secret("https://es.lan:9200/").is_some() && secret("https://es.lan:9201").is_none());
    }

    #[test]
    fn splits_a_url_into_its_parts() {
        let describe =
            |url| split_url(url).map(|(scheme, host, port, path)| format!("{scheme} {host} {port} {path}"));
        assert_eq!(describe("https://es.lan:9200").as_deref(), Some("https es.lan 9200 "));
        assert_eq!(describe("http://es.lan/logs").as_deref(), Some("http es.lan 80 /logs"));
        assert_eq!(describe("https://[fd00::1]").as_deref(), Some("https [fd00::1] 443 "));
        assert_eq!(describe("https://[fd00::1]:9200").as_deref(), Some("https [fd00::1] 9200 "));
        for invalid_url in ["es.lan", "https://", "https://a b", "https://a:x", "https://a/'; rm"] {
            assert_eq!(describe(invalid_url), None, "{invalid_url}");
        }
    }

    #[test]
    fn rejects_names_that_need_quoting() {
        assert!(parse_name("logs-pods-default").is_ok());
        for invalid_name in ["", "Logs", "a b", "1", "a'", "$(id)"] {
            assert!(parse_name(invalid_name).is_err(), "{invalid_name}");
        }
        assert!(parse_image("registry.lan:5000/a@sha256:00").is_ok() && parse_image("a: b").is_err());
    }
}
