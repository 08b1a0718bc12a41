//! Record types of the delivery and image commands, which take a commit to a running deployment.
//!
//! The main types, in pipeline order, are [`HookEvent`], [`Build`], [`LintCounts`], [`TestCounts`],
//! [`QualityGate`], [`TagChoice`], [`ChartPush`], [`App`] and [`Rollout`]. Their serialized form is a public
//! format, and their doc comments are the descriptions in the JSON Schemas.

mod app;
mod build;
mod chart;
mod chart_push;
mod gate;
mod hook;
mod images;
mod lint;
mod rollout;
mod tag;
mod tests;

pub use self::images::*;
pub use app::{App, BadResource};
pub use build::{Build, BuildResult};
pub use chart::{ChartImage, ChartRelease, ChartValue};
pub use chart_push::ChartPush;
pub use gate::{GateCondition, QualityGate};
pub use hook::{HookEvent, HookState};
pub use lint::{LintCounts, LintFinding, LintLevel};
pub use rollout::{Rollout, RunningImage};
pub use tag::TagChoice;
pub use tests::{CounterMismatch, TestCounts, TestFailure, TestOutcome};
