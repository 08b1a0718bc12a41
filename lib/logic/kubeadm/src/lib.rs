//! kubeadm's documents, tokens and signatures.
//!
//! [`init`] and [`join`] turn the platform document into what `kubeadm init`
//! and `kubeadm join` read (kubeadm-config v1beta4, or v1beta3). [`Token`] and
//! [`CertificateKey`] are its two secrets, [`Credentials`] all that a joining
//! node needs, as kept in a private file. [`cluster_info`] judges what a
//! cluster says of itself to those who do not trust it yet. [`Site`] tells how far
//! kubeadm has come on a machine, [`Judge`] what speaks against going on, and
//! [`Call`] runs it. On a node that has joined, [`Judge::compare`] finds the settings that
//! differ from the [`Desired`] ones.

mod call;
pub mod cluster_info;
mod credentials;
mod document;
mod drift;
mod error;
mod extra;
mod init;
mod inspect;
mod join;
mod judge;
mod secret;
mod site;
mod written;

pub use call::{Call, Failure};
pub use credentials::{Credentials, ca_pin, judge_pin, parse_join_command};
pub use document::{Api, change, hours};
pub use drift::{Access, Desired, environment_flags};
pub use error::{Error, Result};
pub use extra::Extra;
pub use init::{Etcd, Init, endpoint, init};
pub use inspect::Installed;
pub use join::{Join, join};
pub use judge::{Judge, connects};
pub use secret::{CertificateKey, Token, token_secret};
pub use site::{Site, Stage, Verb};

// The tests in `tests/` use the crate by its name.
#[cfg(test)]
extern crate self as kubeadm;
#[cfg(test)]
#[path = "../tests/mod.rs"]
mod integration;
