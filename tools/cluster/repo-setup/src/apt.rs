//! apt: sources, keyrings, pins.

use conf::apt::{Format, Source, SourcesFile};
use file_transaction::InspectionReport;
use node::Machine;

use crate::repository::{Repository, is_dead, is_garbled, minor_of, same};
use crate::want::{Barred, Want};
use crate::{key, pin};

const LIST: &str = "/etc/apt/sources.list";
const PARTS: &str = "/etc/apt/sources.list.d";
const KEYRINGS: &str = "/etc/apt/keyrings";

/// Every file apt takes sources from.
pub(crate) struct Files {
    files: Vec<File>,
}

struct File {
    path: String,
    before: String,
    sources: SourcesFile,
}

/// A source, and which file it is in.
type Found = (usize, Source);

impl Files {
    pub(crate) fn load(machine: &Machine) -> node::Result<Self> {
        let parts = machine.list(PARTS).into_iter().map(|name| format!("{PARTS}/{name}"));
        let mut files = Vec::new();
        for path in [LIST.to_owned()].into_iter().chain(parts) {
            if let (Some(form), Some(text)) = (Format::from_file_name(&path), machine.read_text(&path)?) {
                files.push(File { path, before: text.clone(), sources: SourcesFile::new(form, text) });
            }
        }
        Ok(Self { files })
    }

    /// One line apt does not understand, and it reads no source at all.
    pub(crate) fn judge(&self, report: &mut InspectionReport) {
        for file in &self.files {
            for line in file.sources.malformed_lines() {
                let text = file.sources.as_str().lines().nth(line as usize - 1).unwrap_or_default();
                let finding =
                    report.fail("sources-malformed", "apt cannot parse it, and then reads no sources at all");
                finding
                    .file(&file.path)
                    .line(line)
                    .current(text.trim())
                    .fix("fix the line, or comment it out");
            }
        }
    }

    /// Makes a repository one source, with its key, and says what was wrong.
    pub(crate) fn set_up(
        &mut self,
        machine: &Machine,
        want: &Want,
        report: &mut InspectionReport,
    ) -> node::Result<Barred> {
        let mut barred = Barred::default();
        if want.repository == Repository::Kubernetes {
            self.bury(report);
        }
        let chosen = self.choose(want, report);
        let signed_by = chosen.as_ref().and_then(|(_, source)| source.option("signed-by")).map(str::to_owned);
        // A key that is given must not replace the keys of other repositories.
        let signed_by = signed_by.filter(|path| want.key.is_none() || !self.is_shared(path, machine, want));
        let keyring = keyring(signed_by.as_deref(), machine, want, &mut barred, report)?;
        match chosen {
            Some(found) => self.mend(&found, keyring.as_deref(), want, report),
            None => self.add(keyring.as_deref().unwrap_or_default(), want, report),
        }
        if want.repository == Repository::Kubernetes {
            pin::hold(machine, want, report)?;
        }
        Ok(barred)
    }

    /// What has to be written.
    pub(crate) fn wanted(self, machine: &Machine, report: &mut InspectionReport) {
        for file in self.files.into_iter().filter(|file| file.sources.as_str() != file.before) {
            if is_garbled(&file.before) {
                let finding = report.fail("encoding", "not UTF-8, so it is not edited").file(&file.path);
                finding.fix("convert it with iconv");
                continue;
            }
            report.desired.push(machine.with_content(&file.path, file.sources.as_str()));
        }
    }

    /// The minor version of the Kubernetes repository that is enabled.
    pub(crate) fn minor(&self) -> Option<u32> {
        let enabled = self.found(|source| source.enabled);
        enabled.iter().flat_map(|(_, source)| &source.uris).find_map(|uri| minor_of(uri))
    }

    /// Whether apt verifies other repositories with this keyring, and it is not the given key already.
    fn is_shared(&self, keyring: &str, machine: &Machine, want: &Want) -> bool {
        let is_other = |source: &Source| {
            let is_foreign =
                |uri: &String| want.repository.prefix(uri).is_none() && !is_dead(uri, &source.suites);
            source.option("signed-by") == Some(keyring) && source.uris.iter().any(is_foreign)
        };
        let is_given = machine.read_bytes(keyring).ok().flatten().as_ref() == want.key.map(|key| &key.bytes);
        !is_given && (keyring == "/etc/apt/trusted.gpg" || !self.found(is_other).is_empty())
    }

    fn found(&self, is: impl Fn(&Source) -> bool) -> Vec<Found> {
        let all = self.files.iter().enumerate();
        all.flat_map(|(at, file)| file.sources.sources().into_iter().map(move |source| (at, source)))
            .filter(|(_, source)| is(source))
            .collect()
    }

    /// Repositories nothing new comes to are switched off.
    fn bury(&mut self, report: &mut InspectionReport) {
        for (at, source) in
            self.found(|source| source.enabled && source.uris.iter().any(|uri| is_dead(uri, &source.suites)))
        {
            let file = &mut self.files[at];
            if !source.uris.iter().all(|uri| is_dead(uri, &source.suites)) {
                shared_stanza("repository-dead", &file.path, &source, report);
                continue;
            }
            let why = "frozen in 2023 and removed in 2024: every update fails";
            let finding = report.fail_fixable("repository-dead", why).file(&file.path).line(source.line);
            finding.current(source.uris.join(" ")).reference("kubernetes/release#3524");
            file.sources.disable(&source);
        }
    }

    /// The one source that stays: one that apt looks at, and the right one, if there is one.
    fn choose(&mut self, want: &Want, report: &mut InspectionReport) -> Option<Found> {
        let is = |source: &Source| {
            let binary = source.types.iter().any(|kind| kind == "deb");
            binary && source.uris.iter().any(|uri| want.repository.prefix(uri).is_some())
        };
        let mut ours = self.found(is);
        let right = |source: &Source| source.uris.iter().any(|uri| same(uri, &want.place(Some(uri))));
        ours.sort_by_key(|(_, source)| (!source.enabled, !right(source)));
        let mut ours = ours.into_iter();
        let chosen = ours.next();
        for (at, source) in ours.filter(|(_, source)| source.enabled) {
            let file = &mut self.files[at];
            if !source.uris.iter().all(|uri| want.repository.prefix(uri).is_some()) {
                shared_stanza("repository-twice", &file.path, &source, report);
                continue;
            }
            let finding = report.fail_fixable("repository-twice", "the same packages come from two sources");
            finding.file(&file.path).line(source.line).current(source.uris.join(" "));
            file.sources.disable(&source);
        }
        chosen
    }

    /// Edits a source that is there.
    fn mend(
        &mut self,
        (at, source): &Found,
        keyring: Option<&str>,
        want: &Want,
        report: &mut InspectionReport,
    ) {
        let File { path, sources, .. } = &mut self.files[*at];
        let before = sources.clone();
        let line = source.line;
        if source.uris.len() > 1 {
            return shared_stanza("repository-uri", path, source, report);
        }
        if !source.enabled {
            report
                .fail_fixable("repository", "it is disabled")
                .file(&*path)
                .line(line)
                .current("Enabled: no");
            sources.enable(source);
        }
        if let [uri] = source.uris.as_slice() {
            let place = want.place(Some(uri));
            if !same(uri, &place) {
                let (check, why) = want.wrong_place(uri);
                report.fail_fixable(check, why).file(&*path).line(line).current(uri).want(&place);
                sources.set_uri(source, &place);
            }
        }
        let now = [source.suites.join(" "), source.components.join(" ")];
        let [suites, components] = suites(want);
        let listed =
            |wanted: &str, now: &[String]| wanted.is_empty() || now.iter().any(|word| word == wanted);
        if !listed(&suites, &source.suites) || !listed(&components, &source.components) {
            let finding =
                report.fail_fixable("repository-suite", "apt finds no packages for this release there");
            finding.file(&*path).line(line).current(now.join(" ").trim());
            finding.want(format!("{suites} {components}").trim());
            sources.set_suites(source, &suites, &components);
        }
        if source.option("trusted").is_some_and(|value| value.eq_ignore_ascii_case("yes")) {
            let finding =
                report.fail_fixable("repository-trusted", "an attacker in between could replace packages");
            finding.file(&*path).line(line).current("trusted=yes");
            sources.set_option(source, "trusted", None);
        }
        if let Some(keyring) = keyring.filter(|keyring| source.option("signed-by") != Some(keyring)) {
            let why =
                "only the repository's own key should be trusted for its packages, not every key apt has";
            let finding =
                report.fail_fixable("repository-signed-by", why).file(&*path).line(line).want(keyring);
            finding.current = source.option("signed-by").map(str::to_owned);
            sources.set_option(source, "signed-by", Some(keyring));
        }
        if *sources == before {
            report
                .pass("repository", "apt installs packages from it")
                .file(&*path)
                .line(line)
                .current(source.uris.join(" "));
        }
    }

    /// Adds a source of its own.
    fn add(&mut self, keyring: &str, want: &Want, report: &mut InspectionReport) {
        let path = format!("{PARTS}/{}.sources", want.repository.name());
        let place = want.place(None);
        let [suites, components] = suites(want);
        let components =
            if components.is_empty() { components } else { format!("Components: {components}\n") };
        let stanza =
            format!("Types: deb\nURIs: {place}\nSuites: {suites}\n{components}Signed-By: {keyring}\n");
        report.fail_fixable("repository", "apt knows no packages of it").file(&path).want(place);
        if let Some(file) = self.files.iter_mut().find(|file| file.path == path) {
            file.sources.push(&stanza);
        } else {
            let sources = SourcesFile::new(Format::Deb822, stanza);
            self.files.push(File { path, before: String::new(), sources });
        }
    }
}

/// Reports a stanza that is not edited, because that would change other repositories too.
fn shared_stanza(check: &str, path: &str, source: &Source, report: &mut InspectionReport) {
    let finding = report.fail(check, "it shares a stanza with other repositories");
    finding.file(path).line(source.line).current(source.uris.join(" ")).fix("give it a stanza of its own");
}

/// Suite and component of a repository.
fn suites(want: &Want) -> [String; 2] {
    match want.repository {
        Repository::Kubernetes => ["/".into(), String::new()],
        Repository::Docker => [want.system.codename().unwrap_or_default().into(), "stable".into()],
    }
}

/// Judges the key and sees that it is where it ought to be; none where the
/// source names it in another way that is as good.
fn keyring(
    signed_by: Option<&str>,
    machine: &Machine,
    want: &Want,
    barred: &mut Barred,
    report: &mut InspectionReport,
) -> node::Result<Option<String>> {
    let stem = match want.repository {
        Repository::Kubernetes => "kubernetes-apt-keyring",
        Repository::Docker => "docker",
    };
    let usual = ["asc", "gpg"].map(|ending| format!("{KEYRINGS}/{stem}.{ending}"));
    let named = signed_by.filter(|named| named.starts_with('/')).map(str::to_owned);
    if let Some(given) = want.key {
        let judged = key::judge(&given.bytes, &given.path, want.repository, &want.trust, report);
        barred.by_key |= judged.is_none();
        let Some(keyring) = judged else { return Ok(named.or(Some(usual[0].clone()))) };
        let path = named.unwrap_or_else(|| {
            usual.iter().find(|path| key::fits(path, &keyring)).unwrap_or(&usual[0]).clone()
        });
        put(&path, key::content(&path, &keyring, &given.bytes), machine, report)?;
        return Ok(Some(path));
    }
    if let Some(text) = signed_by.filter(|text| text.contains("-----BEGIN")) {
        // In deb822 a lone dot stands for an empty line.
        let text: Vec<&str> = text.lines().map(|line| if line == "." { "" } else { line }).collect();
        let good = key::judge(text.join("\n").as_bytes(), "Signed-By", want.repository, &want.trust, report)
            .is_some();
        barred.by_key |= !good;
        return Ok(None);
    }
    if signed_by.is_some() && named.is_none() {
        let why = "a fingerprint names one of the keys apt trusts for everything";
        report.warn("repository-signed-by", why).want(&usual[0]).fix("give the key with --key");
        return Ok(None);
    }
    let places = named.map_or_else(|| usual.to_vec(), |named| vec![named]);
    for path in &places {
        let Some(bytes) = machine.read_bytes(path)? else { continue };
        let judged = key::judge(&bytes, path, want.repository, &want.trust, report);
        barred.by_key |= judged.is_none();
        if let Some(keyring) = judged {
            put(path, key::content(path, &keyring, &bytes), machine, report)?;
        }
        return Ok(Some(path.clone()));
    }
    barred.misses(want);
    let fix = format!("fetch {} and give it with --key", want.repository.key_url(want.system, want.minor));
    report.fail("key-file", "apt cannot check its packages: the key is missing").file(&places[0]).fix(fix);
    Ok(Some(places[0].clone()))
}

/// Puts a key where it ought to be.
fn put(path: &str, content: Vec<u8>, machine: &Machine, report: &mut InspectionReport) -> node::Result<()> {
    let now = machine.read_bytes(path)?;
    if now.as_ref() == Some(&content) {
        report.pass("key-file", "it is where apt looks for it").file(path);
        return Ok(());
    }
    let same_key = now.as_deref().and_then(|now| openpgp::parse(now).ok()).map(|keyring| keyring.bytes);
    if same_key.is_some() && same_key == openpgp::parse(&content).ok().map(|keyring| keyring.bytes) {
        let why = "apt expects .asc for armoured keys and .gpg for binary ones, and ignores a mismatch";
        report.fail_fixable("key-form", why).file(path).reference("hobby-kube/provisioning#86");
    } else {
        report.fail_fixable("key-file", "apt checks its packages with it").file(path);
    }
    report.desired.push(machine.with_content(path, content));
    Ok(())
}
