//! The Kubernetes side of the backups of volumes: who mounts a claim, and who must not.
//!
//! A restore takes the steps of `backup-store claims` in this order: `hold` stops the claim's pods, and `mount` starts
//! a pod with the volume to fill. `backup-store restore-volume` then fills it on that pod's node. `commit` notes that
//! the data is complete, `bind` gives the claim the volume, and `release` lets its pods start again. The steps share
//! their state through the journal [`Hold`].

pub(crate) mod api;
pub(crate) mod assign;
pub(crate) mod helper_pod;
mod hold;
pub(crate) mod mount;
pub(crate) mod objects;
mod rebind;
mod survey;

use std::sync::Arc;

use cli::{Answer, Context, Error, Input, Out, Result};
use cluster_records::volumes::{HoldPhase, VolumeRestore};
use process::StopSignal;
use records::{NextStep, Rule, Severity, Status};

use self::api::{ADMIN_CONF, Api};
use self::hold::Hold;
use self::mount::Restore;
use self::objects::ClaimName;
use self::survey::Survey;

const READY_RULE: Rule = Rule::new(
    crate::TOOL,
    "restored-pod-ready",
    Severity::High,
    "the data is restored, but no pod is ready with it",
)
.fix("see the pod's log; to try another backup, choose it with --at");

#[derive(clap::Args)]
pub(crate) struct Args {
    /// The step
    step: Step,
    /// The claims of hold, hold-lost, bind, release and cancel
    #[arg(long = "claim", value_name = "NAMESPACE/NAME")]
    claims: Vec<ClaimName>,
    /// File with the volume-restore record of mount and commit
    #[arg(long, value_name = "FILE")]
    restore: Option<Input>,
    /// Let release end without waiting for the pods
    #[arg(long)]
    no_wait: bool,
    /// The platform document; standard input if `-`
    #[arg(default_value = "-")]
    file: Input,
}

#[derive(Clone, Copy, clap::ValueEnum)]
enum Step {
    /// Print the state of each claim
    Survey,
    /// Refuse the claims' new pods, and stop those that run
    Hold,
    /// The same for claims whose machine is gone
    HoldLost,
    /// Start the pod that mounts the volume to fill
    Mount,
    /// Note that the volume is filled
    Commit,
    /// Unmount it, and bind the claim to it
    Bind,
    /// Start the claims' pods, and wait until they are ready
    Release,
    /// Give up a restore that has changed no data, and start the pods
    Cancel,
}

impl Args {
    fn read_restore(&self) -> Result<Restore> {
        let missing = || Error::invalid("reading arguments", "this step needs --restore");
        read_restore(self.restore.as_ref().ok_or_else(missing)?)
    }
}

pub(crate) fn read_restore(input: &Input) -> Result<Restore> {
    Restore::new(input.parse_json(1 << 20, |text| serde_json::from_slice::<VolumeRestore>(text))?)
}

pub(crate) fn run(args: &Args, out: &mut Out) -> cli::Result {
    let image = args.file.parse_document(platform::parse)?.busybox_image();
    let stop = Arc::new(StopSignal::on_signals().context("catching signals")?);
    let api = Api::connect(ADMIN_CONF, &stop)?;

    match args.step {
        Step::Survey => Survey::read(&api)?.states().try_for_each(|state| out.emit(&state))?,
        Step::Hold => hold::hold(&api, &args.claims, HoldPhase::Stopped, &image)?,
        Step::HoldLost => hold::hold(&api, &args.claims, HoldPhase::Lost, &image)?,
        Step::Mount => {
            let restore = args.read_restore()?;
            let node = restore.mount(&api, &image)?;
            out.emit(&VolumeRestore { node: Some(node), ..restore.record })?;
        }
        Step::Commit => args.read_restore()?.commit(&api)?,
        Step::Bind => args.claims.iter().try_for_each(|claim| bind(&api, claim, out))?,
        Step::Release if args.no_wait => drop(hold::release(&api, &args.claims, &image)?),
        Step::Release => return release(&api, &args.claims, &image, out),
        Step::Cancel => cancel(&api, &args.claims, &image)?,
    }

    Ok(Answer::Yes)
}

fn bind(api: &Api, claim: &ClaimName, out: &mut Out) -> Result<()> {
    let mut hold = Hold::get(api, claim)?;
    let Some(rebind) = hold.rebind.take() else { return mount::unmount(api, claim) };

    rebind.protect(api)?;
    mount::unmount(api, claim)?;
    rebind.bind(api, claim)?;

    if let Some(former) = &rebind.former_volume {
        out.emit(&NextStep {
            on: "a control plane".to_owned(),
            command: format!("kubectl delete persistentvolume {former}"),
            why: format!("the former volume of {claim} is kept; its files stay until you delete them too"),
        })?;
    }
    hold.save(api, claim)
}

fn release(api: &Api, claims: &[ClaimName], image: &str, out: &mut Out) -> cli::Result {
    let mut findings = Vec::new();
    for claim in hold::release(api, claims, image)? {
        if let Err(error) = hold::wait_for_ready_pod(api, &claim) {
            findings
                .push(READY_RULE.finding(&claim.to_string(), Status::Fail).with_current(error.to_string()));
        }
    }
    out.emit_findings(findings)
}

/// Gives up the restores, and releases the claims whose data is unchanged. A claim whose data is lost, or restored
/// already, stays held.
fn cancel(api: &Api, claims: &[ClaimName], image: &str) -> Result<()> {
    let mut intact = Vec::new();
    for claim in claims {
        let phase = Hold::find(api, claim)?.map(|hold| hold.phase);
        if phase != Some(HoldPhase::Restored) {
            mount::unmount(api, claim)?;
        }
        if phase == Some(HoldPhase::Stopped) {
            intact.push(claim.clone());
        }
    }

    hold::release(api, &intact, image).map(drop)
}
