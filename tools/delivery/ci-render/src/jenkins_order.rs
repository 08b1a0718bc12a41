//! Keeps the deployments of Jenkins' builds apart and in order.
//!
//! In a multibranch project, each branch and tag is a job. `disableConcurrentBuilds` and `milestone` order the
//! builds of one job; only a `lock` spans jobs.

use std::collections::BTreeSet;

use crate::pipeline::{Pipeline, Stage};

/// The name of the multibranch project, as a Groovy expression.
const PROJECT: &str = "env.JOB_NAME.take(env.JOB_NAME.lastIndexOf('/'))";

pub(crate) struct Order<'a> {
    pipeline: &'a Pipeline,
    /// Whether several builds of one job may run at once.
    pub(crate) builds_overlap: bool,
}

impl<'a> Order<'a> {
    pub(crate) fn new(pipeline: &'a Pipeline) -> Self {
        // A build that waits for approval should not hold up later commits, but `parallel` allows no milestone.
        let mut parallel =
            pipeline.groups.iter().filter(|group| group.name.is_some()).flat_map(|group| &group.stages);
        let builds_overlap = pipeline.stages().any(|stage| stage.needs_approval)
            && parallel.all(|stage| stage.deployment.is_none());
        Self { pipeline, builds_overlap }
    }

    /// Returns the option that locks the stage's environment, if another build could deploy to it meanwhile.
    pub(crate) fn lock(&self, stage: &Stage) -> Option<String> {
        let name = stage.deployment.as_ref()?;
        let stages = || self.pipeline.stages().filter(|other| other.deployment == stage.deployment);
        let refs = stages().flat_map(|stage| [("branch", &stage.branches), ("tag", &stage.tags)]);
        let refs: BTreeSet<_> =
            refs.flat_map(|(kind, names)| names.iter().map(move |name| (kind, name))).collect();
        let is_one_job = refs.len() == 1
            && refs.iter().all(|(_, pattern)| !pattern.contains('*'))
            && !stages().any(Stage::is_unconditional);

        if self.builds_overlap || !is_one_job {
            Some(format!("lock(resource: \"${{{PROJECT}}}/{name}\")"))
        } else {
            None
        }
    }

    /// Returns the step that ends the older builds which have not yet deployed, if there can be any.
    pub(crate) fn milestone(&self, stage: &Stage) -> Option<String> {
        let mut deployments = self.pipeline.stages().filter(|stage| stage.deployment.is_some());
        if !self.builds_overlap {
            return None;
        }
        let index = deployments.position(|other| other.name == stage.name)?;
        Some(format!("milestone(ordinal: {})", index + 1))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn locks_only_what_several_builds_can_reach() {
        for (stage, has_lock, has_milestone) in [
            ("{name: a, run: x, deployment: live, branches: main}", false, false),
            ("{name: a, run: x, deployment: live, tags: v*}", true, false),
            ("{name: a, run: x, deployment: live, branches: '**'}", true, false),
            ("{name: a, run: x, deployment: live, branches: main, approval: true}", true, true),
            (
                "{name: a, parallel: [{name: b, run: x, deployment: live, branches: main, approval: true}]}",
                false,
                false,
            ),
        ] {
            let pipeline = crate::document::parse(&format!("stages: [{stage}]")).unwrap();
            let order = Order::new(&pipeline);
            let first = pipeline.stages().next().unwrap();
            let actual =
                (order.lock(first).is_some(), order.milestone(first).is_some(), order.builds_overlap);
            assert_eq!(actual, (has_lock, has_milestone, has_milestone), "{stage}");
        }
    }
}
