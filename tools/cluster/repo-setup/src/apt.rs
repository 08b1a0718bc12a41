//! Checks and edits apt's sources and keyrings.

use conf::apt::{Format, Source, SourcesFile};
use file_transaction::InspectionReport;
use node::Machine;

use crate::desired::{Blockers, DesiredRepository};
use crate::repository::{Repository, has_replacement_chars, is_legacy, is_same_url, minor_from_url};
use crate::{key, pin};

const SOURCES_LIST: &str = "/etc/apt/sources.list";
const SOURCES_DIR: &str = "/etc/apt/sources.list.d";
const KEYRINGS_DIR: &str = "/etc/apt/keyrings";

/// All of apt's source files, with pending edits.
pub(crate) struct SourceFiles {
    files: Vec<SourceFile>,
}

struct SourceFile {
    path: String,
    original_text: String,
    sources: SourcesFile,
}

/// A source, with the index of its file.
type LocatedSource = (usize, Source);

impl SourceFiles {
    pub(crate) fn load(machine: &Machine) -> node::Result<Self> {
        let drop_ins =
            machine.list_directory(SOURCES_DIR).into_iter().map(|name| format!("{SOURCES_DIR}/{name}"));
        let mut files = Vec::new();
        for path in [SOURCES_LIST.to_owned()].into_iter().chain(drop_ins) {
            if let (Some(format), Some(text)) = (Format::from_file_name(&path), machine.read_text(&path)?) {
                files.push(SourceFile {
                    path,
                    original_text: text.clone(),
                    sources: SourcesFile::new(format, text),
                });
            }
        }

        Ok(Self { files })
    }

    /// Reports malformed lines. A single one makes apt ignore all sources.
    pub(crate) fn check_syntax(&self, report: &mut InspectionReport) {
        for file in &self.files {
            for line in file.sources.malformed_lines() {
                let line_text = file.sources.as_str().lines().nth(line as usize - 1).unwrap_or_default();
                let finding =
                    report.fail("sources-malformed", "apt cannot parse it, and then reads no sources at all");
                finding
                    .file(&file.path)
                    .line(line)
                    .current(line_text.trim())
                    .fix("fix the line, or comment it out");
            }
        }
    }

    /// Edits the files so that the repository has exactly one source with a valid key, and reports each
    /// problem.
    pub(crate) fn set_up(
        &mut self,
        machine: &Machine,
        desired: &DesiredRepository,
        report: &mut InspectionReport,
    ) -> node::Result<Blockers> {
        let mut blockers = Blockers::default();
        if desired.repository == Repository::Kubernetes {
            self.disable_legacy(report);
        }

        let chosen_source = self.select_source(desired, report);
        let signed_by =
            chosen_source.as_ref().and_then(|(_, source)| source.option("signed-by")).map(str::to_owned);

        // A key given on the command line must not replace the keys of other repositories.
        let signed_by =
            signed_by.filter(|path| desired.key.is_none() || !self.is_shared(path, machine, desired));
        let keyring = set_up_keyring(signed_by.as_deref(), machine, desired, &mut blockers, report)?;
        match chosen_source {
            Some(located) => self.fix_source(&located, keyring.as_deref(), desired, report),
            None => self.add_source(keyring.as_deref().unwrap_or_default(), desired, report),
        }
        if desired.repository == Repository::Kubernetes {
            pin::hold_packages(machine, desired, report)?;
            check_signature_version(desired, report);
        }

        Ok(blockers)
    }

    /// Adds the edited files to the report's desired files.
    pub(crate) fn stage_edits(self, machine: &Machine, report: &mut InspectionReport) {
        for file in self.files.into_iter().filter(|file| file.sources.as_str() != file.original_text) {
            if has_replacement_chars(&file.original_text) {
                let finding = report.fail("encoding", "not UTF-8, so it is not edited").file(&file.path);
                finding.fix("convert it with iconv");
                continue;
            }
            report.desired_entries.push(machine.with_content(&file.path, file.sources.as_str()));
        }
    }

    /// Returns the text of all files, with the pending edits.
    pub(crate) fn text(&self) -> String {
        self.files.iter().map(|file| file.sources.as_str()).collect::<Vec<_>>().join("\n")
    }

    /// Returns the minor version of the enabled Kubernetes repository.
    pub(crate) fn configured_minor(&self) -> Option<u32> {
        let enabled_sources = self.find_sources(|source| source.enabled);
        enabled_sources.iter().flat_map(|(_, source)| locations(source)).find_map(|uri| minor_from_url(&uri))
    }

    /// Returns whether apt verifies other repositories with this keyring, unless it already equals the given
    /// key.
    fn is_shared(&self, keyring: &str, machine: &Machine, desired: &DesiredRepository) -> bool {
        let is_other = |source: &Source| {
            let is_foreign = |uri: &String| {
                !desired.repository.is_at(uri, &source.components) && !is_legacy(uri, &source.suites)
            };
            source.option("signed-by") == Some(keyring) && locations(source).iter().any(is_foreign)
        };
        let is_given =
            machine.read_bytes(keyring).ok().flatten().as_ref() == desired.key.map(|key| &key.bytes);
        !is_given && (keyring == "/etc/apt/trusted.gpg" || !self.find_sources(is_other).is_empty())
    }

    fn find_sources(&self, predicate: impl Fn(&Source) -> bool) -> Vec<LocatedSource> {
        let indexed_files = self.files.iter().enumerate();
        indexed_files
            .flat_map(|(file_index, file)| {
                file.sources.sources().into_iter().map(move |source| (file_index, source))
            })
            .filter(|(_, source)| predicate(source))
            .collect()
    }

    /// Disables the sources of the discontinued legacy repositories.
    fn disable_legacy(&mut self, report: &mut InspectionReport) {
        for (file_index, source) in self.find_sources(|source| {
            source.enabled && source.uris.iter().any(|uri| is_legacy(uri, &source.suites))
        }) {
            let file = &mut self.files[file_index];
            if !source.uris.iter().all(|uri| is_legacy(uri, &source.suites)) {
                report_shared_stanza("repository-dead", &file.path, &source, report);
                continue;
            }
            let reason = "frozen in 2023 and removed in 2024: every update fails";
            let finding = report.fail_fixable("repository-dead", reason).file(&file.path).line(source.line);
            finding.current(source.uris.join(" ")).reference("kubernetes/release#3524");
            file.sources.disable(&source);
        }
    }

    /// Selects the source to keep, preferring an enabled one and then one with the correct URI, and disables
    /// its duplicates.
    fn select_source(
        &mut self,
        desired: &DesiredRepository,
        report: &mut InspectionReport,
    ) -> Option<LocatedSource> {
        let is_candidate = |source: &Source| {
            let is_binary = source.types.iter().any(|kind| kind == "deb");
            is_binary && locations(source).iter().any(|uri| desired.repository.is_at(uri, &source.components))
        };
        let mut candidates = self.find_sources(is_candidate);
        let has_correct_uri =
            |source: &Source| locations(source).iter().any(|uri| is_same_url(uri, &desired.url(Some(uri))));
        candidates.sort_by_key(|(_, source)| (!source.enabled, !has_correct_uri(source)));

        let mut candidates = candidates.into_iter();
        let chosen_source = candidates.next();
        for (file_index, source) in candidates.filter(|(_, source)| source.enabled) {
            let file = &mut self.files[file_index];
            if has_foreign_uri(&source, desired) {
                report_shared_stanza("repository-twice", &file.path, &source, report);
                continue;
            }
            let finding = report.fail_fixable("repository-twice", "the same packages come from two sources");
            finding.file(&file.path).line(source.line).current(source.uris.join(" "));
            file.sources.disable(&source);
        }

        chosen_source
    }

    /// Fixes the state, URI, suites and signature options of an existing source.
    fn fix_source(
        &mut self,
        (file_index, source): &LocatedSource,
        keyring: Option<&str>,
        desired: &DesiredRepository,
        report: &mut InspectionReport,
    ) {
        let SourceFile { path, sources, .. } = &mut self.files[*file_index];
        let original_sources = sources.clone();
        let line = source.line;
        let [suites, components] = suite_and_component(desired);
        let is_listed = |expected: &str, values: &[String]| {
            expected.is_empty() || values.iter().any(|value| value == expected)
        };
        let has_suite = (suites == "/" && exact_path(source).is_some())
            || (is_listed(&suites, &source.suites) && is_listed(&components, &source.components));

        let is_trusted = source.option("trusted").is_some_and(|value| value.eq_ignore_ascii_case("yes"));
        let new_keyring = keyring.filter(|keyring| source.option("signed-by") != Some(keyring));

        // All fields but the URIs also apply to the other repositories of a stanza.
        if has_foreign_uri(source, desired)
            && (!source.enabled || !has_suite || is_trusted || new_keyring.is_some())
        {
            return report_shared_stanza("repository-uri", path, source, report);
        }

        if !source.enabled {
            report
                .fail_fixable("repository", "it is disabled")
                .file(&*path)
                .line(line)
                .current("Enabled: no");
            sources.enable(source);
        }

        let current_uris = locations(source);
        let expected_uris =
            desired.urls(&current_uris, |uri| desired.repository.is_at(uri, &source.components));
        if let Some(uri) = current_uris.iter().find(|uri| !expected_uris.contains(uri)) {
            let (check, reason) = desired.url_mismatch(uri);
            let expected_uris = expected_uris.join(" ");
            let finding = report.fail_fixable(check, reason).file(&*path).line(line);
            finding.current(current_uris.join(" ")).want(&expected_uris);
            sources.set_uri(source, &expected_uris);
            if current_uris != source.uris {
                sources.set_suites(source, "/", "");
            }
        }

        if !has_suite {
            let current_suite_fields = [source.suites.join(" "), source.components.join(" ")];
            let finding =
                report.fail_fixable("repository-suite", "apt finds no packages for this release there");
            finding.file(&*path).line(line).current(current_suite_fields.join(" ").trim());
            finding.want(format!("{suites} {components}").trim());
            sources.set_suites(source, &suites, &components);
        }

        if is_trusted {
            let finding =
                report.fail_fixable("repository-trusted", "an attacker in between could replace packages");
            finding.file(&*path).line(line).current("trusted=yes");
            sources.set_option(source, "trusted", None);
        }

        if let Some(keyring) = new_keyring {
            let reason =
                "only the repository's own key should be trusted for its packages, not every key apt has";
            let finding =
                report.fail_fixable("repository-signed-by", reason).file(&*path).line(line).want(keyring);
            finding.current = source.option("signed-by").map(str::to_owned);
            sources.set_option(source, "signed-by", Some(keyring));
        }

        if *sources == original_sources {
            report
                .pass("repository", "apt installs packages from it")
                .file(&*path)
                .line(line)
                .current(source.uris.join(" "));
        }
    }

    /// Adds a new deb822 source in a file named after the repository.
    fn add_source(&mut self, keyring: &str, desired: &DesiredRepository, report: &mut InspectionReport) {
        let path = format!("{SOURCES_DIR}/{}.sources", desired.repository.name());
        let uri = desired.url(None);
        let [suites, components] = suite_and_component(desired);
        let components =
            if components.is_empty() { components } else { format!("Components: {components}\n") };
        let stanza = format!("Types: deb\nURIs: {uri}\nSuites: {suites}\n{components}Signed-By: {keyring}\n");
        report.fail_fixable("repository", "apt knows no packages of it").file(&path).want(uri);

        if let Some(file) = self.files.iter_mut().find(|file| file.path == path) {
            file.sources.push(&stanza);
        } else {
            let sources = SourcesFile::new(Format::Deb822, stanza);
            self.files.push(SourceFile { path, original_text: String::new(), sources });
        }
    }
}

/// Warns of repositories that may still have the signatures that sqv has refused since February 2026. That of
/// 1.35 is known to work.
fn check_signature_version(desired: &DesiredRepository, report: &mut InspectionReport) {
    if desired.distribution.verifies_with_sqv() && desired.minor < 35 {
        report
            .warn("repository-signature", "this apt refuses version 3 signatures, which repositories before 1.35 may have")
            .current(format!("1.{}", desired.minor))
            .fix("if `apt-get update` reports \"Signature Packet v3\", use a newer Kubernetes, or a mirror that you sign")
            .reference("kubernetes/release#3869");
    }
}

/// Returns the directory of a flat repository, relative to its URI; `None` for a source with components.
fn exact_path(source: &Source) -> Option<&str> {
    match source.suites.as_slice() {
        [suite] if suite.ends_with('/') => Some(suite.trim_start_matches("./").trim_start_matches('/')),
        _ => None,
    }
}

/// Returns the URLs of a source's repositories. Part of a flat repository's path may be given as the suite.
fn locations(source: &Source) -> Vec<String> {
    match exact_path(source) {
        None | Some("") => source.uris.clone(),
        Some(path) => source.uris.iter().map(|uri| format!("{}/{path}", uri.trim_end_matches('/'))).collect(),
    }
}

fn has_foreign_uri(source: &Source, desired: &DesiredRepository) -> bool {
    !locations(source).iter().all(|uri| desired.repository.is_at(uri, &source.components))
}

/// Reports a stanza that is not edited, because that would change other repositories too.
fn report_shared_stanza(check: &str, path: &str, source: &Source, report: &mut InspectionReport) {
    let finding = report.fail(check, "it shares a stanza with other repositories");
    finding.file(path).line(source.line).current(source.uris.join(" ")).fix("give it a stanza of its own");
}

/// Returns the suite and the component of a repository.
fn suite_and_component(desired: &DesiredRepository) -> [String; 2] {
    match desired.repository {
        Repository::Kubernetes => ["/".into(), String::new()],
        Repository::Docker => [desired.distribution.codename().unwrap_or_default().into(), "stable".into()],
    }
}

/// Validates the key and plans its installation. Returns the keyring path for `signed-by`; `None` if the
/// source embeds the key or names it by fingerprint.
fn set_up_keyring(
    signed_by: Option<&str>,
    machine: &Machine,
    desired: &DesiredRepository,
    blockers: &mut Blockers,
    report: &mut InspectionReport,
) -> node::Result<Option<String>> {
    let stem = match desired.repository {
        Repository::Kubernetes => "kubernetes-apt-keyring",
        Repository::Docker => "docker",
    };
    let default_paths = ["asc", "gpg"].map(|extension| format!("{KEYRINGS_DIR}/{stem}.{extension}"));
    let configured_path =
        signed_by.filter(|configured_path| configured_path.starts_with('/')).map(str::to_owned);

    if let Some(key_file) = desired.key {
        let valid_keyring =
            key::validate(&key_file.bytes, &key_file.path, desired.repository, &desired.key_policy, report);
        blockers.has_bad_key |= valid_keyring.is_none();

        let Some(keyring) = valid_keyring else {
            return Ok(configured_path.or(Some(default_paths[0].clone())));
        };
        let path = configured_path.unwrap_or_else(|| {
            default_paths
                .iter()
                .find(|path| key::matches_extension(path, &keyring))
                .unwrap_or(&default_paths[0])
                .clone()
        });
        install_key(&path, key::encode_for_path(&path, &keyring, &key_file.bytes), machine, report)?;
        return Ok(Some(path));
    }

    if let Some(embedded_key) = signed_by.filter(|embedded_key| embedded_key.contains("-----BEGIN")) {
        // In deb822, a line with a single dot represents an empty line.
        let key_lines: Vec<&str> =
            embedded_key.lines().map(|line| if line == "." { "" } else { line }).collect();
        let is_valid = key::validate(
            key_lines.join("\n").as_bytes(),
            "Signed-By",
            desired.repository,
            &desired.key_policy,
            report,
        )
        .is_some();
        blockers.has_bad_key |= !is_valid;
        return Ok(None);
    }

    if signed_by.is_some() && configured_path.is_none() {
        let reason = "a fingerprint names one of the keys apt trusts for everything";
        report.warn("repository-signed-by", reason).want(&default_paths[0]).fix("give the key with --key");
        return Ok(None);
    }

    let paths =
        configured_path.map_or_else(|| default_paths.to_vec(), |configured_path| vec![configured_path]);
    for path in &paths {
        let Some(key_bytes) = machine.read_bytes(path)? else { continue };
        let valid_keyring = key::validate(&key_bytes, path, desired.repository, &desired.key_policy, report);
        blockers.has_bad_key |= valid_keyring.is_none();
        if let Some(keyring) = valid_keyring {
            install_key(path, key::encode_for_path(path, &keyring, &key_bytes), machine, report)?;
        }
        return Ok(Some(path.clone()));
    }

    blockers.add_missing_key(desired);
    let fix = format!(
        "fetch {} and give it with --key",
        desired.repository.key_url(desired.distribution, desired.minor)
    );
    report.fail("key-file", "apt cannot check its packages: the key is missing").file(&paths[0]).fix(fix);
    Ok(Some(paths[0].clone()))
}

/// Plans writing the key to `path`, unless the file already has that content.
fn install_key(
    path: &str,
    content: Vec<u8>,
    machine: &Machine,
    report: &mut InspectionReport,
) -> node::Result<()> {
    let installed_bytes = machine.read_bytes(path)?;
    if installed_bytes.as_ref() == Some(&content) {
        report.pass("key-file", "it is where apt looks for it").file(path);
        return Ok(());
    }

    let current_key = installed_bytes
        .as_deref()
        .and_then(|installed_bytes| pki::openpgp::parse(installed_bytes).ok())
        .map(|keyring| keyring.bytes);
    if current_key.is_some() && current_key == pki::openpgp::parse(&content).ok().map(|keyring| keyring.bytes)
    {
        let reason = "apt expects .asc for armoured keys and .gpg for binary ones, and ignores a mismatch";
        report.fail_fixable("key-form", reason).file(path).reference("hobby-kube/provisioning#86");
    } else {
        report.fail_fixable("key-file", "apt checks its packages with it").file(path);
    }

    report.desired_entries.push(machine.with_content(path, content));
    Ok(())
}
