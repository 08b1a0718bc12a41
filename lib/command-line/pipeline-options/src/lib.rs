//! Reads the pipeline document that a command line names.

use std::path::Path;

use cli::Input;
use fault::SecretFiles;
use pipeline::Pipeline;

/// Reads a pipeline document and prints its warnings. Its secrets and certificates are found by [`Input::locate`].
///
/// # Errors
/// Fails with all problems of the document, each with its line number.
pub fn read(file: &Input) -> cli::Result<Pipeline> {
    let mut pipeline = file.parse_document(pipeline::parse)?;
    file.locate_secrets(&mut pipeline);
    Ok(pipeline)
}

/// Warns of the relative paths in a part of the document that are copied into `rendered`. What is rendered runs
/// elsewhere, without the document, and must not depend on where it was rendered.
pub fn warn_of_relative_paths(file: &Input, mut part: impl SecretFiles, rendered: &str) {
    part.map_paths(&|path| {
        if Path::new(path).is_relative() && rendered.contains(path) {
            cli::warn_once(
                format!("{file}: {path} will be looked for in the working directory of the job"),
                "write its absolute path on the machine that runs the job",
            );
        }
        path.to_owned()
    });
}

/// Returns the hash of a query's definition, which its checkpoint carries.
pub fn query_fingerprint(document: &pipeline::Pipeline, query: &pipeline::Query) -> String {
    let settings: Vec<_> =
        document.query_definition(query).iter().map(|(key, value)| format!("{key}={value}")).collect();
    files::sha256_hex(settings.join("\n").as_bytes())[..16].to_owned()
}
