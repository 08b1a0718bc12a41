//! The virtual CD drives of a system.

use cli::{Error, Result};
use serde_json::json;

use crate::refusal::{Outcome, Refusal};
use crate::resources::{Action, Drive, Link};
use crate::server::Server;

const BY_HAND: &str = "virtual media may need a licence; or attach the image by hand, and run host-install";

const BAD_REQUEST: u16 = 400;
const METHOD_NOT_ALLOWED: u16 = 405;
const UNSUPPORTED_MEDIA_TYPE: u16 = 415;

/// The drives as they were found, in the order in which they are tried.
pub(crate) struct Media {
    drives: Vec<Drive>,
}

fn target(action: Option<&Action>) -> Option<&str> {
    action?.target.as_deref()
}

fn optical_drives(server: &Server, collection: Option<&Link>) -> Result<Vec<Drive>> {
    let mut drives: Vec<Drive> = server.members(collection)?;
    drives.retain(Drive::is_optical);
    Ok(drives)
}

/// Returns the drives of all managers. One that fails counts only if no other has a drive.
fn drives_of_managers(server: &Server) -> Result<Vec<Drive>> {
    let mut drives = Vec::new();
    let mut failure = None;
    for manager in server.managers()? {
        match optical_drives(server, manager.virtual_media.as_ref()) {
            Ok(found) => drives.extend(found),
            Err(error) => failure = Some(error),
        }
    }

    match failure {
        Some(error) if drives.is_empty() => Err(error),
        _ => Ok(drives),
    }
}

pub(crate) fn eject(server: &Server, drive: &Drive) -> Result<()> {
    let outcome = match target(drive.actions.eject_media.as_ref()) {
        // An iLO needs an empty object, and others take no body.
        Some(target) => match server.post(target, Some(&json!({})))? {
            Err(refusal) if matches!(refusal.status, Some(BAD_REQUEST | UNSUPPORTED_MEDIA_TYPE)) => {
                server.post(target, None)?
            }
            outcome => outcome,
        },
        None => server.patch(&drive.path, &json!({"Image": null, "Inserted": false}))?,
    };

    let is_empty = || Ok(!server.get::<Drive>(&drive.path)?.is_inserted);
    // An ejection may fail, and yet be done.
    if let Err(refusal) = outcome
        && !is_empty()?
    {
        return Err(refusal.to_error(server.scope.name, "to eject"));
    }
    server.scope.wait_until("the image is still inserted", is_empty)
}

/// Some BMCs refuse any optional parameter, and others require one. So each is added only when an error names it.
fn request_insertion(server: &Server, drive: &Drive, image: &str) -> Result<Outcome> {
    let Some(target) = target(drive.actions.insert_media.as_ref()) else {
        return server.patch(&drive.path, &json!({"Image": image, "Inserted": true, "WriteProtected": true}));
    };

    let protocol = image.split(':').next().unwrap_or_default().to_uppercase();
    // A DGX requires a login, even for a server that has none.
    let login = json!({"UserName": "none", "Password": "none"});
    let mut optional = vec![
        ("TransferProtocolType", json!({"TransferProtocolType": protocol})),
        ("TransferMethod", json!({"TransferMethod": "Stream"})),
        ("Inserted", json!({"Inserted": true})),
        ("WriteProtected", json!({"WriteProtected": true})),
        ("UserName", login.clone()),
        ("Password", login.clone()),
        ("parameter missing", login),
    ];

    let mut body = json!({"Image": image});
    loop {
        let Err(refusal) = server.post(target, Some(&body))? else { return Ok(Ok(())) };
        let Some(index) = optional.iter().position(|(text, _)| refusal.mentions(text)) else {
            return Ok(Err(refusal));
        };

        let (_, parameters) = optional.remove(index);
        for (name, value) in parameters.as_object().into_iter().flatten() {
            body[name] = value.clone();
        }
    }
}

fn insert_into(server: &Server, drive: &Drive, image: &str) -> Result<Outcome> {
    let outcome = request_insertion(server, drive, image)?;

    let has_image = || Ok(server.get::<Drive>(&drive.path)?.holds(image));
    // The first of several attempts may have succeeded, despite its response.
    if outcome.is_err() && !has_image()? {
        return Ok(outcome);
    }
    server.scope.wait_until("the image is not inserted", has_image).map(Ok)
}

/// Gives a drive the image that it had when it was found, or none.
fn restore_drive(server: &Server, found: &Drive) -> Result<()> {
    let current: Drive = server.get(&found.path)?;
    if current.is_inserted && found.is_inserted && current.image == found.image {
        return Ok(());
    }

    if current.is_inserted {
        eject(server, &current)?;
    }
    if !found.is_inserted {
        return Ok(());
    }

    let Some(image) = found.image.as_ref().filter(|image| image.contains("://")) else {
        return Err(Error::invalid(server.scope.name, "its earlier image has no URL"));
    };
    let outcome = insert_into(server, found, image)?;
    outcome.map_err(|refusal| refusal.to_error(server.scope.name, "its earlier image"))
}

impl Media {
    pub(crate) fn find(server: &Server) -> Result<Self> {
        let mut drives = optical_drives(server, server.system().virtual_media.as_ref())?;
        if drives.is_empty() {
            drives = drives_of_managers(server)?;
        }
        if drives.is_empty() {
            return Err(Error::invalid(server.scope.name, "it has no virtual CD drive").hint(BY_HAND));
        }

        // Drives with an action to insert come first. Comparing the lengths first puts `CD2` before `CD10`.
        drives.sort_by_key(|drive| {
            (drive.actions.insert_media.is_none(), drive.path.len(), drive.path.clone())
        });
        Ok(Self { drives })
    }

    /// Returns the drives that had this image, or any, when they were found.
    pub(crate) fn inserted(&self, image: Option<&str>) -> impl Iterator<Item = &Drive> {
        self.drives.iter().filter(move |drive| image.map_or(drive.is_inserted, |url| drive.holds(url)))
    }

    /// Whether a drive has this image now.
    pub(crate) fn has_image(&self, server: &Server, image: &str) -> Result<bool> {
        for drive in &self.drives {
            if server.get::<Drive>(&drive.path)?.holds(image) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Tries each drive, since Cisco's blades and builds of `OpenBMC` list some that only their console can use.
    pub(crate) fn insert(&self, server: &Server, image: &str) -> Result<()> {
        // iDRAC 10 takes an image in any drive, but boots only from the first.
        let usable = if server.system().is_made_by("dell") { &self.drives[..1] } else { &self.drives };

        let mut refusals: Vec<Refusal> = Vec::new();
        for drive in usable {
            match insert_into(server, drive, image)? {
                Ok(()) => return Ok(()),
                Err(refusal) => refusals.push(refusal),
            }
        }

        // Prefer the refusal of a drive that takes images at all, since only that can concern this image.
        let telling = refusals.iter().rfind(|refusal| refusal.status != Some(METHOD_NOT_ALLOWED));
        let telling = telling.unwrap_or(&refusals[0]);
        let hint = format!("check that the BMC reaches the URL, and takes its protocol; {BY_HAND}");
        Err(telling.to_error(server.scope.name, "the image").hint(hint))
    }

    /// Restores all drives, even if one fails.
    pub(crate) fn restore(&self, server: &Server) -> Result<()> {
        let results: Vec<_> = self.drives.iter().map(|drive| restore_drive(server, drive)).collect();
        results.into_iter().collect()
    }
}
