//! Runs Docker credential helpers, which read a registry name and print its credentials
//! ([docker/docker-credential-helpers](https://github.com/docker/docker-credential-helpers#development)).

use std::process::Command;
use std::time::Duration;

use fault::{Fault, FaultKind};
use process::{ProcessExit, RunOptions};
use serde::Deserialize;

use super::Login;

/// A failure to look up registry credentials.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The Docker configuration file is invalid.
    #[error("{0}")]
    Config(String),
    /// A helper cannot be run.
    #[error(transparent)]
    Run(#[from] process::Error),
    /// A helper timed out.
    #[error("{program}: not finished after {} s", after.as_secs())]
    TimedOut {
        /// The name of the helper program.
        program: String,
        /// The timeout that expired.
        after: Duration,
    },
    /// A helper failed or printed invalid output.
    #[error("{program}: {reason}")]
    Failed {
        /// The name of the helper program.
        program: String,
        /// The helper's error message, or the reason why its name or output is invalid.
        reason: String,
    },
}

impl Fault for Error {
    fn kind(&self) -> FaultKind {
        match self {
            Self::TimedOut { .. } => FaultKind::Unavailable,
            Self::Run(error) => error.kind(),
            Self::Config(_) | Self::Failed { .. } => FaultKind::Invalid,
        }
    }
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct HelperOutput {
    username: String,
    secret: String,
}

/// The message that a helper prints on standard output if it has no credentials for a server.
const NOT_FOUND_MESSAGE: &str = "credentials not found";

/// Requests the credentials for `server` from a helper; `None` if it has none.
pub(crate) fn get_credentials(name: &str, server: &str, timeout: Duration) -> Result<Option<Login>, Error> {
    let program = format!("docker-credential-{name}");
    let helper_error = |reason: &str| Error::Failed { program: program.clone(), reason: reason.to_owned() };

    // A name with a slash could select a program at any path.
    if !name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte)) {
        return Err(helper_error("not a valid helper name"));
    }

    let run_options =
        RunOptions { input: server.into(), max_output_bytes: 64 << 10, ..RunOptions::with_timeout(timeout) };
    let output = process::run(Command::new(&program).arg("get"), &run_options)?;
    match output.exit {
        ProcessExit::Code(0) => {}
        ProcessExit::TimedOut => return Err(Error::TimedOut { program, after: timeout }),
        _ => {
            let message = String::from_utf8_lossy(&output.stdout);
            let message = message.lines().next().unwrap_or_default().trim();
            return if message.contains(NOT_FOUND_MESSAGE) { Ok(None) } else { Err(helper_error(message)) };
        }
    }

    let HelperOutput { username, secret } =
        serde_json::from_slice(&output.stdout).map_err(|_| helper_error("its output is not a login"))?;
    Ok(Some(match username.as_str() {
        "<token>" => Login::Identity(secret),
        _ => Login::Password { user: username, password: secret },
    }))
}
