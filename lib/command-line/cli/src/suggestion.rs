//! Finds what a user meant by an unknown option, subcommand or file: another tool's name for one of ours, or a typo.
//! A name that merely looks similar is never suggested, since it may succeed without doing the job.

use std::ffi::OsString;
use std::path::Path;

use clap::{Arg, Command};

use crate::operands::find_option;

/// Options of other tools, and ours that do the same. The first that the command has is suggested.
const OPTION_SYNONYMS: [(&str, &str); 27] = [
    ("--host --hostname --node --node-name", "--host --node"),
    (
        "--host --hosts --server --address --addr --endpoint --uri --dsn --zabbix-server -z",
        "--server --url --endpoints",
    ),
    ("--bootstrap-server --bootstrap-servers --broker-list --broker -b", "--brokers"),
    ("--group-id --consumer-group", "--group"),
    ("--group-by --key-by --by", "--key"),
    ("--from-beginning --offset", "--from-offset"),
    ("--limit --nodes -l", "--select --host"),
    ("--tags", "--part --only"),
    ("--inventory -i", "--hosts"),
    ("--forks --concurrency --parallel --jobs", "--parallel --jobs"),
    ("--sudo", "--become"),
    ("--cacert --ca-cert --ca --ca-file --certificate-authority", "--ca-file --cacert --ca"),
    ("--cert --client-certificate", "--cert-file"),
    ("--insecure-skip-tls-verify --skip-tls-verify --tls-verify -k", "--insecure"),
    ("--username --user --creds -u", "--user --login"),
    ("--api-key --auth-token", "--token"),
    ("--retries --retry", "--tries"),
    ("--interval --watch --follow", "--every --until"),
    ("--warning --days", "--warn"),
    ("--critical", "--crit"),
    ("--debug", "--verbose"),
    ("-n", "--namespace"),
    ("--last --start --after", "--since"),
    ("--key --primary-key", "--pk --key"),
    ("--path --bucket --location", "--lake"),
    ("--passwd --pass", "--password"),
    ("--max-time --deadline --connect-timeout", "--timeout"),
];

/// A command, options of its peers that it has no equivalent of, and the way to the same result.
const OTHER_WAYS: [(&str, &str, &str); 6] = [
    (
        "img-scan",
        "--severity --fail-on --exit-code --ignore-unfixed --only-fixed",
        "pipe the scan into scan-gate, whose policy decides what fails",
    ),
    (
        "scan-gate",
        "--severity --fail-on --exit-code --ignore-unfixed",
        "write it into the policy; scan-gate(1) lists the keys",
    ),
    ("img-build", "--tag -t --push --destination", "name the image with --output"),
    ("kafka-relay", "--topic -t", "name the topic with --from or --to"),
    ("db-extract", "--query --sql --where", "create a view for the query, and name it with --table"),
    (
        "record-clean",
        "--drop --keep --rename --mask --cast --require",
        "write it as a rule: --rule 'drop: [phone]'",
    ),
];

/// Options of kubeadm and of Kafka's tools, and the keys of our documents that take their place.
const DOCUMENT_KEYS: [(&str, &str); 9] = [
    ("--pod-network-cidr --pod-cidr --cluster-cidr", "network.pod_cidr in platform.yaml"),
    ("--service-cidr", "network.service_cidr in platform.yaml"),
    ("--control-plane-endpoint", "network.api_endpoint in platform.yaml"),
    ("--apiserver-advertise-address --node-ip", "hosts[].ip in platform.yaml"),
    ("--apiserver-cert-extra-sans --tls-san", "cluster.api_server.extra_names in platform.yaml"),
    ("--kubernetes-version --k8s-version", "cluster.kubernetes in platform.yaml"),
    ("--image-repository", "cluster.image_repository in platform.yaml"),
    ("--partitions", "topics.NAME.partitions in pipeline.yaml"),
    ("--replication-factor", "topics.NAME.replicas in pipeline.yaml"),
];

const MAX_LISTED_FILES: usize = 1000;
const PLAN_OPTIONS: &str = "--dry-run --dryrun --noop --check --diff --plan";

/// Subcommands of other tools, and ours that do the same.
const VERB_SYNONYMS: [(&str, &str); 5] = [
    ("diff dry-run preview", "plan"),
    ("rollback revert", "undo"),
    ("validate lint verify check test", "check validate lint verify"),
    ("install create deploy sync up", "apply"),
    ("template generate", "render"),
];

fn is_listed(list: &str, word: &str) -> bool {
    list.split(' ').any(|item| item == word)
}

fn synonyms<'a>(table: &'a [(&str, &'a str)], word: &str) -> impl Iterator<Item = &'a str> {
    table.iter().filter(move |(theirs, _)| is_listed(theirs, word)).flat_map(|(_, ours)| ours.split(' '))
}

/// Returns the name of which `word` is a misspelling. A name of 4 to 9 bytes may differ by one edit, a longer
/// one by two, and a shorter one by none.
pub fn mistyped<'a>(word: &str, names: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
    let word = word.to_lowercase().replace('_', "-");
    let distances = names.into_iter().map(|name| (strsim::osa_distance(&word, name), name));
    distances
        .filter(|(distance, name)| *distance <= (name.len() / 4).min(1) + usize::from(name.len() > 9))
        .min()
        .map(|pair| pair.1)
}

fn verbs(command: &Command) -> impl Iterator<Item = &Command> {
    command.get_subcommands().filter(|verb| verb.get_name() != "help" && !verb.is_hide_set())
}

fn list<'a>(verbs: impl Iterator<Item = &'a Command>) -> String {
    verbs.map(Command::get_name).collect::<Vec<_>>().join(", ")
}

/// Returns a hint for an option that `command`, which is `root` or one of its subcommands, does not have.
pub fn option_hint(root: &Command, command: &Command, option: &str) -> Option<String> {
    let find = |name: &str| find_option(command, name);
    let describe = |arg: &Arg| {
        let help = arg.get_help().map_or_default(|help| format!(": {help}"));
        format!("use --{}{help}", arg.get_long().unwrap_or_default())
    };
    let owners = |parent| list(verbs(parent).filter(|verb| find_option(verb, option).is_some()));

    if let Some((.., way)) =
        OTHER_WAYS.iter().find(|(tool, theirs, _)| *tool == root.get_name() && is_listed(theirs, option))
    {
        return Some((*way).to_owned());
    }

    if is_listed(PLAN_OPTIONS, option) {
        let verb = root
            .find_subcommand("plan")
            .map(|_| format!("`{} plan` shows what would change", root.get_name()));
        if let Some(hint) = find("--plan").map(describe).or(verb) {
            return Some(hint);
        }
    }

    if let Some(arg) = synonyms(&OPTION_SYNONYMS, option).find_map(find) {
        return Some(describe(arg));
    }
    match (owners(command), owners(root)) {
        (verbs, _) if !verbs.is_empty() => return Some(format!("put one of these before it: {verbs}")),
        (_, verbs) if !verbs.is_empty() => return Some(format!("only these subcommands take it: {verbs}")),
        _ => {}
    }

    let in_verb = |name| verbs(command).find_map(|verb| Some((verb, find_option(verb, name)?)));
    if let Some((verb, arg)) = synonyms(&OPTION_SYNONYMS, option).find_map(in_verb) {
        return Some(format!("start with `{}`, and {}", verb.get_name(), describe(arg)));
    }
    if let Some((_, key)) = DOCUMENT_KEYS.iter().find(|(theirs, _)| is_listed(theirs, option)) {
        return Some(format!("set {key}"));
    }

    let word = option.strip_prefix("--").unwrap_or_default();
    if let Some(verb) =
        synonyms(&VERB_SYNONYMS, word).chain([word]).find(|verb| command.find_subcommand(verb).is_some())
    {
        return Some(format!("use the subcommand `{verb}`"));
    }
    if is_listed("--output --json -o", option) && find("--format").is_some() {
        let file = if find("--out").is_some() { "use --out" } else { "redirect the output" };
        return Some(format!("--format chooses the form of the records; for a file, {file}"));
    }

    if let Some(operand) = command.get_positionals().filter(|arg| !arg.is_last_set()).last()
        && is_listed("--file --filename --config --inventory -f -i", option)
    {
        return Some(format!("give {} without an option", crate::man::value_name(operand)));
    }

    let has_choice = |arg: &&Arg| arg.get_possible_values().iter().any(|value| value.matches(word, true));
    if let Some(name) = command.get_opts().find(has_choice).and_then(Arg::get_long) {
        return Some(format!("it is a value of --{name}"));
    }

    let name = mistyped(option.strip_prefix("--")?, command.get_arguments().filter_map(Arg::get_long))?;
    Some(format!("did you mean --{name}?"))
}

/// Lists what may stand in the place of an unknown option: the subcommands, or else the command's own options.
pub fn alternatives(command: &Command) -> Option<String> {
    let options: Vec<_> = command
        .get_arguments()
        .filter(|arg| !arg.is_hide_set() && arg.get_help_heading().is_none())
        .filter_map(Arg::get_long)
        .filter(|name| !is_listed("help version", name))
        .map(|name| format!("--{name}"))
        .collect();
    match list(verbs(command)) {
        verbs if command.is_subcommand_required_set() => Some(format!("start with one of these: {verbs}")),
        _ if options.is_empty() => None,
        _ => Some(format!("its own options are {}", options.join(" "))),
    }
}

/// Returns a hint for a word that stands where `command` expects a subcommand.
pub(crate) fn verb_hint(command: &Command, word: &str) -> String {
    let names = || verbs(command).map(Command::get_name);
    let synonym = synonyms(&VERB_SYNONYMS, word).find(|ours| names().any(|name| name == *ours));
    match (synonym.or_else(|| mistyped(word, names())), list(verbs(command))) {
        (Some(name), _) => format!("did you mean `{name}`?"),
        // A file's name, unlike a verb, has a dot or a slash.
        (None, names) if !word.contains(['.', '/']) => format!("start with one of these: {names}"),
        (None, name) if !name.contains(',') => format!("put `{name}` before it"),
        (None, names) => format!("put one of these before it: {names}"),
    }
}

/// If the message is that an argument names no file, returns a hint at a similar file, or at swapped operands.
pub(crate) fn missing_file_hint(message: &str, argv: &[OsString]) -> Option<String> {
    let path = Path::new(message.strip_circumfix("reading ", ": no such file or directory")?);
    let position = argv.iter().position(|word| word == path.as_os_str())?;
    let directory = Path::new(".").join(path.parent()?).read_dir().ok()?;
    let names: Vec<_> = directory
        .take(MAX_LISTED_FILES)
        .filter_map(|entry| entry.ok()?.file_name().into_string().ok())
        .collect();
    if let Some(name) = mistyped(path.file_name()?.to_str()?, names.iter().map(String::as_str)) {
        return Some(format!("did you mean {}?", path.with_file_name(name).display()));
    }

    let [_, .., before, neighbour] = &argv[..position] else { return None };
    let follows_file = !before.to_string_lossy().starts_with('-') && Path::new(neighbour).is_file();
    if !follows_file {
        return None;
    }
    Some("check the name, and the order of the arguments".to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn tool() -> Command {
        let options = || ["group", "key", "version", "out"].map(|name| Arg::new(name).long(name));
        let apply = Command::new("apply").args(options()).arg(Arg::new("keep").long("keep"));
        Command::new("t").subcommands([Command::new("plan").args(options()), apply])
    }

    fn hint(verb: &str, option: &str) -> Option<String> {
        let root = tool();
        option_hint(&root, root.find_subcommand(verb).unwrap_or(&root), option)
    }

    #[test]
    fn meaning_counts_and_resemblance_does_not() {
        assert_eq!(hint("plan", "--group-by").unwrap(), "use --key");
        assert_eq!(hint("plan", "--gruop").unwrap(), "did you mean --group?");
        assert!(hint("apply", "--dry-run").unwrap().starts_with("`t plan`"));
        assert_eq!(
            [hint("plan", "--severity"), hint("plan", "--host"), hint("plan", "--cut")],
            [None, None, None]
        );
        assert_eq!(verb_hint(&tool(), "diff"), "did you mean `plan`?");
        assert_eq!(hint("", "--create").unwrap(), "use the subcommand `apply`");
        assert!(hint("plan", "--pod-network-cidr").unwrap().contains("network.pod_cidr"));
    }

    #[test]
    fn an_unknown_option_may_be_a_choice_or_get_the_alternatives() {
        let command = Command::new("t").arg(Arg::new("mode").long("mode").value_parser(["cdc"]).num_args(1));
        assert_eq!(option_hint(&command, &command, "--cdc").unwrap(), "it is a value of --mode");
        assert_eq!(alternatives(&command).unwrap(), "its own options are --mode");
        assert_eq!(hint("", "--group-by").unwrap(), "start with `plan`, and use --key");
    }

    #[test]
    fn an_option_of_another_subcommand_names_it() {
        assert!(hint("", "--key").unwrap().ends_with("before it: plan, apply"));
        assert!(hint("plan", "--keep").unwrap().ends_with("take it: apply"));
    }
}
