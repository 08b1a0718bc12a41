//! Renders the Python file of a job, and the shell script that submits it.

use crate::step::Step;

/// The Python code of the job, which follows the rendered `STEP` variable.
const JOB_TEMPLATE: &str = include_str!("../templates/job.py");

/// The deployment settings of a job, which come from the command line.
pub(crate) struct SubmitOptions<'a> {
    /// The Spark version, which selects the matching Kafka connector package.
    pub(crate) spark_version: &'a str,
    /// The checkpoint location, which all executors must be able to write to.
    pub(crate) checkpoint: &'a str,
    /// The container image of the driver and the executors.
    pub(crate) image: &'a str,
    /// The number of executor pods that the driver starts on Kubernetes.
    pub(crate) executors: u32,
    /// Whether the job exits at the end of its input topics.
    pub(crate) should_run_once: bool,
}

/// Renders the Python file of the job.
pub(crate) fn job(step: &Step) -> String {
    let name = &step.name;
    let config_literal = quoting::python_literal(&step.config, 0);
    format!(
        "#!/usr/bin/env python3\n\"\"\"Windows of event time: {name}, as stream-agg(1) computes them.\n\n\
         Rendered by spark-render: change the document, not this file. What the document says stands in\n\
         STEP alone; below it all jobs are the same.\n\"\"\"\n\n\
         STEP = {config_literal}\n\n{JOB_TEMPLATE}"
    )
}

pub(crate) fn packages(options: &SubmitOptions) -> String {
    format!("org.apache.spark:spark-sql-kafka-0-10_2.13:{}", options.spark_version)
}

/// Renders the shell script that submits the job, and passes its own arguments on to it.
pub(crate) fn submit_script(step: &Step, options: &SubmitOptions) -> String {
    let name = &step.name;
    let (packages, checkpoint) =
        (quoting::shell_word(&packages(options)), quoting::shell_word(options.checkpoint));
    let once_flag = if options.should_run_once { " --once" } else { "" };
    format!(
        "#!/bin/sh\n# Starts {name}; rendered by spark-render. Arguments go to the job; SPARK_SUBMIT is spark-submit.\n\
         exec \"${{SPARK_SUBMIT:-spark-submit}}\" --name {name} --packages {packages} \\\n  \
         --conf spark.sql.session.timeZone=UTC \\\n  \
         \"$(dirname \"$0\")/{name}.py\" --checkpoint {checkpoint}{once_flag} \"$@\"\n"
    )
}
