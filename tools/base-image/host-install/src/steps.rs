//! Writes the disks, and boots from them. Each phase is recorded before anything depends on it.
//!
//! `write` records `Writing` with the IDs of the new partition tables, and then `Written` with the key of the new sshd.
//! `boot` trusts that key, and records `Done` after a login. The next run continues from the recorded phase.

use std::time::{Duration, Instant};

use cli::{Answer, Context, Error, Out, Result, StepReporter};
use cluster_records::HostImage;
use host_setup::{Installation, Login, Phase, Reply, Site};
use platform::Host;

use crate::survey::{self, Device, Survey};

const INSTALL: &str = include_str!("../templates/install.sh");
const BOOT_ID: &str = "cat /proc/sys/kernel/random/boot_id";
const POLL_INTERVAL: Duration = Duration::from_secs(10);

pub(crate) struct Installer<'a> {
    pub(crate) site: &'a Site,
    pub(crate) host: &'a Host,
    pub(crate) live: Login,
    pub(crate) installed: Login,
    pub(crate) timeout: Duration,
}

impl Installer<'_> {
    fn record(&self, installation: &Installation) -> Result<()> {
        self.site.save(self.host, "installation.json", &serde_json::json!(installation).to_string())
    }

    pub(crate) fn write(
        &self,
        survey: &Survey,
        disks: &[&Device],
        image: &HostImage,
        out: &mut Out,
    ) -> Result<Installation> {
        let mut steps = StepReporter::new(out);
        let earlier = self.site.installation(self.host)?;

        // A disk of an interrupted run keeps its ID, so that it stays ours if this one is interrupted too.
        let table_id = |disk: &&Device| {
            let own = disk.table_id.clone().filter(|id| {
                earlier
                    .as_ref()
                    .is_some_and(|earlier| earlier.phase == Phase::Writing && earlier.table_ids.contains(id))
            });
            own.unwrap_or_else(|| uuid::Uuid::new_v4().to_string())
        };

        let mut installation = Installation {
            version: 1,
            phase: Phase::Writing,
            table_ids: disks.iter().map(table_id).collect(),
            host_key: String::new(),
        };
        self.record(&installation)?;

        let mut arguments = vec![&*survey.boot_id, &image.system_sha256];
        for (disk, id) in disks.iter().zip(&installation.table_ids) {
            arguments.extend([
                disk.path.as_str(),
                survey.probes.get(&disk.path).map_or("", |probe| &probe.identity),
                id,
            ]);
        }

        cli::info(format!("{}: writing the system", self.host.name));
        match self.live.run(INSTALL, &arguments, self.timeout)? {
            Reply::Output(key) => key.trim().clone_into(&mut installation.host_key),
            Reply::Failed(reason) | Reply::Unreachable(reason) => {
                return Err(
                    Error::unavailable(format!("installing {}", self.host.name), reason).hint("run it again")
                );
            }
        }

        installation.phase = Phase::Written;
        self.record(&installation)?;
        steps.done(&format!("writing {}", self.host.name)).map(|()| installation)
    }

    /// Boots from the written disks, and waits for a login. `live` is the live system, if that is still running.
    pub(crate) fn boot(
        &self,
        mut installation: Installation,
        live: Option<&Survey>,
        out: &mut Out,
    ) -> Result {
        let mut steps = StepReporter::new(out);
        let name = &self.host.name;
        let deadline = Instant::now() + self.timeout;
        let context = format!("booting {name}");
        self.installed.trust(&installation.host_key)?;
        if live.is_some() {
            // The connection may end before the reply.
            self.live.run("systemctl reboot", &[], Duration::from_mins(1))?;
        }

        cli::info(format!("{name}: waiting for its installed system"));
        let system = loop {
            if let Some(system) = survey::installed_system(&self.installed)? {
                break system;
            }

            // The live system from before the reboot may still respond. Any other has come from the image again.
            let live_boot_id = self.live.ask(BOOT_ID)?;
            if live_boot_id.is_some_and(|id| live.is_none_or(|live| live.boot_id != id.trim())) {
                return Err(Error::unavailable(context, "it has booted the image again")
                    .hint("eject the image, and run this again"));
            }
            if Instant::now() > deadline {
                return Err(Error::unavailable(context, "its installed system does not accept the login")
                    .hint("look at its console, and run this again"));
            }
            std::thread::sleep(POLL_INTERVAL);
        };

        if !self.host.has_uuid(&system.uuid) || installation.table_ids.first() != Some(&system.table_id) {
            return Err(Error::unavailable(
                context,
                "another system has answered than the one that was written",
            ));
        }

        // Otherwise any reader of the image could pass for a live system later, and have its own host key trusted.
        files::remove(&self.site.path(self.host, "known_hosts")).context("removing the live system's key")?;
        installation.phase = Phase::Done;
        self.record(&installation)?;
        steps.done(&format!("booting {name}")).map(|()| Answer::Yes)
    }
}
