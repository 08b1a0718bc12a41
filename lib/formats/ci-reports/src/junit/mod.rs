//! Reads and writes `JUnit` XML, the test report format of Jenkins and GitLab.
//!
//! [`parse`] accepts the variants of many test runners and returns a [`Report`] of [`TestCase`]s, each with
//! an [`Outcome`]. [`write()`] produces well-formed XML for any text and gives each test a unique name.
//!
//! ```
//! use ci_reports::junit::{TestCase, Cause, Outcome};
//! let cause = Cause::new("high", "1 < 2 & more", "");
//! let text = ci_reports::junit::write("scan-gate", &[TestCase::new("scan-gate", "CVE-1", Outcome::Failed(cause))]);
//! assert!(text.contains(r#"<failure message="1 &lt; 2 &amp; more" type="high">"#));
//! ```

mod case;
mod counters;
mod outcome;
mod read;
mod write;

pub use case::{Cause, Outcome, TestCase};
pub use counters::CounterMismatch;
pub use read::{Error, Report, parse};
pub use write::{write, write_suites};
