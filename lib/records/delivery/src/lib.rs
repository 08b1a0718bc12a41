//! Delivery: from a commit to what runs.

mod app;
mod build;
mod chart;
mod chart_push;
mod gate;
mod hook;
mod lint;
mod rollout;
mod tag;
mod tests;

pub use app::{App, BadResource};
pub use build::{Build, BuildResult};
pub use chart::ChartValue;
pub use chart_push::ChartPush;
pub use gate::{GateCondition, QualityGate};
pub use hook::{HookEvent, HookState};
pub use lint::{LintCounts, LintFinding, LintLevel};
pub use rollout::{Rollout, RunningImage};
pub use tag::TagChoice;
pub use tests::{CounterMismatch, TestCounts, TestFailure, TestOutcome};
