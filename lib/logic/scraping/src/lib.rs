//! Scrapes many hosts or BMCs at once; the failure of one does not affect the others.
//!
//! A [`Round`] gives each [`ScrapeTarget`] to the function that speaks the protocol, and turns the [`Reading`] that it
//! returns into a `scrape` record. [`logins`] has the settings of single targets.

pub mod logins;
mod reading;
mod round;
mod target;

pub use reading::{Reading, login_failure};
pub use round::{Round, ScrapeResult};
pub use target::ScrapeTarget;
