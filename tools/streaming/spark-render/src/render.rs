//! Renders the shell script that submits a job.

/// The deployment settings of a job, which come from the command line.
pub(crate) struct SubmitOptions<'a> {
    /// The Maven coordinates of the jars that Spark downloads.
    pub(crate) packages: &'a [String],
    /// The checkpoint location, which all executors must be able to write to.
    pub(crate) checkpoint: &'a str,
    /// The container image of the driver and the executors.
    pub(crate) image: &'a str,
    /// The number of executor pods that the driver starts on Kubernetes.
    pub(crate) executors: u32,
    /// Whether the job exits at the end of its input topics.
    pub(crate) should_run_once: bool,
}

impl SubmitOptions<'_> {
    pub(crate) fn package_args(&self) -> Vec<String> {
        if self.packages.is_empty() {
            Vec::new()
        } else {
            vec!["--packages".to_owned(), self.packages.join(",")]
        }
    }
}

/// Renders the shell script that submits the job, and passes its own arguments on to it.
pub(crate) fn submit_script(name: &str, options: &SubmitOptions, workload: &pipeline::Workload) -> String {
    let sizes = match workload.executors {
        Some(count) => [
            Some(format!("spark.executor.instances={count}")),
            workload.memory.map(|size| format!("spark.executor.memory={}m", size.bytes >> 20)),
        ],
        None => [workload.driver_heap_mib().map(|mib| format!("spark.driver.memory={mib}m")), None],
    };
    let sizes =
        sizes.into_iter().flatten().map(|setting| [" --conf ", &setting].concat()).collect::<String>();

    let packages: String =
        options.package_args().iter().map(|arg| format!(" {}", values::quoting::shell_word(arg))).collect();
    let checkpoint = values::quoting::shell_word(options.checkpoint);
    let once_flag = if options.should_run_once { " --once" } else { "" };

    format!(
        "#!/bin/sh\n# Starts {name}; rendered by spark-render. Arguments go to the job; SPARK_SUBMIT is spark-submit.\n\
         exec \"${{SPARK_SUBMIT:-spark-submit}}\" --name {name}{packages} \\\n  \
         --conf spark.sql.session.timeZone=UTC{sizes} \\\n  \
         \"$(dirname \"$0\")/{name}.py\" --checkpoint {checkpoint}{once_flag} \"$@\"\n"
    )
}
