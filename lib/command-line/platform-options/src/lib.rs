//! The option `--platform FILE`, which takes a server's address and login from the platform document.
//!
//! A command that talks to one [`Service`] starts with [`main`] instead of `cli::main`. Its address and login
//! options then default to the document's values. A command that needs more of the document flattens
//! [`PlatformArgs`].
//!
//! An address on the command line wins, and never gets the document's login. `BAREPLANE_PLATFORM` counts only
//! where the command could not run without an address.

mod defaults;
mod service;

use std::path::PathBuf;
use std::process::ExitCode;
use std::str::FromStr;

use cli::{Input, Out, Result, Tool};
use platform::Platform;

pub use service::Service;

const VARIABLE: &str = "BAREPLANE_PLATFORM";
const HELP: &str = "Take addresses and logins from this platform document [default: $BAREPLANE_PLATFORM]";

/// The option `--platform`.
#[derive(Clone, Debug, Default, clap::Args)]
pub struct PlatformArgs {
    #[arg(id = "platform", long, value_name = "FILE", help = HELP)]
    file: Option<PathBuf>,
}

impl PlatformArgs {
    /// Reads the document of the option, or else of the variable; `None` if neither is set.
    ///
    /// # Errors
    /// Fails if the document cannot be read or is invalid.
    pub fn document(&self) -> Result<Option<Platform>> {
        let file = self.file.clone().or_else(path_from_environment);
        file.map(|file| Input::File(file).parse_with_secrets(platform::parse)).transpose()
    }

    /// Returns the login to the document's brokers, as `build` makes it of the user, the password and the CA's file.
    ///
    /// # Errors
    /// As [`Self::document`].
    pub fn kafka_login<S: FromStr, T>(&self, build: fn(String, S, Option<String>) -> T) -> Result<Option<T>> {
        let login = self.document()?.and_then(|mut platform| platform.logins.remove("kafka"));
        Ok(login.and_then(|login| Some(build(login.user?, login.password?.parse().ok()?, login.ca_file))))
    }

    /// Returns `own_brokers`, or if there are none, those of the document.
    ///
    /// # Errors
    /// Fails if neither has a broker, or the document is needed and invalid.
    pub fn kafka_brokers(&self, own_brokers: &[String]) -> Result<Vec<String>> {
        let brokers = match own_brokers {
            [] => self.document()?.map_or_default(|platform| platform.endpoints.kafka),
            _ => own_brokers.to_vec(),
        };
        if brokers.is_empty() {
            return Err(cli::Error::invalid("reading arguments", "no broker given").hint(
                "use --brokers HOST:PORT, kafka.brokers in the pipeline, or endpoints.kafka of --platform",
            ));
        }
        Ok(brokers)
    }
}

/// Returns the path in `BAREPLANE_PLATFORM`; `None` if it is unset or empty.
pub fn path_from_environment() -> Option<PathBuf> {
    std::env::var_os(VARIABLE).filter(|path| !path.is_empty()).map(PathBuf::from)
}

/// Like `cli::main`, with `--platform` beside each option for the address of `service`.
pub fn main<A: clap::Parser>(
    tool: &Tool,
    service: Service,
    run: impl FnOnce(&A, &mut Out) -> Result,
) -> ExitCode {
    cli::main_with(
        tool,
        |command, argv| defaults::adapt(command, argv, service, path_from_environment()),
        run,
    )
}
