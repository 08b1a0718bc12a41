//! Commits the newest allowed tag of each watched image to the repository of charts.
//!
//! It does the job of Argo CD Image Updater. cluster-up(1) runs it in the cluster, for the section `image_updates` of the
//! platform document. It also runs from cron or a CI job.
//!
//! To preview the updates, and to commit them:
//!
//! ```sh
//! $ image-update plan platform.yaml
//! $ image-update platform.yaml
//! ```
//!
//! The repository has all state. tag-watch(1) selects the new tag, helm-bump(1) checks, writes and records it, and
//! chart-push(1) pushes one commit for all images. It prints the records of chart-push. An image that fails does not hold
//! up the others.
//!
//! Each release is committed with its digest. It must be signed by a key of `public_key`, or else of `trusted-keys.pem`
//! in the repository of charts, unless a line `unsigned:` of that file names it. With a `public_key`, a rebuild under the
//! running tag is deployed too.
//!
//! # Withdrawn releases
//! A release that a person has taken out, by `helm-bump rollback`, `git revert` or an edit, never comes back: not as a
//! rebuild, and not under another tag. Each run names the releases that it holds back, and `helm-bump allow` lifts a
//! withdrawal. The updater's own commits withdraw nothing. A revert that the release log lacks gets a commit that
//! records it.
//!
//! # Protected branches
//! If the server refuses the push and `logins.charts` has a token, the commit goes into a merge request of GitLab or
//! Gitea. The token then needs access to the API. Later updates are added while the request is open.
//!
//! # Logins
//! `logins.registry` goes to one registry only. If the images are in several, it is that of `image_updates.image`; the
//! others get Docker's logins, or none. With a login that may push, each released digest gets a tag of its own.
//!
//! # Exit status
//! 0 pushed, proposed in a merge request, or nothing to change; 1 changes are pending, the push was refused, no tag fits,
//! or the best one is not signed; 2 invalid settings, a refused edit, or access denied; 3 a server is unavailable.

// `push` runs chart-push, whose command is this program again, with `--edit`. That runs `edit` in the clone, and leaves
// an `EditReport`. `settings` turns the document into the options of the commands that `child` runs.
mod child;
mod edit;
mod push;
mod settings;

use std::path::PathBuf;
use std::process::ExitCode;

use clap::Parser;
use cli::{Error, Input, Out};

use crate::settings::Settings;

#[derive(Parser)]
struct Args {
    /// `plan` or `apply`, and the platform document [default: apply, and `BAREPLANE_PLATFORM` from the environment]
    #[arg(value_name = "plan|apply|PLATFORM")]
    operands: Vec<PathBuf>,
    /// Dry run: show the changes, push nothing
    #[arg(long, overrides_with = "plan")]
    plan: bool,
    /// The platform document
    #[arg(long, value_name = "FILE", overrides_with = "platform")]
    platform: Option<PathBuf>,
    /// Instead, a JSON file with the document's keys `endpoints`, `logins` and `image_updates`
    #[arg(long, value_name = "FILE", overrides_with = "settings")]
    settings: Option<Input>,
    /// Edit the clone in the current directory, as the job in this file says
    #[arg(long, value_name = "FILE", hide = true)]
    edit: Option<PathBuf>,
}

fn main() -> ExitCode {
    cli::main(&cli::tool!(), run)
}

fn run(args: &Args, out: &mut Out) -> cli::Result {
    if let Some(job) = &args.edit {
        return edit::run(job, out);
    }

    let is_plan = args.plan || args.operands.iter().any(|operand| operand.as_os_str() == "plan");
    let operand =
        args.operands.iter().rfind(|operand| operand.as_os_str() != "plan" && operand.as_os_str() != "apply");
    let document =
        operand.or(args.platform.as_ref()).cloned().or_else(platform_options::path_from_environment);
    let settings = match (&args.settings, document) {
        (Some(input), _) => Settings::from_json(input)?,
        (None, Some(path)) => Settings::from_platform(&Input::File(path))?,
        (None, None) => return Err(Error::invalid("reading arguments", "--platform is missing")),
    };
    push::run(&settings, is_plan, out)
}
