//! Docker's credential helpers: a program reads a registry's name and prints
//! who we are there
//! ([docker/docker-credential-helpers](https://github.com/docker/docker-credential-helpers#development)).

use std::process::Command;
use std::time::Duration;

use fault::{Fault, FaultKind};
use process::{ProcessExit, RunOptions};
use serde::Deserialize;

use super::Login;

/// Why it cannot be told who we are.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The file with the logins is none.
    #[error("{0}")]
    Config(String),
    /// A helper cannot be run.
    #[error(transparent)]
    Run(#[from] process::Error),
    /// A helper was not done in time.
    #[error("{program}: not finished after {} s", after.as_secs())]
    Slow {
        /// The program.
        program: String,
        /// How long it had.
        after: Duration,
    },
    /// A helper failed, or what it printed makes no sense.
    #[error("{program}: {why}")]
    Failed {
        /// The program.
        program: String,
        /// What it said, or what is wrong with it.
        why: String,
    },
}

impl Fault for Error {
    fn kind(&self) -> FaultKind {
        match self {
            Self::Slow { .. } => FaultKind::Unavailable,
            Self::Run(error) => error.kind(),
            Self::Config(_) | Self::Failed { .. } => FaultKind::Invalid,
        }
    }
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Answer {
    username: String,
    secret: String,
}

/// What the helper says to have no such login; it says so on its standard output.
const UNKNOWN: &str = "credentials not found";

/// Asks a helper who we are to a server; `None` if it does not know.
pub(crate) fn get(name: &str, server: &str, timeout: Duration) -> Result<Option<Login>, Error> {
    let program = format!("docker-credential-{name}");
    let failed = |why: &str| Error::Failed { program: program.clone(), why: why.to_owned() };
    // A name with a slash would be a program anywhere.
    if !name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte)) {
        return Err(failed("not a valid helper name"));
    }
    let limits =
        RunOptions { input: server.into(), max_output_bytes: 64 << 10, ..RunOptions::with_timeout(timeout) };
    let done = process::run(Command::new(&program).arg("get"), &limits)?;
    match done.exit {
        ProcessExit::Code(0) => {}
        ProcessExit::TimedOut => return Err(Error::Slow { program, after: timeout }),
        _ => {
            let said = String::from_utf8_lossy(&done.stdout);
            let said = said.lines().next().unwrap_or_default().trim();
            return if said.contains(UNKNOWN) { Ok(None) } else { Err(failed(said)) };
        }
    }
    let Answer { username, secret } =
        serde_json::from_slice(&done.stdout).map_err(|_| failed("its output is not a login"))?;
    Ok(Some(match username.as_str() {
        "<token>" => Login::Identity(secret),
        _ => Login::Password { user: username, password: secret },
    }))
}
