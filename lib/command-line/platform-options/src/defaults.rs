//! Makes the document's values the defaults of a command's options.

use std::ffi::OsString;
use std::path::PathBuf;

use clap::parser::ValueSource;
use clap::{Arg, ArgMatches, Command, value_parser};
use cli::{Error, Input, Result};
use platform::{Login, Platform};

use crate::{HELP, Service};

const LOGIN_OPTIONS: [&str; 6] = ["user", "password", "token", "token-file", "community", "logins"];
const TRUST_OPTIONS: [&str; 3] = ["ca-file", "fingerprint", "insecure"];
const ZABBIX_TLS_OPTIONS: [&str; 5] = ["tls", "psk", "psk-identity", "ca-file", "cert-file"];

/// The long name of an option, and its default values.
type Defaults = Vec<(&'static str, Vec<String>)>;

/// The subcommand that the command line names, and the options that it gives.
struct Invocation<'a> {
    command: &'a Command,
    matches: &'a ArgMatches,
}

impl<'a> Invocation<'a> {
    fn new(command: &'a Command, matches: &'a ArgMatches) -> Self {
        match matches.subcommand().and_then(|(name, matches)| Some((command.find_subcommand(name)?, matches)))
        {
            Some((command, matches)) => Self::new(command, matches),
            None => Self { command, matches },
        }
    }

    fn gives_any(&self, names: &[&str]) -> bool {
        let mut options = names.iter().filter_map(|name| find_option(self.command, name));
        options.any(|option| {
            self.matches.value_source(option.get_id().as_str()) == Some(ValueSource::CommandLine)
        })
    }
}

fn find_option<'a>(command: &'a Command, name: &str) -> Option<&'a Arg> {
    command.get_arguments().find(|arg| arg.get_long() == Some(name))
}

/// Adds `--platform`, and the document's values if the command line has no address of its own.
pub(crate) fn adapt(
    command: Command,
    argv: &[OsString],
    service: Service,
    environment_path: Option<PathBuf>,
) -> Result<Command> {
    let address_option = service.address_options()[0];
    let command = add_platform_option(command, address_option);
    let Ok(matches) = command.clone().ignore_errors(true).try_get_matches_from(argv) else {
        return Ok(command);
    };
    let invocation = Invocation::new(&command, &matches);
    let Some(address) = find_option(invocation.command, address_option) else { return Ok(command) };
    let is_standalone = |arg: &OsString| {
        ["--schema", "--generate"].iter().any(|name| arg.as_encoded_bytes().starts_with(name.as_bytes()))
    };
    if invocation.gives_any(service.address_options()) || argv.get(1).is_some_and(is_standalone) {
        return Ok(command);
    }

    let option_path = invocation.matches.try_get_one::<PathBuf>("platform").ok().flatten().cloned();
    let needs_address = address.is_required_set() || service == Service::Bmc;
    let Some(path) = option_path.or(environment_path.filter(|_| needs_address)) else { return Ok(command) };
    let input = Input::File(path);
    let defaults = document_defaults(&input.parse_with_secrets(platform::parse)?, service, &invocation)
        .map_err(|reason| Error::invalid(format!("reading {input}"), reason))?;
    Ok(set_defaults(command, &defaults))
}

fn add_platform_option(command: Command, address_option: &str) -> Command {
    let command = command.mut_subcommands(|subcommand| add_platform_option(subcommand, address_option));
    let address =
        find_option(&command, address_option).filter(|_| find_option(&command, "platform").is_none());
    let Some(address) = address else { return command };
    let option =
        Arg::new("platform").long("platform").value_name("FILE").value_parser(value_parser!(PathBuf));
    let heading = address.get_help_heading().map(|heading| &*heading.to_owned().leak());
    let option = option.help(HELP).help_heading(heading).display_order(address.get_display_order());
    command.arg(option)
}

fn document_defaults(
    platform: &Platform,
    service: Service,
    invocation: &Invocation,
) -> std::result::Result<Defaults, String> {
    let mut defaults = Defaults::new();
    if service != Service::Bmc {
        let option = service.address_options()[0];
        let addresses = service.addresses(platform);
        if addresses.is_empty() {
            return Err(format!("it has no endpoints.{}; add that, or use --{option}", service.key()));
        }
        defaults.push((option, addresses));
    }

    if service == Service::ZabbixServer {
        if let Some(monitoring) = &platform.monitoring
            && !invocation.gives_any(&ZABBIX_TLS_OPTIONS)
        {
            defaults.extend([
                ("psk", vec![monitoring.psk.clone()]),
                ("psk-identity", vec![platform.psk_identity()]),
            ]);
        }
        return Ok(defaults);
    }

    let name = service.key().split('.').next().unwrap_or_default();
    let Some(login) = platform.logins.get(name) else { return Ok(defaults) };
    if !invocation.gives_any(&TRUST_OPTIONS) {
        defaults.extend(login.ca_file.clone().map(|path| ("ca-file", vec![path])));
    }
    if !invocation.gives_any(&LOGIN_OPTIONS) {
        defaults.extend(
            login_defaults(login, invocation.command).map_err(|reason| format!("logins.{name}: {reason}"))?,
        );
    }

    Ok(defaults)
}

/// Maps a login to the options that the command has for one.
fn login_defaults(login: &Login, command: &Command) -> std::result::Result<Defaults, &'static str> {
    let Some(secret) = login.secret() else { return Ok(Defaults::new()) };
    let has_option = |name| find_option(command, name).is_some();
    if has_option("token-file") {
        let path = login.token.as_deref().and_then(|token| token.strip_prefix("file:"));
        return Ok(vec![(
            "token-file",
            vec![path.ok_or("this command needs `token: file:PATH`")?.to_owned()],
        )]);
    }

    // With a user, a token takes the place of the password, as Jenkins and Git servers expect.
    let option = if login.user.is_some() && has_option("password") { "password" } else { "token" };
    if !has_option(option) {
        return Err("this command needs a user and a password");
    }

    let user = login.user.clone().map(|user| ("user", vec![user]));
    Ok(user.into_iter().chain([(option, vec![secret.to_owned()])]).collect())
}

fn set_defaults(command: Command, defaults: &Defaults) -> Command {
    command.mut_subcommands(|subcommand| set_defaults(subcommand, defaults)).mut_args(|arg| {
        match defaults.iter().find(|(name, _)| arg.get_long() == Some(name)) {
            // clap takes only static text as a default.
            Some((_, values)) => {
                arg.required(false).default_values(values.iter().map(|value| &*value.clone().leak()))
            }
            None => arg,
        }
    })
}

#[cfg(test)]
mod tests {
    use clap::ArgAction;

    use super::*;

    const EXAMPLE: &str =
        include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/../../../tests/fixtures/examples/platform.yaml"));
    const SECTIONS: &str = "  elasticsearch: ['https://a.lan', 'https://b.lan']\n  argocd: https://argo.lan\n\
        logins: {elasticsearch: {user: admin, password: 'env:P', ca_file: /ca.crt}}\n";

    /// Parses `t plan ARG…` with the document in the variable, and lists the values of the options.
    fn values(service: Service, args: &[&str]) -> std::result::Result<String, String> {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, format!("{EXAMPLE}{SECTIONS}")).unwrap();
        let names = ["url", "user", "password", "token", "ca-file", "fingerprint"];
        let option = |name| {
            Arg::new(name)
                .long(name)
                .action(ArgAction::Append)
                .required(name == "url" && service != Service::Argocd)
        };

        let command = Command::new("t").subcommand(Command::new("plan").args(names.map(option)));
        let as_arg = |arg: &&str| if *arg == "FILE" { file.path().into() } else { OsString::from(arg) };
        let argv: Vec<_> = ["t", "plan"].iter().chain(args).map(as_arg).collect();
        let command =
            adapt(command, &argv, service, Some(file.path().into())).map_err(|error| error.to_string())?;
        let matches = command.try_get_matches_from(argv).unwrap();
        let matches = matches.subcommand_matches("plan").unwrap();
        let values = names.iter().flat_map(|name| matches.get_many::<String>(name).into_iter().flatten());
        Ok(values.cloned().collect::<Vec<_>>().join(" "))
    }

    #[test]
    fn document_gives_addresses_login_and_ca() {
        assert_eq!(
            values(Service::Elasticsearch, &[]).unwrap(),
            "https://a.lan https://b.lan admin env:P /ca.crt"
        );
    }

    #[test]
    fn another_server_does_not_get_the_documents_login() {
        assert_eq!(values(Service::Elasticsearch, &["--url", "https://c.lan"]).unwrap(), "https://c.lan");
    }

    #[test]
    fn options_replace_the_whole_login_or_trust() {
        let found = values(Service::Elasticsearch, &["--token", "env:T", "--fingerprint", "ab"]);
        assert_eq!(found.unwrap(), "https://a.lan https://b.lan env:T ab");
    }

    #[test]
    fn variable_does_not_change_a_command_that_runs_without_an_address() {
        assert_eq!(values(Service::Argocd, &[]).unwrap(), "");
        assert_eq!(values(Service::Argocd, &["--platform", "FILE"]).unwrap(), "https://argo.lan");
    }

    #[test]
    fn missing_endpoint_is_named() {
        assert!(values(Service::Kibana, &[]).unwrap_err().contains("no endpoints.kibana"));
    }
}
