//! Sends mail with curl. Secrets go through its standard input and a private file, not its arguments.

use std::io::Write;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use cli::{Context, Error, Result};
use process::RunOptions;

const TIMEOUT: Duration = Duration::from_secs(20);

/// Options by their long names. A switch has an empty value.
pub(super) type Options = Vec<(&'static str, String)>;

/// Sends a message of any size. The CA file is used if it exists.
pub(super) fn send(mut options: Options, message: &str, ca_file: &str, context: &str) -> Result<()> {
    // A full disk does not affect /run.
    let mut file = tempfile::NamedTempFile::new_in("/run").context(context)?;
    file.write_all(message.as_bytes()).context(context)?;
    options.push(("upload-file", file.path().display().to_string()));

    if Path::new(ca_file).exists() {
        options.push(("cacert", ca_file.to_owned()));
    }

    let mut curl = Command::new("curl");
    curl.args(["--disable", "--silent", "--show-error", "--globoff", "--config", "-"]);
    let output = process::run(
        &mut curl,
        &RunOptions { input: config(&options).into_bytes(), ..RunOptions::with_timeout(TIMEOUT) },
    )
    .context(context)?;
    if output.exit.success() {
        return Ok(());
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
