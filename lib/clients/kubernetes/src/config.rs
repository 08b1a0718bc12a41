//! Turns the cluster and the user of a kubeconfig into connection settings.

use std::fmt;
use std::net::{IpAddr, SocketAddr};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::SystemTime;

use connection::ProxyUrl;
use data_encoding::BASE64;
use http_client::{Header, Identity, Options, Proxy, Token, Trust, percent_encode};
use kube_client::config::{AuthInfo, Cluster};
use secrecy::ExposeSecret;
use values::Address;

use crate::kubeconfig::{self, Context};
use crate::login::Login;
use crate::{Error, Result};

/// The size limit for a certificate or key file, far above any real one.
const MAX_PEM_BYTES: u64 = 1 << 20;

/// Where a cluster's address and credentials come from.
#[derive(Clone, Debug)]
pub enum Source {
    /// Kubeconfig files, merged as kubectl merges those of `KUBECONFIG`.
    Files(Vec<PathBuf>),
    /// The service account of a pod.
    ServiceAccount {
        /// The URL of the API server.
        server: String,
        /// The directory with `token` and `ca.crt`.
        dir: PathBuf,
    },
}

/// The caller's settings, which take precedence over those of the [`Source`].
#[derive(Clone, Debug, Default)]
pub struct Overrides {
    /// The context to use instead of the current one.
    pub context: Option<String>,
    /// The server certificates to accept.
    pub trust: Option<Trust>,
    /// The client certificate.
    pub identity: Option<Identity>,
    /// The proxy to use instead of `proxy-url`.
    pub proxy: Option<Proxy>,
    /// The proxy for a cluster without `proxy-url`.
    pub default_proxy: Proxy,
    /// Whether a credential plugin may read standard input.
    pub is_interactive: bool,
}

/// The connection settings of a kubeconfig's context. Its clones share one login.
#[derive(Clone)]
pub struct Config {
    server: String,
    /// The base URL of requests: `server`, with an IP address replaced by `tls-server-name` if that is set.
    pub(crate) url: String,
    pub(crate) options: Options,
    pub(crate) login: Option<Arc<Login>>,
    cert_expires_at: Option<SystemTime>,
}

impl fmt::Debug for Config {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Config").field("server", &self.server).finish_non_exhaustive()
    }
}

impl Config {
    /// Returns the configuration with another way to verify the server.
    #[must_use]
    pub fn with_trust(mut self, trust: Trust) -> Self {
        self.options.trust = trust;
        self
    }

    /// Reads the current context of one kubeconfig file.
    ///
    /// # Errors
    /// As [`Config::from_source`].
    pub fn load(path: &Path) -> Result<Self> {
        Self::from_source(&Source::Files(vec![path.to_owned()]), &Overrides::default())
    }

    /// Reads the settings. A credential plugin runs only with the first request.
    ///
    /// # Errors
    /// Fails if a file cannot be read, or with every problem of the context. No message quotes a secret.
    pub fn from_source(source: &Source, overrides: &Overrides) -> Result<Self> {
        let context = match source {
            Source::Files(paths) => kubeconfig::load(paths, overrides.context.as_deref())?,
            Source::ServiceAccount { server, dir } => {
                let path = |name| Some(dir.join(name).display().to_string());
                let mut context = Context { cluster_name: "pod".into(), ..Context::default() };
                context.cluster.server = Some(server.clone());
                context.cluster.certificate_authority = path("ca.crt");
                context.user.token_file = path("token");
                context
            }
        };
        Self::from_context(&context, overrides)
    }

    /// Parses the current context of a kubeconfig. Relative paths in it are resolved against `dir`.
    ///
    /// # Errors
    /// As [`Config::from_source`].
    pub fn parse(text: &str, dir: &Path) -> Result<Self> {
        Self::from_context(&kubeconfig::select(kubeconfig::parse(text, dir)?, None)?, &Overrides::default())
    }

    fn from_context(context: &Context, overrides: &Overrides) -> Result<Self> {
        let cluster = &context.cluster;
        let user = &context.user;
        let mut problems = Problems::default();
        let owner = format!("cluster `{}`", context.cluster_name);
        let server = problems.check(&owner, server_url(cluster));
        let trust = overrides.trust.clone().unwrap_or_else(|| problems.check(&owner, trust(cluster)));
        let proxy = overrides.proxy.clone().or_else(|| problems.check(&owner, proxy(cluster)));
        let proxy = proxy.unwrap_or_else(|| overrides.default_proxy.clone());

        let owner = format!("user `{}`", context.user_name);
        let (identity, cert_expires_at) = match &overrides.identity {
            Some(identity) => (Some(identity.clone()), None),
            None => problems.check(&owner, identity(user)),
        };
        let token = token(user);

        // As in client-go, credentials in the file take precedence over a plugin.
        let has_credentials = identity.is_some() || token.is_some();
        let login = problems.check(&owner, Login::new(context, overrides, has_credentials)).map(Arc::new);
        if server.starts_with("http:") && (token.is_some() || login.is_some()) {
            problems.0.push(format!("{owner}: the token would be sent unencrypted; use https"));
        }
        if !problems.0.is_empty() {
            return Err(Error::Config(problems.0));
        }

        let options =
            Options { trust, identity, token, proxy, headers: impersonation(user), ..Options::default() };
        let config = Self { url: server.clone(), server, options, login, cert_expires_at };
        Ok(match non_empty(cluster.tls_server_name.as_deref()) {
            Some(name) => config.with_tls_server_name(name),
            None => config,
        })
    }

    /// Sends the name in the TLS handshake where DNS can be overridden, and otherwise only verifies it.
    fn with_tls_server_name(mut self, name: &str) -> Self {
        let is_proxied = matches!(self.options.proxy, Proxy::Forced(_));
        if let Some((Address { host, port }, path)) = split_url(&self.server)
            && let (Ok(address), Err(_)) = (host.parse(), name.parse::<IpAddr>())
            && !is_proxied
        {
            self.url = format!("https://{name}:{port}{path}");
            self.options.resolve = vec![(name.to_owned(), SocketAddr::new(address, port))];
        } else {
            self.options.server_name = Some(name.to_owned());
        }

        self
    }

    /// Returns the server URL as written in the kubeconfig.
    pub fn server(&self) -> &str {
        &self.server
    }

    /// Returns the server's IP address or host name.
    pub fn host(&self) -> String {
        split_url(&self.server).map_or_default(|(address, _)| address.host)
    }

    /// Returns a config with the same credentials and CA for another server, such as
    /// `https://10.0.0.11:6443`.
    #[must_use]
    pub fn with_server(&self, server: &str) -> Self {
        let options = Options { resolve: Vec::new(), server_name: None, ..self.options.clone() };
        Self { server: server.to_owned(), url: server.to_owned(), options, ..self.clone() }
    }

    /// Returns a config whose clients use HTTP/2 if the server offers it.
    #[must_use]
    pub fn with_http2(&self) -> Self {
        Self { options: Options { offers_http2: true, ..self.options.clone() }, ..self.clone() }
    }

    /// Shares the login of an earlier reading of the same files, so that a credential plugin does not run again.
    #[must_use]
    pub fn with_login_of(self, earlier: &Self) -> Self {
        Self { login: earlier.login.clone(), ..self }
    }

    /// Returns the expiry time of the kubeconfig's client certificate, or `None` if it has none.
    pub fn cert_expires_at(&self) -> Option<SystemTime> {
        self.cert_expires_at
    }
}

/// A setting, or what is wrong with it.
pub(crate) type Checked<T> = std::result::Result<T, String>;

#[derive(Default)]
struct Problems(Vec<String>);

impl Problems {
    fn check<T: Default>(&mut self, owner: &str, setting: Checked<T>) -> T {
        setting.unwrap_or_else(|problem| {
            self.0.push(format!("{owner}: {problem}"));
            T::default()
        })
    }
}

fn non_empty(text: Option<&str>) -> Option<&str> {
    text.filter(|text| !text.is_empty())
}

/// Returns the server's URL without trailing slashes.
fn server_url(cluster: &Cluster) -> Checked<String> {
    let url = non_empty(cluster.server.as_deref()).ok_or("server: missing")?.trim_end_matches('/');
    match split_url(url) {
        Some(_) => Ok(url.to_owned()),
        None => Err("server: is not the URL of a server; such as https://10.0.0.10:6443".into()),
    }
}

/// Splits an `http` or `https` URL into its address and its path.
fn split_url(url: &str) -> Option<(Address, &str)> {
    let (default_port, rest) = match url.split_once("://")? {
        ("https", rest) => (443, rest),
        ("http", rest) => (80, rest),
        _ => return None,
    };
    let (authority, path) = rest.split_at(rest.find(['/', '?', '#']).unwrap_or(rest.len()));
    Some((Address::with_default_port(authority, default_port).ok()?, path))
}

fn trust(cluster: &Cluster) -> Checked<Trust> {
    if cluster.insecure_skip_tls_verify == Some(true) {
        return Err(
            "insecure-skip-tls-verify: the server cannot be verified; add its CA: certificate-authority-data"
                .into(),
        );
    }
    let data = &cluster.certificate_authority_data;
    let file = &cluster.certificate_authority;
    Ok(load_pem("certificate-authority", data.as_deref(), file.as_deref())?.map_or(Trust::System, Trust::Ca))
}

fn proxy(cluster: &Cluster) -> Checked<Option<Proxy>> {
    let url = non_empty(cluster.proxy_url.as_deref()).map(str::parse::<ProxyUrl>).transpose();
    Ok(url.map_err(|error| format!("proxy-url: {error}"))?.map(Proxy::Forced))
}

/// Returns the client certificate and its expiry time.
fn identity(user: &AuthInfo) -> Checked<(Option<Identity>, Option<SystemTime>)> {
    let certificate = load_pem(
        "client-certificate",
        user.client_certificate_data.as_deref(),
        user.client_certificate.as_deref(),
    )?;

    let key_data = user.client_key_data.as_ref().map(ExposeSecret::expose_secret);
    match (certificate, load_pem("client-key", key_data, user.client_key.as_deref())?) {
        (Some(certificate), Some(key)) => {
            let chain = pki::x509::parse_certificates(&certificate)
                .map_err(|error| format!("the client certificate: {error}"))?;
            Ok((Some(Identity::from_pem(&certificate, &key)), chain.first().map(|leaf| leaf.not_after)))
        }
        (Some(_), None) => Err("a client certificate without its key".into()),
        (None, Some(_)) => Err("a key without its client certificate".into()),
        (None, None) => Ok((None, None)),
    }
}

/// As in client-go, `tokenFile` takes precedence over `token`.
fn token(user: &AuthInfo) -> Option<Token> {
    let text = || {
        non_empty(user.token.as_ref().map(ExposeSecret::expose_secret)).map(|text| Token::Text(text.into()))
    };
    let password = || {
        let password = user.password.as_ref()?.expose_secret().to_owned();
        Some(Token::Login { user: non_empty(user.username.as_deref())?.to_owned(), password })
    };
    user.token_file.as_ref().map(|path| Token::File(path.into())).or_else(text).or_else(password)
}

/// Returns the headers for `as`, `as-uid`, `as-groups` and `as-user-extra`.
fn impersonation(user: &AuthInfo) -> Vec<Header> {
    let header =
        |name: &str, value: &String| Header { name: format!("impersonate-{name}"), value: value.clone() };
    let names = user.impersonate.iter().map(|name| header("user", name));
    let uids = user.impersonate_uid.iter().map(|uid| header("uid", uid));
    let groups = user.impersonate_groups.iter().flatten().map(|group| header("group", group));
    let extras = user.impersonate_user_extra.iter().flatten().flat_map(|(key, values)| {
        values.iter().map(move |value| header(&format!("extra-{}", percent_encode(key, "")), value))
    });
    names.chain(uids).chain(groups).chain(extras).filter(|header| !header.value.is_empty()).collect()
}

/// Loads PEM from the base64 field `KEY-data`, or else from the file that `KEY` names.
pub(crate) fn load_pem(key: &str, data: Option<&str>, file: Option<&str>) -> Checked<Option<Vec<u8>>> {
    let base64: String = data.unwrap_or_default().split_whitespace().collect();
    if !base64.is_empty() {
        return BASE64.decode(base64.as_bytes()).map(Some).map_err(|_| format!("{key}-data: is not base64"));
    }
    let pem = non_empty(file).map(|path| files::read(Path::new(path), MAX_PEM_BYTES)).transpose();
    pem.map_err(|error| {
        format!("{key}: {}", error.to_string().split(" (os error").next().unwrap_or_default())
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn kubeconfig(cluster: &str, user: &str) -> String {
        format!(
            "apiVersion: v1\nkind: Config\ncurrent-context: me@lab\npreferences: {{}}\n\
             contexts:\n- name: other\n  context: {{cluster: gone, user: gone}}\n\
             - name: me@lab\n  context: {{cluster: lab, user: me}}\n\
             clusters:\n- name: lab\n  cluster: {{{cluster}}}\nusers:\n- name: me\n  user: {{{user}}}\n"
        )
    }

    const SERVER: &str = "server: 'https://10.0.0.10:6443/'";

    fn parse_config(cluster: &str, user: &str) -> Result<Config> {
        Config::parse(&kubeconfig(cluster, user), Path::new("/nowhere"))
    }

    fn parse_error(cluster: &str, user: &str) -> String {
        parse_config(cluster, user).unwrap_err().to_string()
    }

    fn certificate_and_key() -> (String, String) {
        let self_signed = rcgen::generate_simple_self_signed(vec!["me".into()]).unwrap();
        (self_signed.cert.pem(), self_signed.signing_key.serialize_pem())
    }

    #[test]
    fn uses_embedded_credentials_and_reads_their_expiry() {
        let (certificate, key) = certificate_and_key();
        let user = format!(
            "client-certificate-data: {}, client-key-data: {}",
            BASE64.encode(certificate.as_bytes()),
            BASE64.encode(key.as_bytes())
        );

        let ca = format!("{SERVER}, certificate-authority-data: {}", BASE64.encode(certificate.as_bytes()));
        let config = parse_config(&ca, &user).unwrap();
        assert_eq!((config.server(), config.host().as_str()), ("https://10.0.0.10:6443", "10.0.0.10"));
        assert!(config.cert_expires_at().is_some() && config.options.identity.is_some());
        assert!(matches!(&config.options.trust, Trust::Ca(pem) if pem == certificate.as_bytes()));
    }

    #[test]
    fn resolves_files_relative_to_the_kubeconfig() {
        let dir = tempfile::tempdir().unwrap();
        let (certificate, key) = certificate_and_key();
        std::fs::write(dir.path().join("c.pem"), certificate).unwrap();
        std::fs::write(dir.path().join("k.pem"), key).unwrap();

        let path = dir.path().join("admin.conf");
        let kubeconfig_text = kubeconfig(
            &format!("{SERVER}, certificate-authority: c.pem"),
            "client-certificate: c.pem, client-key: k.pem",
        );
        std::fs::write(&path, kubeconfig_text).unwrap();
        assert!(Config::load(&path).unwrap().options.identity.is_some());
        std::fs::remove_file(dir.path().join("k.pem")).unwrap();
        assert!(Config::load(&path).unwrap_err().to_string().contains("k.pem"));
    }

    #[test]
    fn rejects_unsupported_settings() {
        assert!(parse_error(SERVER, "auth-provider: {name: gcp}").contains("`gcp` is not supported"));
        assert!(
            parse_error(SERVER, "exec: {command: a, interactiveMode: Always}").contains("needs a terminal")
        );
        assert!(
            parse_error(&format!("{SERVER}, insecure-skip-tls-verify: true"), "token: a")
                .contains("cannot be verified")
        );
        assert!(parse_error(&format!("{SERVER}, proxy-url: 'ftp://p'"), "token: a").contains("proxy-url"));
        assert!(parse_error("server: 'http://10.0.0.10:8080'", "token: a").contains("sent unencrypted"));
        assert!(parse_config("server: 'http://10.0.0.10:8080'", "").is_ok());
    }

    #[test]
    fn reports_missing_and_invalid_fields() {
        assert!(parse_error("server: nonsense", "").contains("server: is not the URL of a server"));
        assert!(parse_error("other: 1", "").contains("server: missing"));
        assert!(parse_error(SERVER, "client-certificate-data: '%%'").contains("is not base64"));
        assert_eq!(parse_config("", "client-key: k.pem").unwrap_err().messages().len(), 2);
    }

    #[test]
    fn never_shows_a_secret_even_a_numeric_one() {
        let config = parse_config(SERVER, "token: 123456789").unwrap();
        assert!(!format!("{config:?} {:?}", config.options).contains("123456789"));
        assert!(!parse_error(SERVER, "token: 123456789, client-key-data: s3cret!").contains("123456789"));
        assert!(!parse_error(SERVER, "client-key-data: s3cret!").contains("s3cret"));
        assert!(!parse_error(SERVER, "token: [s3cret]").contains("s3cret"));
    }

    #[test]
    fn tls_server_name_replaces_the_host() {
        let config = parse_config(&format!("{SERVER}, tls-server-name: kubernetes"), "").unwrap();
        assert_eq!(config.url, "https://kubernetes:6443");
        assert_eq!(config.options.resolve, [("kubernetes".to_owned(), "10.0.0.10:6443".parse().unwrap())]);
        assert!(config.with_server("https://10.0.0.11:6443").options.resolve.is_empty());
        let by_name =
            parse_config("server: 'https://api.lan/k8s/a', tls-server-name: kubernetes", "").unwrap();
        assert_eq!(
            (by_name.url.as_str(), by_name.options.server_name.as_deref()),
            ("https://api.lan/k8s/a", Some("kubernetes"))
        );
    }

    #[test]
    fn credentials_in_the_file_take_precedence_over_a_plugin() {
        assert!(parse_config(SERVER, "exec: {command: aws}").unwrap().login.is_some());
        assert!(parse_config(SERVER, "token: a, exec: {command: aws}").unwrap().login.is_none());
        let config = parse_config(SERVER, "token: a, tokenFile: b").unwrap();
        assert!(matches!(config.options.token, Some(Token::File(_))));
    }

    #[test]
    fn parses_host_and_port() {
        for (url, expected) in [
            ("https://[fd00::1]:6443", Some(("fd00::1", 6443))),
            ("https://api.lan", Some(("api.lan", 443))),
            ("https://api.lan:0", None),
            ("https://a b", None),
            ("https://", None),
            ("api.lan:6443", None),
        ] {
            let address = split_url(url).map(|(address, _)| address);
            assert_eq!(
                address.as_ref().map(|address| (address.host.as_str(), address.port)),
                expected,
                "{url}"
            );
        }
    }

    proptest! {
        #[test]
        fn parsing_never_panics(text: String, a: String, b: String) {
            let _ = Config::parse(&text, Path::new("/nowhere"));
            let _ = parse_config(&a, &b);
        }
    }
}
