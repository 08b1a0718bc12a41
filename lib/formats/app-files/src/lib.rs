//! The files of an application's repository: its [`dockerfile`], the settings of a [`java`] application, the
//! [`shell_script`]s of its CI jobs, and the [`release_log`] beside its Helm values.

pub mod dockerfile;
pub mod java;
pub mod release_log;
pub mod shell_script;
