//! Checks that the account, the region and the existing resources belong to the document.

use aws::change::{Tags, foreign_owner, parse_tags};
use plan_apply::DesiredObject;

use super::Store;
use crate::kind::{HASH_TAG, parse_reference};
use crate::settings::dropped_tags;

impl Store {
    /// Fails if the credentials are for another account or region than the document.
    pub(crate) fn check_location(&self) -> cli::Result<()> {
        let Some(location) = &self.location else { return Ok(()) };
        let account = self.client.account_id().unwrap_or_else(|| location.account.clone());
        let region = &self.client.options().region;
        if account == location.account && *region == location.region {
            return Ok(());
        }
        Err(location.mismatch(&format!("{account} in {region}")))
    }

    /// Fails if an ARN is in another account or region than the document.
    pub(super) fn check_arn(&self, arn: &str) -> cli::Result<()> {
        match &self.location {
            Some(location) if !arn.contains(&format!(":{}:{}:", location.region, location.account)) => {
                Err(location.mismatch(arn))
            }
            _ => Ok(()),
        }
    }

    /// Looks for another owner of any name. The resources refer to each other, so one conflict blocks all.
    pub(crate) fn find_owner(&mut self, resources: &[DesiredObject]) -> cli::Result<()> {
        // The recipe is created before the pipeline and its configurations, and deleted after them.
        let mut has_recipe = false;
        for resource in resources {
            let Some((kind, name, hash)) = parse_reference(&resource.name) else { continue };
            let arn = match hash {
                Some(hash)
                    if kind.prefix == "component"
                        && self.find_version(kind, name, |own| own == hash)?.is_some() =>
                {
                    None
                }
                Some(_) => self.versions(kind, name)?.first().map(|newest| newest.arn.clone()),
                None => self.find_by_name(kind, name)?,
            };

            let Some(arn) = arn else { continue };
            has_recipe |=
                kind.prefix == "recipe" && self.find_version(kind, name, |hash| !hash.is_empty())?.is_some();

            let mut tags = self.get_resource(kind, &arn)?.and_then(|live| live.tags).unwrap_or_default();
            let has_hash_tag = tags.contains_key(HASH_TAG);

            // The tags of this and earlier documents may name any tool.
            let desired_tags =
                resource.object.as_ref().map_or_default(|desired| parse_tags(&desired["tags"]));
            let managed_tag_keys = dropped_tags(&tags, &Tags::new());
            tags.retain(|key, value| desired_tags.get(key) != Some(value) && !managed_tag_keys.contains(key));

            let unknown_owner =
                || if hash.is_none() && !has_recipe { Some("another creator".to_owned()) } else { None };
            if !has_hash_tag && let Some(owner) = foreign_owner(&tags).or_else(unknown_owner) {
                self.owner = Some(format!("{owner}, which has {}/{name}", kind.prefix));
                break;
            }
        }

        Ok(())
    }
}
