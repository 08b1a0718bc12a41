//! The trait through which resources are fetched from a BMC or from saved responses.

use std::fmt;

use serde_json::Value;

use crate::error::Result;

/// A provider of Redfish resources, addressed by path.
pub trait Source: Sync + fmt::Debug {
    /// Fetches the resource at a path, such as `/redfish/v1/Chassis?$expand=.`.
    ///
    /// # Errors
    /// The error tells whether the resource is absent, and whether further requests would fail too.
    fn get(&self, path: &str) -> Result<Value>;
}
