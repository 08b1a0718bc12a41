//! Reads a `certs.d` directory: for each registry a `hosts.toml` of containerd
//! (<https://github.com/containerd/containerd/blob/main/docs/hosts.md>), or the certificate files of Docker and
//! Podman (containers-certs.d(5)).

use std::fs;
use std::path::{Path, PathBuf};

use toml_edit::{Document, Item, TableLike, Value};

use crate::endpoint::{Endpoint, EndpointTls};
use crate::login::RegistryConfig;
use crate::{Error, Result};

const MAX_FILE_BYTES: u64 = 1 << 20;

type Parsed<T> = std::result::Result<T, String>;

/// Returns the endpoints of a registry, in order. Without an entry for it, that is the registry alone.
pub(crate) fn read(config: &RegistryConfig, registry: &str) -> Result<Vec<Endpoint>> {
    let Some(directory) = config.hosts_dir.as_deref().and_then(|root| find_directory(root, registry)) else {
        return Ok(vec![Endpoint::new(registry)]);
    };
    let path = directory.join("hosts.toml");
    let invalid = |path: &Path, reason| Error::Config { path: path.to_owned(), reason };
    if !path.exists() {
        let tls = certificate_files(&directory).map_err(|reason| invalid(&directory, reason))?;
        return Ok(vec![Endpoint { tls, ..Endpoint::new(registry) }]);
    }

    let bytes = files::read(&path, MAX_FILE_BYTES).map_err(|error| invalid(&path, error.to_string()))?;
    let mut ignored_keys = Vec::new();
    let endpoints = parse(&String::from_utf8_lossy(&bytes), &directory, registry, &mut ignored_keys);
    if !ignored_keys.is_empty() {
        (config.warn)(&format!("reading {}: ignored: {}", path.display(), ignored_keys.join(", ")));
    }
    endpoints.map_err(|reason| invalid(&path, reason))
}

/// Returns the first directory that exists of `HOST_PORT_`, `HOST[:PORT]` and `_default`.
fn find_directory(root: &Path, registry: &str) -> Option<PathBuf> {
    let without_colon = values::Address::split(registry).ok().and_then(|(_, port)| {
        let port = port?;
        Some(format!("{}_{port}_", registry.strip_suffix(&format!(":{port}"))?))
    });
    let names = without_colon.as_deref().into_iter().chain([registry, "_default"]);
    names.map(|name| root.join(name)).find(|directory| directory.is_dir())
}

/// Finds the CAs, `*.crt`, and the client certificate, `NAME.cert` with `NAME.key`.
fn certificate_files(directory: &Path) -> Parsed<EndpointTls> {
    let entries = fs::read_dir(directory).map_err(|error| error.to_string())?;
    let mut paths: Vec<_> = entries.flatten().map(|entry| entry.path()).collect();
    paths.sort();
    let with_extension = |wanted: &'static str| {
        paths.iter().filter(move |path| path.extension().is_some_and(|found| found == wanted)).cloned()
    };
    let clients =
        with_extension("cert").map(|certificate| (certificate.clone(), certificate.with_extension("key")));
    let client_files = single_client(clients.collect())?;
    Ok(EndpointTls { ca_files: with_extension("crt").collect(), client_files, skip_verify: false })
}

fn single_client(mut clients: Vec<(PathBuf, PathBuf)>) -> Parsed<Option<(PathBuf, PathBuf)>> {
    if clients.len() > 1 {
        Err("only one client certificate is supported".to_owned())
    } else {
        Ok(clients.pop())
    }
}

fn parse(
    text: &str,
    directory: &Path,
    registry: &str,
    ignored_keys: &mut Vec<String>,
) -> Parsed<Vec<Endpoint>> {
    // The error's own display quotes the line, which may hold a header with credentials.
    let document = Document::parse(text).map_err(|error| {
        let line = error
            .span()
            .map_or(0, |span| text.bytes().take(span.start).filter(|byte| *byte == b'\n').count());
        format!("line {}: {}", line + 1, error.message())
    })?;
    let root = document.as_table();
    let mut endpoints = Vec::new();

    if let Some(hosts) = root.get("host") {
        for (address, settings) in table("host", hosts)?.iter() {
            endpoints.push(parse_host(address, table("host", settings)?, directory, ignored_keys)?);
        }
    }

    let server =
        root.get("server").map(|item| item.as_str().ok_or("server: expected a string")).transpose()?;
    let server = server.filter(|server| !server.is_empty()).unwrap_or(registry);
    endpoints.push(parse_host(server, root, directory, ignored_keys)?);
    Ok(endpoints)
}

fn parse_host(
    address: &str,
    settings: &dyn TableLike,
    directory: &Path,
    ignored_keys: &mut Vec<String>,
) -> Parsed<Endpoint> {
    let (mut endpoint, path) = Endpoint::parse(address)?;
    let mut overrides_path = false;
    for (key, item) in settings.iter() {
        let boolean = || item.as_bool().ok_or_else(|| format!("{key}: expected true or false"));
        match key {
            "server" | "host" => {}
            "override_path" => overrides_path = boolean()?,
            "skip_verify" => endpoint.tls.skip_verify = boolean()?,
            "ca" => {
                endpoint.tls.ca_files =
                    strings(key, item.as_value())?.iter().map(|ca| directory.join(ca)).collect();
            }
            "client" => endpoint.tls.client_files = parse_client(item, directory)?,
            "capabilities" => {
                let names = strings(key, item.as_value())?;
                let has = |wanted: &str| {
                    names.is_empty() || names.iter().any(|name| name.eq_ignore_ascii_case(wanted))
                };
                endpoint.can_pull = has("pull");
                endpoint.can_resolve = has("resolve");
            }
            "header" => {
                for (name, values) in table(key, item)?.iter() {
                    let values = strings(key, values.as_value())?;
                    endpoint
                        .headers
                        .extend(values.iter().map(|value| (name.to_owned(), (*value).to_owned())));
                }
            }
            // Ignoring it would send the requests to another server.
            "dial_addr" => return Err("dial_addr is not supported".to_owned()),
            _ => ignored_keys.push(key.to_owned()),
        }
    }

    // `/v2/` is appended to the address's path, unless `override_path` says that the path is the API's root already.
    let root = if path.is_empty() { "/".to_owned() } else { format!("/{path}/") };
    if !overrides_path {
        endpoint.api_path = if root.ends_with("/v2/") { root } else { format!("{root}v2/") };
    } else if !endpoint.set_api_path(&path) {
        endpoint.api_path = root;
    }
    Ok(endpoint)
}

/// Parses `client`: a file with certificate and key, or a list of such files and of pairs of files.
fn parse_client(item: &Item, directory: &Path) -> Parsed<Option<(PathBuf, PathBuf)>> {
    let entries: Vec<_> =
        item.as_array().map_or_else(|| vec![item.as_value()], |list| list.iter().map(Some).collect());
    let clients = entries.into_iter().map(|entry| match strings("client", entry)?[..] {
        [file] | [file, ""] => Ok((directory.join(file), directory.join(file))),
        [certificate, key] => Ok((directory.join(certificate), directory.join(key))),
        _ => Err("client: expected a certificate and a key".to_owned()),
    });
    single_client(clients.collect::<Parsed<_>>()?)
}

fn table<'a>(key: &str, item: &'a Item) -> Parsed<&'a dyn TableLike> {
    item.as_table_like().ok_or_else(|| format!("{key}: expected a table"))
}

fn strings<'a>(key: &str, value: Option<&'a Value>) -> Parsed<Vec<&'a str>> {
    let strings = value.and_then(|value| match value.as_array() {
        Some(list) => list.iter().map(Value::as_str).collect(),
        None => value.as_str().map(|text| vec![text]),
    });
    strings.ok_or_else(|| format!("{key}: expected a string or a list of strings"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn endpoints(text: &str) -> Parsed<Vec<Endpoint>> {
        parse(text, Path::new("/certs"), "r.lan", &mut Vec::new())
    }

    #[test]
    fn hosts_keep_their_order_and_precede_the_server() {
        let found = endpoints(
            r#"
            ca = ["a.pem", "/b.pem"]
            [host."http://z.lan:5000"]
              capabilities = ["pull"]
            [host."m.lan/cache"]
              client = [["c.pem", "c.key"]]
              header = {x-site = ["1", "2"]}
            [host."https://a.lan/v2/hub"]
              override_path = true
              skip_verify = true
            "#,
        )
        .unwrap();

        let paths: Vec<_> =
            found.iter().map(|e| format!("{}{} {}", e.authority, e.api_path, e.namespace)).collect();
        assert_eq!(paths, ["z.lan:5000/v2/ ", "m.lan/cache/v2/ ", "a.lan/v2/ hub/", "r.lan/v2/ "]);
        assert!(found[0].is_plain_http && found[0].can_pull && !found[0].can_resolve);
        assert_eq!(found[0].tls, EndpointTls::default());
        assert_eq!(found[1].tls.client_files, Some(("/certs/c.pem".into(), "/certs/c.key".into())));
        assert_eq!(found[1].headers.len(), 2);
        assert!(found[2].tls.skip_verify && !found[3].tls.skip_verify);
        assert_eq!(found[3].tls.ca_files, [Path::new("/certs/a.pem"), Path::new("/b.pem")]);
    }

    #[test]
    fn a_server_replaces_the_registry() {
        let found = endpoints("server = 'https://m.lan'").unwrap();
        assert!(found.len() == 1 && !found[0].is_origin_of("r.lan"));
        assert!(endpoints("server = 'https://r.lan:443/v2'").unwrap()[0].is_origin_of("r.lan"));
    }

    #[test]
    fn errors_quote_no_credentials() {
        for text in
            ["[header]\nauthorization = 'hunter2", "server = 'https://u:hunter2@a.lan'", "ca = 1", "host = 1"]
        {
            assert!(!endpoints(text).unwrap_err().contains("hunter2"), "{text}");
        }
    }

    #[test]
    fn finds_the_directory_by_port_then_the_default() {
        let root = tempfile::tempdir().unwrap();
        let find =
            |registry| find_directory(root.path(), registry).map(|path| path.file_name().unwrap().to_owned());
        assert_eq!(find("r.lan:5000"), None);
        for name in ["_default", "r.lan:5000", "r.lan_5000_"] {
            fs::create_dir(root.path().join(name)).unwrap();
            assert_eq!(find("r.lan:5000").unwrap(), name);
        }
        assert_eq!(find("r.lan").unwrap(), "_default");
    }
}
