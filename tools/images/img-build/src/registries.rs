//! Passes the registry options on to buildah, as environment variables and configuration files.

use std::env;
use std::ffi::OsString;
use std::fs::{self, DirBuilder};
use std::io::Write;
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use cli::{Context, Error, Result};
use connection::Proxy;
use connection::tls::Trust;
use data_encoding::BASE64;
use oci::Reference;
use process::RunOptions;
use registry::login::Login;
use registry_options::RouteArgs;
use serde_json::json;

use crate::Args;
use crate::recipe::{Driver, Recipe, command_line};

const PROXY_VARIABLES: [&str; 4] = ["HTTPS_PROXY", "https_proxy", "HTTP_PROXY", "http_proxy"];
const MAX_CONFIG_BYTES: u64 = 1 << 20;
const QUERY_TIMEOUT: Duration = Duration::from_mins(1);

/// The additions to the builder's command line and environment.
#[derive(Default)]
pub(crate) struct PullSettings {
    pub(crate) options: Vec<OsString>,
    /// The variables to set, or with `None` to remove.
    variables: Vec<(&'static str, Option<OsString>)>,
}

impl PullSettings {
    /// Translates the options, and writes the files that they need into `work_dir`.
    pub(crate) fn new(all_args: &Args, work_dir: &Path) -> Result<Self> {
        let args = &all_args.registries.route;
        let mut settings = Self::default();
        let tables = registry_tables(args)?;
        if let Some(driver @ (Driver::Docker | Driver::Buildkit)) = all_args.driver {
            let is_for_push = registry::parse_reference(&all_args.output).is_some();
            let has_options = args.tls.is_given() || args.proxy.is_given() || !tables.is_empty();
            if is_for_push || !has_options {
                return Ok(settings);
            }
            let file = if driver == Driver::Docker { "daemon.json" } else { "buildkitd.toml" };
            return Err(Error::invalid(
                "reading the registry options",
                "this builder's daemon pulls with its own settings",
            )
            .hint(format!("set them in its {file} and its environment, or use --driver buildah")));
        }

        if all_args.registries.hosts_dir.is_some() {
            cli::warn_with_hint("buildah pulls without --hosts-dir", "use --registry-mirror and --ca-file");
        }

        // Builders resolve relative paths differently.
        let work_dir = work_dir.canonicalize().context("opening the work folder")?;
        settings.add_proxy(&args.proxy.proxy()?);
        settings.add_tls(args, &work_dir.join("certs"))?;

        let existing = config_path().map(|path| cli::Input::File(path).read_text(MAX_CONFIG_BYTES));
        let existing = existing.transpose()?.unwrap_or_default();

        // Without a registry to search, buildah refuses a name such as `eclipse-temurin:21-jre`.
        let has_search = has_setting(&existing, &["unqualified-search-registries", "[registries."]);
        let search = if has_search { "" } else { "unqualified-search-registries = [\"docker.io\"]" };
        let path = work_dir.join("registries.conf");
        fs::write(&path, format!("{search}\n{existing}\n{tables}")).context("writing registries.conf")?;
        settings.variables.push(("CONTAINERS_REGISTRIES_CONF", Some(path.into())));
        Ok(settings)
    }

    /// Writes the logins for the registries of the build file and their mirrors, as containers-auth.json(5).
    pub(crate) fn add_logins(&mut self, recipe: &Recipe, work_dir: &Path) -> Result<()> {
        let options = &recipe.args.registries;
        if !options.has_own_logins() {
            return Ok(());
        }
        let Ok(file) = recipe.dockerfile() else { return Ok(()) };

        let access = options.access()?;
        let bases = (0..file.stages.len()).filter_map(|index| file.base_image(index).map(str::to_owned));
        let instructions = file.stages.iter().flat_map(|stage| &stage.instructions);
        let sources =
            instructions.filter_map(|instruction| instruction.flag("from", &file.globals).ok().flatten());
        // With any repository appended, the location of a mirror parses as the name of an image.
        let mirrors = access.mirrors.iter().filter_map(|mirror| Some(mirror.location()? + "/any"));
        let mut auths = serde_json::Map::new();

        for image in bases.chain(sources).chain(mirrors).filter_map(|name| name.parse::<Reference>().ok()) {
            let login = access.logins.lookup(&image.registry, &image.repository, QUERY_TIMEOUT);
            let entry = match login.context(format!("finding the login for {}", image.registry))? {
                Some(Login::Password { user, password }) => {
                    json!({"auth": BASE64.encode(format!("{user}:{password}").as_bytes())})
                }
                Some(Login::Identity(token)) => {
                    json!({"auth": BASE64.encode(b"<token>:"), "identitytoken": token})
                }
                Some(Login::Token(_)) | None => continue,
            };
            auths.insert(image.registry, entry);
        }

        let path = std::path::absolute(work_dir.join("auth.json")).context("opening the work folder")?;
        write_private(&path, json!({"auths": auths}).to_string().as_bytes())
            .context("writing the logins for buildah")?;
        self.variables.push(("REGISTRY_AUTH_FILE", Some(path.into())));
        Ok(())
    }

    pub(crate) fn set_environment(&self, command: &mut Command) {
        for (name, value) in &self.variables {
            match value {
                Some(value) => command.env(name, value),
                None => command.env_remove(name),
            };
        }
    }

    fn add_proxy(&mut self, proxy: &Proxy) {
        let url = match proxy {
            Proxy::Direct => None,
            Proxy::Forced(url) => Some(OsString::from(url.url_with_credentials())),
            // buildah reads the same variables.
            Proxy::Environment(_) => return,
        };
        self.variables.extend(PROXY_VARIABLES.map(|name| (name, url.clone())));
        self.variables.extend(["NO_PROXY", "no_proxy"].map(|name| (name, None)));
    }

    /// Writes the certificates as containers-certs.d(5) names them.
    fn add_tls(&mut self, args: &RouteArgs, directory: &Path) -> Result<()> {
        let mut files = Vec::new();
        match args.tls.trust()? {
            Trust::System => {}
            Trust::Insecure => self.options.push("--tls-verify=false".into()),
            Trust::Ca(pem) => {
                files.push(("ca.crt", pem));
                // buildah adds the directory's CAs to the system's, so those are replaced too.
                self.variables.push(("SSL_CERT_FILE", Some(directory.join("ca.crt").into())));
                self.variables.push(("SSL_CERT_DIR", Some(directory.join("none").into())));
            }
            _ => {
                return Err(Error::invalid("reading --fingerprint", "buildah cannot pin a certificate")
                    .hint("give the certificate or its CA with --ca-file"));
            }
        }

        if let Some(identity) = args.tls.identity()? {
            let pem = identity.into_pem();
            files.extend([("client.cert", pem.clone()), ("client.key", pem)]);
        }

        if !files.is_empty() {
            let context = "writing the certificates for buildah";
            DirBuilder::new().mode(0o700).create(directory).context(context)?;
            for (name, content) in files {
                write_private(&directory.join(name), &content).context(context)?;
            }
            self.options.extend(command_line!["--cert-dir", directory]);
        }
        Ok(())
    }
}

fn write_private(path: &Path, content: &[u8]) -> std::io::Result<()> {
    fs::OpenOptions::new().write(true).create_new(true).mode(0o600).open(path)?.write_all(content)
}

/// Whether a name of the build file means an image that was tagged in buildah's store.
pub(crate) fn is_known_only_to_buildah(name: &str, reference: &Reference) -> bool {
    if reference.registry == "localhost" {
        return true;
    }
    let is_short = reference.registry == "docker.io" && !name.contains("docker.io/");
    if !is_short {
        return false;
    }

    let mut query = Command::new("buildah");
    query.args(["images", "--quiet"]).arg(format!("localhost/{name}"));
    process::run(&mut query, &RunOptions::with_timeout(QUERY_TIMEOUT))
        .is_ok_and(|output| output.exit.success())
}

/// Returns a file of buildah's that redirects pulls or demands signatures. Only buildah obeys it.
pub(crate) fn buildah_pull_rules() -> Option<PathBuf> {
    let home_dir = env::var_os("HOME").map(|home| Path::new(&home).join(".config/containers"));
    let directories = home_dir.into_iter().chain([PathBuf::from("/etc/containers")]);
    let files = directories.flat_map(|directory| {
        let drop_ins = fs::read_dir(directory.join("registries.conf.d")).into_iter().flatten().flatten();
        drop_ins.map(|entry| entry.path()).chain([directory.join("policy.json")])
    });
    let markers =
        ["[[registry", "unqualified-search-registries", "[registries.", "signedBy", "sigstoreSigned"];
    config_path()
        .into_iter()
        .chain(files)
        .find(|path| has_setting(&fs::read_to_string(path).unwrap_or_default(), &markers))
}

fn has_setting(config: &str, markers: &[&str]) -> bool {
    let mut lines = config.lines().filter(|line| !line.trim_start().starts_with('#'));
    lines.any(|line| markers.iter().any(|marker| line.contains(marker)))
}

/// Renders the mirrors and the registries without TLS as tables of containers-registries.conf(5).
fn registry_tables(args: &RouteArgs) -> Result<String> {
    let mirrors = args.mirrors()?;
    let is_plain_http =
        |location: &str| args.plain_http.iter().any(|host| location.split('/').next() == Some(host));
    let mut prefixes: Vec<_> = mirrors.iter().map(registry::Mirror::prefix).collect();
    for host in &args.plain_http {
        // This also keeps quotes out of the file.
        if cli::HostPort::split(host).is_err() || host.contains('"') {
            return Err(Error::invalid("reading --plain-http", "expected HOST or HOST:PORT"));
        }
        prefixes.push(host);
    }

    prefixes.sort_unstable();
    prefixes.dedup();
    let mut config = String::new();
    for prefix in prefixes {
        config += &format!("[[registry]]\nlocation = \"{prefix}\"\ninsecure = {}\n", is_plain_http(prefix));
        for mirror in mirrors.iter().filter(|mirror| mirror.prefix() == prefix) {
            let location = mirror.location().filter(|_| prefix != "*").ok_or_else(|| {
                let reason = "buildah needs the name of the registry, and a mirror whose API is at /v2/";
                Error::invalid("reading --registry-mirror", reason)
            })?;
            let is_insecure = mirror.is_plain_http() || is_plain_http(&location);
            config += &format!("[[registry.mirror]]\nlocation = \"{location}\"\ninsecure = {is_insecure}\n");
        }
    }

    Ok(config)
}

/// Returns the registries.conf that buildah would use.
fn config_path() -> Option<PathBuf> {
    let variable = |name| env::var_os(name).filter(|value| !value.is_empty()).map(PathBuf::from);
    let candidates = [
        variable("CONTAINERS_REGISTRIES_CONF"),
        variable("REGISTRIES_CONFIG_PATH"),
        variable("HOME").map(|home| home.join(".config/containers/registries.conf")),
        Some("/etc/containers/registries.conf".into()),
    ];
    candidates.into_iter().flatten().find(|path| path.exists())
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    fn args(options: &[&str]) -> Args {
        Args::parse_from([&["img-build", "-o", "oci:out:1"], options].concat())
    }

    #[test]
    fn mirrors_of_one_registry_share_its_table_and_keep_their_order() {
        let options =
            ["--registry-mirror", "z.lan/hub", "--plain-http", "r.lan", "--registry-mirror", "http://a.lan"];
        assert_eq!(
            registry_tables(&args(&options).registries.route).unwrap().replace('\n', " "),
            "[[registry]] location = \"docker.io\" insecure = false \
             [[registry.mirror]] location = \"z.lan/hub\" insecure = false \
             [[registry.mirror]] location = \"a.lan\" insecure = true \
             [[registry]] location = \"r.lan\" insecure = true "
        );
    }

    #[test]
    fn refuses_options_that_the_builder_would_ignore() {
        let work_dir = tempfile::tempdir().unwrap();
        let is_accepted = |driver, options: &[&str]| {
            PullSettings::new(&Args { driver: Some(driver), ..args(options) }, work_dir.path()).is_ok()
        };
        assert!(is_accepted(Driver::Docker, &[]) && is_accepted(Driver::Buildah, &["--proxy", "none"]));
        assert!(!is_accepted(Driver::Docker, &["--proxy", "none"]));
        assert!(!is_accepted(Driver::Buildkit, &["--registry-mirror", "m.lan"]));
        assert!(!is_accepted(Driver::Buildah, &["--registry-mirror", "*=m.lan"]));
        assert!(!is_accepted(Driver::Buildah, &["--fingerprint", &"ab".repeat(32)]));
    }
}
