//! The verbs of a command that keeps what a server has as a document says.

use cli::{Duration, Input, Out, Result, RunContext};

use crate::objects::{self, Journal, Objects, Wanted};

/// `check`, `plan`, `apply`, `undo`; `S` are the options that say where the server is.
#[derive(Clone, Debug, clap::Subcommand)]
pub enum Verb<S: clap::Args> {
    /// Check the server against the document
    Check(Job<S>),
    /// Show what would change
    Plan(Job<S>),
    /// Apply the changes
    Apply {
        /// What, and where.
        #[command(flatten)]
        job: Job<S>,
        /// Where it is remembered.
        #[command(flatten)]
        journal: Journal,
    },
    /// Undo the last apply
    Undo {
        /// Where.
        #[command(flatten)]
        site: Site<S>,
        /// Where it is remembered.
        #[command(flatten)]
        journal: Journal,
    },
}

/// The document of a command.
#[derive(Clone, Debug, clap::Args)]
pub struct Document {
    /// The document; standard input if `-`
    #[arg(value_name = "FILE", default_value = "-")]
    pub file: Input,
}

/// A document, and the server that should be so.
#[derive(Clone, Debug, clap::Args)]
pub struct Job<S: clap::Args> {
    #[command(flatten)]
    document: Document,
    #[command(flatten)]
    site: Site<S>,
}

/// A server.
#[derive(Clone, Debug, clap::Args)]
pub struct Site<S: clap::Args> {
    #[command(flatten)]
    options: S,
    /// Time limit for the whole run
    #[arg(long, value_name = "TIME", default_value = "5m")]
    timeout: Duration,
}

impl<S: clap::Args> Job<S> {
    /// The options that say where the server is, for who needs them to read the document.
    pub fn options(&self) -> &S {
        &self.site.options
    }
}

impl<S: clap::Args> Verb<S> {
    /// Does what was asked: `open` reaches the server, `read` makes objects of the document.
    ///
    /// # Errors
    /// Fails if the document is wrong, or the server or the disk does not play along.
    pub fn run<O: Objects>(
        &self,
        tool: &'static str,
        out: &mut Out,
        open: impl FnOnce(&S, &RunContext) -> Result<O>,
        read: impl FnOnce(&Input) -> Result<Vec<Wanted>>,
    ) -> Result {
        let open = |site: &Site<S>| open(&site.options, &RunContext::with_timeout(*site.timeout)?);
        match self {
            Self::Check(job) => {
                let wanted = read(&job.document.file)?;
                objects::check(tool, &mut open(&job.site)?, &wanted, out)
            }
            Self::Plan(job) => {
                let wanted = read(&job.document.file)?;
                objects::plan(tool, &mut open(&job.site)?, &wanted, out)
            }
            Self::Apply { job, journal } => {
                let wanted = read(&job.document.file)?;
                objects::apply(tool, &mut open(&job.site)?, &wanted, journal, out)
            }
            Self::Undo { site, journal } => objects::undo(tool, &mut open(site)?, journal, out),
        }
    }
}
