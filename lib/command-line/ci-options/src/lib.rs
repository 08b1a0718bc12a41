//! Options of the commands that run in a CI job: a [`gate`] reads reports, and others check or edit [`manifests`].

pub mod gate;
pub mod manifests;
