//! The tasks that bring rows into topics: captures, sources, and NiFi's flow.

use pipeline::{Capture, Source, Span};

use super::{Argv, Cadence, MINUTE, Planner, Step, argv, new_step};

const NIFI_APPLY_ID: &str = "apply.nifi";

impl Planner<'_> {
    pub(super) fn capture_step(&self, Capture { name, .. }: &Capture) -> Step {
        let mut command = self.step_command("db-capture run", name);
        command.extend(self.in_dag(argv("--until now", [])));
        new_step(name, name, command, self.writers(&[]))
    }

    /// Returns the task of a source. It gets a volume only to import an earlier state.
    pub(super) fn source_step(&self, Source { name, .. }: &Source) -> Step {
        let mut command = self.step_command("db-capture run", name);
        command.extend(argv("--state", [&self.state_file(name, "state")]));
        command.extend(self.in_dag(argv("--until now", [])));

        let workload = self.pipeline.workloads.get(name);
        let has_state = workload.is_some_and(|workload| workload.storage.is_some());
        let step = new_step(name, name, command, self.writers(&[]));
        Step { preparations: self.engine_check(name), has_state, ..step }
    }

    /// Returns the tasks that apply the flow and run each of its sources, or the service that starts and watches it.
    pub(super) fn nifi_steps(&self) -> Vec<Step> {
        let sources: Vec<_> = self.pipeline.nifi_sources().map(|source| source.name.as_str()).collect();
        if sources.is_empty() {
            return Vec::new();
        }
        if self.is_continuous {
            return vec![self.nifi_service(&sources)];
        }

        let apply = new_step(NIFI_APPLY_ID, "", self.nifi_apply_command(), self.writers(&[]));
        let mut steps = vec![Step { retries_any_failure: true, ..apply }];
        for source in sources {
            let mut command = self.nifi_command("run");
            command.extend(argv("--step", [source]));

            let run = new_step(source, source, command, vec![NIFI_APPLY_ID.to_owned()]);
            steps.push(Step { retries_any_failure: true, ..run });
        }

        steps
    }

    fn nifi_service(&self, sources: &[&str]) -> Step {
        let mut preparations: Vec<_> = sources.iter().flat_map(|source| self.engine_check(source)).collect();
        preparations.push(self.nifi_apply_command());
        preparations.push(self.nifi_command("start"));

        let step = new_step("check.nifi", "", self.nifi_command("status"), Vec::new());
        Step { preparations, cadence: Cadence::Every(MINUTE), ..step }
    }

    fn nifi_apply_command(&self) -> Argv {
        let mut command = self.command("nifi-flow apply");
        command.extend(argv("--keep", [self.paths.state_dir]));
        command.extend(self.nifi_options());
        command
    }

    /// Returns a subcommand of nifi-flow that names the flow, and needs no document.
    fn nifi_command(&self, subcommand: &str) -> Argv {
        let mut command = argv("nifi-flow", [subcommand, &self.pipeline.name]);
        command.extend(self.nifi_options());
        command
    }

    /// Returns the options for the server, and the time limit.
    fn nifi_options(&self) -> Argv {
        let nifi = &self.pipeline.nifi;
        let password = nifi.password.as_ref().map(ToString::to_string);
        let settings = [
            ("--url", &nifi.url),
            ("--token-file", &nifi.token_file),
            ("--user", &nifi.user),
            ("--password", &password),
            ("--cert-file", &nifi.cert_file),
            ("--ca-file", &nifi.ca_file),
        ];

        let mut options = Vec::new();
        for (option, value) in settings {
            if let Some(value) = value {
                options.extend(argv(option, [value]));
            }
        }

        // The command must have time to stop the flow before Airflow stops the task.
        let task_timeout = self.pipeline.schedule.clone().unwrap_or_default().timeout;
        let timeout = Span::from_millis(task_timeout.ms.div_ceil(10) * 9);
        options.extend(argv("--timeout", [&timeout.to_string()]));
        options
    }
}
