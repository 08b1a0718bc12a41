//! The reports that a CI job leaves: [`junit`] for test results, and [`lint`] for the findings of linters.

pub mod junit;
pub mod lint;
