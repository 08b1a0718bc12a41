//! Fixes what os-audit found.
//!
//! It reads the output of os-audit(1), and fixes only these findings, on this machine or in a folder. Where
//! possible, it adds its own files instead of editing others.
//!
//! To fix one finding in a folder, check the result, and revert it:
//!
//! ```console
//! $ mkdir -p tree/etc && printf 'ENCRYPT_METHOD MD5\n' > tree/etc/login.defs
//! $ os-audit --root tree --only login-hash > found || echo "status $?"
//! status 1
//! $ os-harden apply --root tree < found
//! {"record":"change","target":"tree","path":"/etc/login.defs","action":"update",[..]
//! $ cat tree/etc/login.defs
//! ENCRYPT_METHOD YESCRYPT
//! $ os-audit --root tree --only login-hash | os-harden plan --root tree && echo nothing left to do
//! nothing left to do
//! $ os-harden undo --root tree
//! {"record":"change","target":"tree","path":"/etc/login.defs","action":"update",[..]
//! ```
//!
//! To harden this machine, or to create an Ansible playbook for others:
//!
//! ```sh
//! $ os-audit --profile kubernetes-node | os-harden apply
//! $ os-audit --profile kubernetes-node --skip sshd-passwords | os-harden plan --as ansible > harden.yaml
//! $ ansible-playbook -i nodes.ini harden.yaml
//! ```
//!
//! # Lockout protection
//!
//! os-harden does not lock you out. If the changes would leave no administrator who can log in (with a shell,
//! a key or password that SSH accepts, and root rights), it makes none of them. Add a key first, or skip the
//! rule with `os-audit --skip`. On a running machine, it tests the new SSH configuration before loading it;
//! if the test fails, it reverts everything.
//!
//! # Files
//!
//! `/etc/sysctl.d/99-zz-bareplane-hardening.conf`, `/etc/ssh/sshd_config.d/00-bareplane-hardening.conf`,
//! `/etc/modprobe.d/bareplane-hardening.conf`, `/etc/apt/apt.conf.d/99-zz-bareplane-hardening`, and
//! `99-zz-bareplane-hardening.conf` beside systemd's own files. Lines in other files that would override
//! these are commented out. The journals for `undo` are in `/var/lib/bareplane/undo/os-harden`; remove them
//! from an image before you publish it.
//!
//! # Ansible and shell
//!
//! `plan --as ansible` and `plan --as shell` print the changes for other machines with the same image. Edited
//! files are written as a whole.
//!
//! # Exit status
//!
//! 0 done, or nothing to change, or printed as tasks; 1 changes pending, refused because nobody could log in,
//! or `undo` refused because a file was changed since; 2 findings that are incomplete, invalid or of another
//! system; 3 another run is active, or a file could not be written: try again.

mod access;
mod edit;
mod findings;
mod guard;
mod render;
mod work;

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::process::ExitCode;
use std::rc::Rc;

use change::Tree;
use change_options::{Keep, Place, Undo};
use clap::{Parser, Subcommand, ValueEnum};
use cli::{Answer, Context, Input, Out, Steps};
use node::Machine;

use crate::access::Access;
use crate::findings::Findings;
use crate::work::Work;

const TOOL: &str = "os-harden";

#[derive(Parser)]
struct Args {
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Subcommand)]
enum Verb {
    /// Show what would change
    Plan {
        #[command(flatten)]
        job: Job,
        /// Print the changes as tasks for other machines
        #[arg(long = "as", value_enum, value_name = "FORM")]
        form: Option<Form>,
    },
    /// Apply the changes
    Apply {
        #[command(flatten)]
        job: Job,
        #[command(flatten)]
        keep: Keep,
    },
    /// Revert an apply
    Undo(Undo),
}

#[derive(clap::Args)]
struct Job {
    #[command(flatten)]
    place: Place,
    /// Output of os-audit; standard input if `-`
    #[arg(default_value = "-")]
    file: Input,
}

#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Form {
    /// An Ansible playbook.
    Ansible,
    /// A POSIX shell script.
    Shell,
}

fn main() -> ExitCode {
    cli::main(&cli::tool!(), run)
}

fn run(args: &Args, out: &mut Out) -> cli::Result {
    match &args.verb {
        Verb::Plan { job, form } => {
            let (tree, work) = job.look(None)?;
            if let Some(first) = work.locks_out() {
                return refuse(first, out);
            }
            let Some(form) = form else { return change_options::plan(&tree, &work.wanted(), out) };
            let plan = tree.plan(&work.wanted()).doing("comparing")?;
            let changed: BTreeSet<_> = plan.changes().filter_map(|change| change.path.clone()).collect();
            let text = match form {
                Form::Ansible => render::ansible(&work, &changed),
                Form::Shell => render::shell(&work, &changed),
            };
            out.write(text.as_bytes())?;
            Ok(Answer::Yes)
        }
        Verb::Apply { job, keep } => {
            let (tree, work) = job.look(Some(out))?;
            if let Some(first) = work.locks_out() {
                return refuse(first, out);
            }
            change_options::apply(&tree, &work.wanted(), keep.keep, out)
        }
        Verb::Undo(Undo { place, id }) => {
            let name = place.host().unwrap_or_else(|_| place.root.display().to_string());
            change_options::undo(&tree(place, &name)?, *id, out)
        }
    }
}

fn refuse(first: &str, out: &mut Out) -> cli::Result {
    cli::warn_hint(
        "checking who can still log in: nobody could, so nothing is changed",
        format!("{first}, or leave the rule out with os-audit --skip"),
    );
    Steps::new(out).failed("log-in", "guard")?;
    Ok(Answer::No)
}

impl Job {
    /// Looks at what has to change; who is about to change it clears up after a killed run first.
    fn look(&self, recover: Option<&mut Out>) -> cli::Result<(Tree, Work)> {
        let findings = Findings::read(&self.file)?;
        findings.are_of(&self.place)?;
        let tree = tree(&self.place, &findings.target)?;
        if let Some(out) = recover {
            change_options::recover(&tree, out)?;
        }
        let machine = if self.place.is_live() { Machine::running() } else { Machine::tree(&self.place.root) };
        let mut work = Work::new(machine);
        for remedy in &findings.remedies {
            work.take(remedy).doing("reading what os-audit found")?;
        }
        work.finish().doing("looking at the system")?;
        Ok((tree, work))
    }
}

fn tree(place: &Place, name: &str) -> cli::Result<Tree> {
    let root: PathBuf = place.root.canonicalize().doing(format!("opening {}", place.root.display()))?;
    Ok(place.tree(TOOL, name)?.running(Rc::new(Access::new(root, place.is_live()))))
}
