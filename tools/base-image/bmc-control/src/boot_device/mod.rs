//! Chooses the virtual CD for a system's next boot, and takes that choice back.

mod dell;
mod standard;

use cli::Result;

use crate::refusal::Outcome;
use crate::server::Server;

/// The way in which a BMC takes the boot device, with the setting that it had.
#[expect(clippy::large_enum_variant, reason = "there is only one")]
pub(crate) enum BootDevice {
    Override(standard::Override),
    DellAttributes(dell::Attributes),
    DellImport(dell::Import),
}

impl BootDevice {
    /// Fails if the BMC has no way. It changes nothing.
    pub(crate) fn find(server: &Server) -> Result<Self> {
        if server.system().is_made_by("dell")
            && let Some(device) = dell::find(server)?
        {
            return Ok(device);
        }
        standard::Override::read(server).map(Self::Override)
    }

    /// Chooses the virtual CD for one boot, and reads that back.
    pub(crate) fn choose_cd(&self, server: &Server) -> Result<Outcome> {
        match self {
            Self::Override(_) => standard::choose_cd(server),
            Self::DellAttributes(attributes) => attributes.choose_cd(server),
            Self::DellImport(import) => import.choose_cd(server),
        }
    }

    /// Whether the choice has been used up or lost since. That cannot be read after an import.
    pub(crate) fn has_lost_cd(&self, server: &Server) -> Result<bool> {
        match self {
            Self::Override(_) => Ok(!standard::has_cd(server)?),
            Self::DellAttributes(attributes) => Ok(!attributes.has_cd(server)?),
            Self::DellImport(_) => Ok(false),
        }
    }

    pub(crate) fn restore(&self, server: &Server) -> Result<()> {
        let outcome = match self {
            Self::Override(found) => found.restore(server)?,
            Self::DellAttributes(attributes) => attributes.restore(server)?,
            Self::DellImport(import) => import.restore(server)?,
        };
        outcome.map_err(|refusal| refusal.to_error(server.scope.name, "its earlier boot device"))
    }
}
