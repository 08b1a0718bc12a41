//! What a keepalived.conf includes, in its place.

use std::path::{Path, PathBuf};

use failover::lint::SourceFile;

/// Files within files, as deep as anybody writes them.
const DEPTH: usize = 16;
/// The longest file that is read: 4 MiB.
const FILE_BYTES: u64 = 4 << 20;

/// The file with everything it includes. What cannot be read is told and left out.
pub(crate) fn followed(file: &SourceFile) -> SourceFile {
    let mut whole = SourceFile { name: file.name.clone(), ..SourceFile::default() };
    add(&mut whole, &file.name, &file.text, 0);
    if whole.line_origins.iter().all(|(name, _)| *name == file.name) { file.clone() } else { whole }
}

fn add(whole: &mut SourceFile, name: &str, text: &str, depth: usize) {
    for (number, line) in (1..).zip(text.lines()) {
        let mut words = line.split_whitespace();
        // Its variants differ in what keepalived does if nothing is there.
        let pattern = match words.next() {
            Some("include" | "includer" | "includem" | "includew" | "includeb" | "includea") => words.next(),
            _ => None,
        };
        let Some(pattern) = pattern else {
            whole.text.push_str(line);
            whole.text.push('\n');
            whole.line_origins.push((name.to_owned(), number));
            continue;
        };
        let files = matching(Path::new(name), pattern.trim_matches('"'));
        let tell = |why: &str| cli::warn(format!("{name} line {number}: {}: {why}", line.trim()));
        if files.is_empty() {
            tell("no such file, so it was not judged");
        }
        for path in files {
            match files::read(&path, FILE_BYTES).map(String::from_utf8) {
                Ok(Ok(text)) if depth < DEPTH => add(whole, &path.display().to_string(), &text, depth + 1),
                Ok(Ok(_)) => tell("files include one another, and were not judged to the end"),
                Ok(Err(_)) => tell("not text, so it was not judged"),
                Err(error) => tell(&format!("{error}, so it was not judged")),
            }
        }
    }
}

/// The files a pattern means, in order; it begins where the file stands that has it.
fn matching(file: &Path, pattern: &str) -> Vec<PathBuf> {
    let start =
        if pattern.starts_with('/') { Path::new("/") } else { file.parent().unwrap_or(Path::new("")) };
    let mut found = vec![start.to_owned()];
    for part in pattern.split('/').filter(|part| !part.is_empty()) {
        found = found.iter().flat_map(|folder| below(folder, part)).collect();
    }
    found
}

fn below(folder: &Path, part: &str) -> Vec<PathBuf> {
    if !part.contains(['*', '?', '[']) {
        return Some(folder.join(part)).into_iter().filter(|path| path.exists()).collect();
    }
    let here = if folder.as_os_str().is_empty() { Path::new(".") } else { folder };
    let names = std::fs::read_dir(here).into_iter().flatten().flatten();
    let names = names.filter_map(|entry| entry.file_name().into_string().ok());
    let mut names: Vec<_> = names.filter(|name| !name.starts_with('.') && fits(part, name)).collect();
    names.sort();
    names.into_iter().map(|name| folder.join(name)).collect()
}

/// Whether a name fits a pattern of the shell: `*`, `?`, `[a-z]`, `[!a-z]`.
fn fits(pattern: &str, name: &str) -> bool {
    let (mut letters, mut rest) = (pattern.chars(), name.chars());
    match letters.next() {
        None => name.is_empty(),
        Some('*') => {
            let left = letters.as_str().trim_start_matches('*');
            name.char_indices().any(|(at, _)| fits(left, &name[at..])) || fits(left, "")
        }
        Some('[') if pattern.get(2..).is_some_and(|rest| rest.contains(']')) => {
            let Some(letter) = rest.next() else { return false };
            let (class, left) = pattern[1..].split_once(']').unwrap_or_default();
            let (class, other) = class.strip_prefix(['!', '^']).map_or((class, false), |class| (class, true));
            let all: Vec<char> = class.chars().collect();
            let spans = all.windows(3).filter(|span| span[1] == '-');
            let is =
                all.contains(&letter) || spans.into_iter().any(|span| (span[0]..=span[2]).contains(&letter));
            is != other && fits(left, rest.as_str())
        }
        Some(one) => {
            rest.next().is_some_and(|letter| one == '?' || one == letter)
                && fits(letters.as_str(), rest.as_str())
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_fit_patterns_as_in_the_shell() {
        for (pattern, name, is) in [
            ("*.conf", "api.conf", true),
            ("*.conf", "api.conf.bak", false),
            ("[0-9]?-a", "10-a", true),
            ("[!0-9]*", "10-a", false),
        ] {
            assert_eq!(fits(pattern, name), is, "{pattern} {name}");
        }
    }
}
