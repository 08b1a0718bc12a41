//! Sends mail and HTTP requests with curl. Secrets go through its standard input and a private file, not its arguments.

use std::io::Write;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use cli::{Context, Error, Result};
use platform::Platform;
use process::RunOptions;

const TIMEOUT: Duration = Duration::from_secs(20);

/// Options by their long names. A switch has an empty value.
pub(super) type Options = Vec<(&'static str, String)>;

pub(super) fn read_secret(path: &str) -> Result<String> {
    Ok(std::fs::read_to_string(path).context(format!("reading {path}"))?.trim_end_matches('\n').to_owned())
}

/// Returns the options for a POST of JSON.
pub(super) fn post(platform: &Platform, url: &str) -> Options {
    let mut options =
        vec![("url", url.trim().to_owned()), ("header", "Content-Type: application/json".to_owned())];
    if let Some(proxy) = &platform.network.proxy {
        options.extend([("proxy", proxy.url.clone()), ("noproxy", platform.no_proxy().join(","))]);
    }
    options
}

/// Sends a body of any size, and returns the response.
pub(super) fn send(mut options: Options, body: &str, ca_file: &str, context: &str) -> Result<Vec<u8>> {
    // A full disk does not affect /run.
    let mut file = tempfile::NamedTempFile::new_in("/run").context(context)?;
    file.write_all(body.as_bytes()).context(context)?;
    let (path, is_mail) = (file.path().display(), options.iter().any(|(name, _)| *name == "mail-from"));
    options.push(if is_mail {
        ("upload-file", path.to_string())
    } else {
        ("data-binary", format!("@{path}"))
    });
    run(options, ca_file, context)
}

/// Returns the response. The CA file is used if it exists.
pub(super) fn run(mut options: Options, ca_file: &str, context: &str) -> Result<Vec<u8>> {
    options.extend(Path::new(ca_file).exists().then(|| ("cacert", ca_file.to_owned())));
    let mut curl = Command::new("curl");
    curl.args(["--disable", "--silent", "--show-error", "--globoff", "--config", "-"]);
    let output = process::run(
        &mut curl,
        &RunOptions { input: config(&options).into_bytes(), ..RunOptions::with_timeout(TIMEOUT) },
    )
    .context(context)?;
    if output.exit.success() {
        return Ok(output.stdout);
    }
    Err(Error::unavailable(
        context,
        String::from_utf8_lossy(&output.stderr).lines().next().unwrap_or("no response"),
    ))
}

fn config(options: &Options) -> String {
    let escape = |value: &str| {
        value.replace('\\', "\\\\").replace('"', "\\\"").replace('\n', "\\n").replace('\r', "\\r")
    };
    let line = |(name, value): &(&str, String)| {
        if value.is_empty() { format!("{name}\n") } else { format!("{name} = \"{}\"\n", escape(value)) }
    };
    options.iter().map(line).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_password_cannot_add_an_option() {
        assert_eq!(
            config(&vec![("user", "a:\\\"\ninsecure".to_owned())]),
            concat!(r#"user = "a:\\\"\ninsecure""#, "\n")
        );
    }
}
