//! The virtual CD drives of a system.

use cli::{Error, Result};
use serde_json::{Value, json};

use crate::server::{Server, is_success, items, path};

const BY_HAND: &str = "virtual media may need a licence; or attach the image by hand, and run host-install";

pub(crate) struct Media<'a> {
    server: &'a Server<'a>,
    /// In the order in which they are tried.
    slots: Vec<Value>,
}

fn action<'a>(slot: &'a Value, name: &str) -> Option<&'a str> {
    slot["Actions"][format!("#VirtualMedia.{name}")]["target"].as_str()
}

/// `Image` may stay set after ejecting, and some BMCs keep only the file's name.
fn holds(slot: &Value, image: Option<&str>) -> bool {
    let is_image = |url: &str| {
        ["Image", "ImageName"].iter().any(|key| {
            slot[key].as_str().is_some_and(|name| name == url || url.ends_with(&format!("/{name}")))
        })
    };
    slot["Inserted"] == true && image.is_none_or(is_image)
}

impl<'a> Media<'a> {
    pub(crate) fn find(server: &'a Server) -> Result<Self> {
        let mut slots = server.members(&server.system()["VirtualMedia"])?;
        if slots.is_empty() {
            for manager in server.managers()? {
                slots.extend(server.members(&manager["VirtualMedia"])?);
            }
        }
        slots.retain(|slot| items(&slot["MediaTypes"]).any(|kind| kind == "CD" || kind == "DVD"));
        // iDRAC 10 boots only from slot 1.
        slots.sort_by_key(|slot| {
            (action(slot, "InsertMedia").is_none(), path(slot).len(), path(slot).to_owned())
        });
        if slots.is_empty() {
            Err(Error::invalid(server.scope.name, "it has no virtual CD drive").hint(BY_HAND))
        } else {
            Ok(Self { server, slots })
        }
    }

    /// Returns the slots that had this image, or any, when they were found.
    pub(crate) fn inserted(&self, image: Option<&str>) -> impl Iterator<Item = &Value> {
        self.slots.iter().filter(move |slot| holds(slot, image))
    }

    pub(crate) fn eject(&self, slot: &Value) -> Result<()> {
        let reply = match action(slot, "EjectMedia") {
            Some(target) => self.server.post(target, &json!({}))?,
            None => self.server.patch(path(slot), &json!({"Image": null, "Inserted": false}))?,
        };
        self.server.check("to eject", &reply)?;
        self.server
            .scope
            .wait_until("the image is still inserted", || Ok(!holds(&self.server.get(slot)?, None)))
    }

    /// Some BMCs refuse any optional parameter, and others require one. So each is added only when an error names it.
    fn request_insertion(&self, slot: &Value, image: &str) -> Result<redfish::Reply> {
        let Some(target) = action(slot, "InsertMedia") else {
            return self.server.patch(path(slot), &json!({"Image": image, "Inserted": true}));
        };
        let protocol = image.split(':').next().unwrap_or_default().to_uppercase();
        let optional = [
            ("TransferProtocolType", json!(protocol)),
            ("TransferMethod", json!("Stream")),
            ("Inserted", json!(true)),
            ("WriteProtected", json!(true)),
        ];
        let mut body = json!({"Image": image});
        loop {
            let reply = self.server.post(target, &body)?;
            match optional
                .iter()
                .find(|(name, _)| reply.status == 400 && body[name].is_null() && reply.body.contains(name))
            {
                Some((name, value)) => body[name] = value.clone(),
                None => return Ok(reply),
            }
        }
    }

    pub(crate) fn insert(&self, image: &str) -> Result<()> {
        for (index, slot) in self.slots.iter().enumerate() {
            let reply = self.request_insertion(slot, image)?;
            // Builds of OpenBMC list slots that only their web page can use.
            if is_success(&reply) || reply.status != 405 || index + 1 == self.slots.len() {
                let hint = format!("check that the BMC reaches the URL, and takes its protocol; {BY_HAND}");
                self.server.check("the image", &reply).map_err(|error| error.hint(hint))?;
                return self.server.scope.wait_until("the image is not inserted", || {
                    Ok(holds(&self.server.get(slot)?, Some(image)))
                });
            }
        }
        Ok(())
    }
}
