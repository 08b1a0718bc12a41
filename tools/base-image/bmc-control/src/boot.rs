//! Boots a system once from an image. The power is cut last, and a failure restores what was found.

use std::time::Duration;

use cli::Result;
use process::ShutdownInhibitor;

use crate::boot_device::BootDevice;
use crate::media::{self, Media};
use crate::power::{self, Switch};
use crate::resources::PowerState;
use crate::server::Server;

/// The time limit for restoring the boot device, the drives or the power after a failure. Each gets its own.
const RESTORE_TIMEOUT: Duration = Duration::from_mins(1);

/// How far a boot has come. It changes the parts of the system in this order, so all up to this one may have changed.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Stage {
    Media,
    BootDevice,
    Power,
}

pub(crate) struct Boot<'a> {
    media: &'a Media,
    image: &'a str,
    device: BootDevice,
    switch_on: Switch,
    switch_off: Switch,
    found_power: PowerState,
}

impl<'a> Boot<'a> {
    /// Reads all that the boot needs, and changes nothing.
    pub(crate) fn prepare(server: &Server, media: &'a Media, image: &'a str) -> Result<Self> {
        Ok(Self {
            media,
            image,
            device: BootDevice::find(server)?,
            switch_on: Switch::find(server, true)?,
            switch_off: Switch::find(server, false)?,
            found_power: power::state(server)?,
        })
    }

    pub(crate) fn run(&self, server: &Server) -> Result<()> {
        let _inhibitor = ShutdownInhibitor::acquire();
        let mut stage = Stage::Media;
        self.advance(server, &mut stage).inspect_err(|_| self.restore(server, stage))
    }

    fn advance(&self, server: &Server, stage: &mut Stage) -> Result<()> {
        for drive in self.media.inserted(None) {
            media::eject(server, drive)?;
        }

        self.media.insert(server, self.image)?;

        *stage = Stage::BootDevice;
        let is_chosen = self.choose_cd(server)?;

        *stage = Stage::Power;
        if power::state(server)? != PowerState::Off {
            self.switch_off.apply(server)?;
        }

        // A server that was starting may have used up the choice, and a BMC may drop the image with the power.
        if !self.media.has_image(server, self.image)? {
            self.media.insert(server, self.image)?;
        }
        if !is_chosen || self.device.has_lost_cd(server)? {
            server.scope.wait_until("it still refuses the boot device", || self.choose_cd(server))?;
        }
        self.switch_on.apply(server)
    }

    /// Makes the virtual CD the boot device. Returns false if the server's state forbids that, as during its self-test.
    /// Waiting would not help, because a server without a system never leaves the self-test: it must be switched off.
    fn choose_cd(&self, server: &Server) -> Result<bool> {
        match self.device.choose_cd(server)? {
            Ok(()) => Ok(true),
            Err(refusal) if refusal.is_state_conflict() => Ok(false),
            Err(refusal) => Err(refusal.to_error(server.scope.name, "the boot device")),
        }
    }

    /// Puts back what may have changed up to `stage`. A server that was on is switched on last, so that it boots its
    /// own disk.
    fn restore(&self, server: &Server, stage: Stage) {
        let was_off = matches!(self.found_power, PowerState::Off | PowerState::PoweringOff);
        if stage == Stage::Power && was_off {
            restore_part(server, "power", |server| self.restore_power_off(server));
        }
        if stage >= Stage::BootDevice {
            restore_part(server, "boot device", |server| self.device.restore(server));
        }

        restore_part(server, "virtual CD", |server| self.media.restore(server));
        if stage == Stage::Power && !was_off {
            restore_part(server, "power", |server| self.restore_power_on(server));
        }
    }

    fn restore_power_off(&self, server: &Server) -> Result<()> {
        if power::state(server)? == PowerState::Off {
            return Ok(());
        }
        self.switch_off.apply(server)
    }

    fn restore_power_on(&self, server: &Server) -> Result<()> {
        server.scope.wait_until("it is still switching off", || {
            Ok(power::state(server)? != PowerState::PoweringOff)
        })?;
        if power::state(server)? != PowerState::Off {
            return Ok(());
        }

        self.switch_on.apply(server)?;
        cli::warn(format!("{}: its power was cut, and it is on again", server.scope.name));
        Ok(())
    }
}

fn restore_part(server: &Server, part: &str, restore: impl FnOnce(&Server) -> Result<()>) {
    if let Err(error) = server.with_extra_time(RESTORE_TIMEOUT, restore) {
        cli::warn(format!("the {part} may not be as it was found: {error}"));
    }
}
