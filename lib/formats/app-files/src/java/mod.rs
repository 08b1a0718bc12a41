//! Reads what decides whether a Java application starts, without running it.
//!
//! An [`Archive`] is a jar or a war with its manifest. A [`Class`] has the version of Java that it needs, and the
//! classes that it refers to. [`Settings`] are the configuration files of Spring Boot, Quarkus and Micronaut.
//!
//! Damaged input is an [`Error`], and no entry is unpacked beyond a fixed size.

mod archive;
mod class;
mod settings;

pub use archive::Archive;
pub use class::Class;
pub use settings::{Settings, Variables};

/// The reason why an archive or a class cannot be read.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct Error(String);

impl fault::Fault for Error {
    fn kind(&self) -> fault::FaultKind {
        fault::FaultKind::Invalid
    }
}
