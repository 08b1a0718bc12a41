//! The subcommands of a command that keeps a server's objects in line with a document.

use cli::{Duration, Input, Out, Result, RunContext};

use crate::{DesiredObject, JournalArgs, ObjectServer, objects};

/// The subcommands `check`, `plan`, `apply` and `undo`; `S` holds the server's connection options.
#[derive(Clone, Debug, clap::Subcommand)]
pub enum ObjectCommand<S: clap::Args> {
    /// Check the server against the document
    Check(SyncArgs<S>),
    /// Show what would change
    Plan(SyncArgs<S>),
    /// Apply the changes
    Apply {
        /// The document and the server.
        #[command(flatten)]
        args: SyncArgs<S>,
        /// The location of the journal.
        #[command(flatten)]
        journal: JournalArgs,
    },
    /// Undo the last apply
    Undo {
        /// The server.
        #[command(flatten)]
        server: ServerConnectionArgs<S>,
        /// The location of the journal.
        #[command(flatten)]
        journal: JournalArgs,
    },
}

/// The argument that names a command's document.
#[derive(Clone, Debug, clap::Args)]
pub struct DocumentArg {
    /// The document; standard input if `-`
    #[arg(value_name = "FILE", default_value = "-")]
    pub file: Input,
}

/// The arguments that name a document and the server that it describes.
#[derive(Clone, Debug, clap::Args)]
pub struct SyncArgs<S: clap::Args> {
    #[command(flatten)]
    document: DocumentArg,
    #[command(flatten)]
    server: ServerConnectionArgs<S>,
}

/// The connection options of a server, and the timeout of the run.
#[derive(Clone, Debug, clap::Args)]
pub struct ServerConnectionArgs<S: clap::Args> {
    #[command(flatten)]
    options: S,
    /// Time limit for the whole run
    #[arg(long, value_name = "TIME", default_value = "5m")]
    timeout: Duration,
}

impl<S: clap::Args> SyncArgs<S> {
    /// Returns the connection options, for commands that need them to read the document.
    pub fn options(&self) -> &S {
        &self.server.options
    }
}

impl<S: clap::Args> ObjectCommand<S> {
    /// Runs the subcommand. `connect` connects to the server, and `read_document` turns the document into
    /// desired objects.
    ///
    /// # Errors
    /// Fails if the document is invalid, a request fails, or the journal cannot be read or written.
    pub fn run<O: ObjectServer>(
        &self,
        tool: &'static str,
        out: &mut Out,
        connect: impl FnOnce(&S, &RunContext) -> Result<O>,
        read_document: impl FnOnce(&Input) -> Result<Vec<DesiredObject>>,
    ) -> Result {
        let connect = |server: &ServerConnectionArgs<S>| {
            connect(&server.options, &RunContext::with_timeout(*server.timeout)?)
        };

        match self {
            Self::Check(args) => {
                let desired_objects = read_document(&args.document.file)?;
                objects::check(tool, &mut connect(&args.server)?, &desired_objects, out)
            }
            Self::Plan(args) => {
                let desired_objects = read_document(&args.document.file)?;
                objects::plan(tool, &mut connect(&args.server)?, &desired_objects, out)
            }
            Self::Apply { args, journal } => {
                let desired_objects = read_document(&args.document.file)?;
                objects::apply(tool, &mut connect(&args.server)?, &desired_objects, journal, out)
            }
            Self::Undo { server, journal } => objects::undo(tool, &mut connect(server)?, journal, out),
        }
    }
}
