//! Gives dbt the login to the warehouse.

use std::path::Path;
use std::process::Command;

use cli::{Context, Error};
use copies::Login;
use database::{Server, TlsMode, Url};
use serde_json::json;

const NAME: &str = "bareplane";
const CONTEXT: &str = "writing the profile of dbt";
const THREADS: u32 = 4;

/// Writes a profile to `directory`, and has the command use it. Its values are in variables, where dbt does not take them
/// for templates, and keeps the password out of its logs.
pub(super) fn add_to(
    command: &mut Command,
    directory: &Path,
    login: &Login,
    schema: &str,
) -> cli::Result<()> {
    let Url::Postgres(server) = &login.url else {
        return Err(Error::invalid(CONTEXT, "the warehouse is not PostgreSQL"));
    };
    let first_host = &server.hosts[0];
    if server.hosts.iter().any(|host| host.port != first_host.port) {
        return Err(Error::invalid(CONTEXT, "dbt needs the same port on all hosts of the warehouse"));
    }

    let hosts: Vec<_> = server.hosts.iter().map(|host| host.name.as_str()).collect();
    let password = login.password.as_ref().or(server.password.as_ref()).or(first_host.password.as_ref());
    let settings = [
        ("host", "BAREPLANE_DBT_HOST", hosts.join(",")),
        ("user", "BAREPLANE_DBT_USER", server.user.clone()),
        ("password", "DBT_ENV_SECRET_BAREPLANE", password.cloned().unwrap_or_default()),
        ("dbname", "BAREPLANE_DBT_DATABASE", server.database.clone()),
        ("schema", "BAREPLANE_DBT_SCHEMA", schema.to_owned()),
    ];

    let mut output = json!({"type": "postgres", "port": first_host.port, "threads": THREADS});
    for (key, variable, value) in settings {
        output[key] = format!("{{{{ env_var('{variable}') }}}}").into();
        command.env(variable, value);
    }

    add_libpq_settings(command, server);

    let profiles = json!({NAME: {"target": NAME, "outputs": {NAME: output}}});
    std::fs::write(directory.join("profiles.yml"), profiles.to_string()).context(CONTEXT)?;
    command.args(["--profile", NAME, "--target", NAME, "--profiles-dir"]).arg(directory);
    Ok(())
}

fn add_libpq_settings(command: &mut Command, server: &Server) {
    let mode = match server.tls.mode {
        TlsMode::Disable => "disable",
        TlsMode::Allow => "allow",
        TlsMode::Prefer => "prefer",
        TlsMode::Require => "require",
        TlsMode::VerifyCa => "verify-ca",
        TlsMode::VerifyFull => "verify-full",
    };

    command.env("PGSSLMODE", mode).env("PGTARGETSESSIONATTRS", "read-write");

    let files = &server.tls.files;
    if let Some(ca_file) = &files.ca_file {
        command.env("PGSSLROOTCERT", ca_file);
    } else if server.tls.mode == TlsMode::VerifyFull {
        command.env("PGSSLROOTCERT", "system");
    }
    if let Some((certificate, key)) = &files.identity {
        command.env("PGSSLCERT", certificate).env("PGSSLKEY", key);
    }
}
