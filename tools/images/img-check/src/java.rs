//! Checks that `java` finds its main class, can load it, and has the classes that it needs.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet, HashMap};

use app_files::java::{Archive, Class, Settings};
use records::{Finding, Rule, Severity, Status};

use crate::file_system::{FileSystem, READ};
use crate::launch::Launch;

const MAIN_CLASS: Rule = Rule::new("img-check", "main-class", Severity::High, "java ends at once without a class to start")
    .fix("copy the runnable archive: that of Spring Boot's repackage or bootJar, or of Shade or Shadow with a main class");
const JAVA_VERSION: Rule =
    Rule::new("img-check", "java-version", Severity::High, "Java does not load classes of a later version")
        .fix("use a base image with that version of Java");
const DEPENDENCIES: Rule = Rule::new(
    "img-check",
    "dependencies",
    Severity::High,
    "a missing class ends the application with NoClassDefFoundError",
)
.fix("copy the archive that has the dependencies, or copy them beside it");

/// The packages that the Java runtime has, or may have.
const RUNTIME_PACKAGES: [&str; 8] =
    ["java/", "javax/", "jdk/", "sun/", "com/sun/", "org/w3c/", "org/xml/", "org/ietf/"];
/// The options of `java` whose value is the next argument.
const OPTIONS_WITH_VALUE: [&str; 6] =
    ["--add-opens", "--add-exports", "--add-modules", "--add-reads", "--module-path", "-p"];
/// The directories of the classes and of the libraries in Spring Boot's jars and wars.
const CLASS_DIRECTORIES: [&str; 3] = ["BOOT-INF/classes/", "WEB-INF/classes/", ""];
const LIBRARY_DIRECTORIES: [&str; 2] = ["BOOT-INF/lib/", "WEB-INF/lib"];
const SPRING_BOOT_CLASS: &str = "org/springframework/boot/SpringApplication.class";
const DEFAULT_SPRING_BOOT_PORT: u16 = 8080;

/// The facts of an application that decide its port.
pub(crate) struct Application {
    pub(crate) settings: Settings,
    is_spring_boot: bool,
}

impl Application {
    pub(crate) fn default_port(&self) -> Option<u16> {
        if !self.is_spring_boot || self.settings.port_key().is_some() {
            return None;
        }
        Some(DEFAULT_SPRING_BOOT_PORT)
    }

    pub(crate) fn imports_settings(&self) -> bool {
        self.settings.keys().any(|key| key == "spring.config.import")
    }
}

/// The start of a program, as the arguments of `java` give it.
#[derive(Debug, PartialEq, Eq)]
enum Start<'a> {
    Jar(&'a str),
    Class { class_path: Option<&'a str>, name: &'a str },
}

/// Returns `None` for a module, a file of arguments, or no start at all.
fn parse_arguments<'a>(arguments: &[&'a str]) -> Option<Start<'a>> {
    let mut class_path = None;
    let mut is_jar = false;
    let mut arguments = arguments.iter().copied();
    while let Some(argument) = arguments.next() {
        match argument {
            "-jar" => is_jar = true,
            "-cp" | "-classpath" | "--class-path" => class_path = arguments.next(),
            "-m" | "--module" => return None,
            _ if argument.starts_with('@') || argument.starts_with("--module=") => return None,
            _ if OPTIONS_WITH_VALUE.contains(&argument) => drop(arguments.next()),
            _ if argument.starts_with('-') => {}
            _ if is_jar => return if argument.contains('*') { None } else { Some(Start::Jar(argument)) },
            name => {
                return if class_path.is_some_and(|path| path.starts_with('@')) {
                    None
                } else {
                    Some(Start::Class { class_path, name })
                };
            }
        }
    }

    None
}

/// The places in which classes and resources are looked for.
struct ClassPath<'a> {
    files: &'a FileSystem,
    directories: Vec<String>,
    archives: Vec<Archive<'a>>,
    /// The positions of the archives that have each class or resource, in ascending order.
    archive_positions: HashMap<String, Vec<usize>>,
    /// The entries of the archives within archives, each with the position of the outer one and the name of the inner.
    nested_names: BTreeMap<String, (usize, String)>,
}

impl<'a> ClassPath<'a> {
    fn new(files: &'a FileSystem) -> Self {
        Self {
            files,
            directories: Vec::new(),
            archives: Vec::new(),
            archive_positions: HashMap::new(),
            nested_names: BTreeMap::new(),
        }
    }

    /// Adds an entry of the class path as a directory, unless it is a file.
    fn add_directory(&mut self, path: String) {
        if self.files.find(&path).is_none() {
            self.directories.push(path);
        }
    }

    /// Adds an archive, and those that it holds or its `Class-Path` names. Java passes over those that are missing.
    fn add_archive(&mut self, path: &str, added: &mut BTreeSet<String>) -> Result<(), String> {
        let mut pending = self.read_archive(path, added)?;
        pending.reverse();
        while let Some(path) = pending.pop() {
            pending.extend(self.read_archive(&path, added)?.into_iter().rev());
            self.add_directory(path);
        }
        Ok(())
    }

    /// Adds one archive, and returns the paths that its `Class-Path` names.
    fn read_archive(&mut self, path: &str, added: &mut BTreeSet<String>) -> Result<Vec<String>, String> {
        let Some(real_path) = self.files.real_path(path) else { return Ok(Vec::new()) };
        let Some(content) = self.files.content(path) else { return Ok(Vec::new()) };
        if !added.insert(real_path) {
            return Ok(Vec::new());
        }

        let damaged = |error: app_files::java::Error| format!("{path}: {error}");
        let archive = Archive::parse(content).map_err(damaged)?;
        for name in archive
            .names()
            .filter(|name| LIBRARY_DIRECTORIES.iter().any(|directory| name.starts_with(directory)))
        {
            let library = archive.read(name).map_err(damaged)?.unwrap_or_default();
            for entry in Archive::parse(&library).iter().flat_map(Archive::names) {
                self.nested_names.entry(entry.to_owned()).or_insert((self.archives.len(), name.to_owned()));
            }
        }

        let references = archive.attribute("Class-Path").map_err(damaged)?.unwrap_or_default();
        self.push_archive(archive);
        let directory = path.rsplit_once('/').map_or("", |(directory, _)| directory);
        let resolve = |reference: &str| {
            if reference.starts_with('/') { reference.to_owned() } else { format!("{directory}/{reference}") }
        };
        Ok(references.split_whitespace().map(resolve).collect())
    }

    fn push_archive(&mut self, archive: Archive<'a>) {
        let position = self.archives.len();
        for entry in archive.names() {
            for name in CLASS_DIRECTORIES.iter().filter_map(|directory| entry.strip_prefix(directory)) {
                self.archive_positions.entry(name.to_owned()).or_default().push(position);
            }
        }
        self.archives.push(archive);
    }

    fn read(&self, name: &str) -> Option<Cow<'a, [u8]>> {
        let in_archive = |archive: &Archive<'a>| {
            CLASS_DIRECTORIES.iter().find_map(|directory| archive.read(&format!("{directory}{name}")).ok()?)
        };
        let in_directory =
            |directory: &String| self.files.content(&format!("{directory}/{name}")).map(Cow::Borrowed);

        let positions = self.archive_positions.get(name).into_iter().flatten();
        let mut archives = positions.map(|position| &self.archives[*position]);
        archives.find_map(in_archive).or_else(|| self.directories.iter().find_map(in_directory))
    }

    fn contains(&self, name: &str) -> bool {
        self.nested_names.contains_key(name)
            || self.archive_positions.contains_key(name)
            || self
                .directories
                .iter()
                .any(|directory| self.files.find(&format!("{directory}/{name}")).is_some())
    }

    fn class(&self, name: &str) -> Option<Class> {
        let file = format!("{name}.class");
        Class::parse(&self.read(&file).or_else(|| self.read_nested(&file).map(Cow::Owned))?).ok()
    }

    fn read_nested(&self, name: &str) -> Option<Vec<u8>> {
        let (position, library) = self.nested_names.get(name)?;
        let library = self.archives[*position].read(library).ok()??;
        Some(Archive::parse(&library).ok()?.read(name).ok()??.into_owned())
    }

    /// Returns the latest Java that the main class, the classes that it uses, or their supertypes need, and which one.
    fn needed_java(&self, name: &str, main_class: &Class) -> (u16, String) {
        let mut needed = (main_class.java_version, "the main class".to_owned());
        let mut pending: Vec<_> = main_class.references.iter().cloned().collect();
        let mut visited = BTreeSet::from([name.to_owned()]);
        while let Some(name) = pending.pop() {
            let Some(class) = visited.insert(name.clone()).then(|| self.class(&name)).flatten() else {
                continue;
            };
            if class.java_version > needed.0 {
                needed = (class.java_version, name.replace('/', "."));
            }
            pending.extend(class.supertypes);
        }

        needed
    }
}

/// Adds the findings for an image whose command is `java`, and returns the application if it can be read.
pub(crate) fn check(
    target: &str,
    launch: &Launch,
    files: &FileSystem,
    findings: &mut Vec<Finding>,
) -> Option<Application> {
    let words = launch.words();
    let index = words.iter().position(|word| word.rsplit('/').next() == Some("java"));
    let start = index.and_then(|index| parse_arguments(&words[index + 1..]));
    let java = launch
        .program_paths(index.map_or("java", |index| words[index]))
        .iter()
        .find_map(|path| files.real_path(path));

    let Some(start) = start else {
        if java.is_some() {
            let rule = MAIN_CLASS.fix("start the application with java -jar FILE or java -cp PATH CLASS");
            findings.push(
                rule.finding(target, Status::Warn)
                    .with_current("not checked: the command does not show what java starts"),
            );
        }
        return None;
    };

    let mut class_path = ClassPath::new(files);
    let main_class = if java.is_some() {
        find_main_class(&start, launch, &mut class_path)
    } else {
        Err("java is not in the image".to_owned())
    };
    let name = match main_class {
        Ok(name) => name,
        Err(reason) => {
            findings.push(MAIN_CLASS.finding(target, Status::Fail).with_current(reason));
            return None;
        }
    };

    findings.push(MAIN_CLASS.finding(target, Status::Pass).with_current(name.replace('/', ".")));
    if let Some(class) = class_path.class(&name) {
        let version = java.and_then(|java| runtime_version(&java, files));
        findings.push(check_version(target, class_path.needed_java(&name, &class), version, &words));
        findings.push(check_dependencies(target, &name, &class_path));
    }

    let read = |name: &str| Some(String::from_utf8_lossy(&class_path.read(name)?).into_owned());
    Some(Application {
        settings: Settings::read(read, &launch.variables),
        is_spring_boot: class_path.contains(SPRING_BOOT_CLASS),
    })
}

/// Fills the class path, and returns the application's main class, such as `shop/Main`.
fn find_main_class(start: &Start, launch: &Launch, class_path: &mut ClassPath) -> Result<String, String> {
    let files = class_path.files;
    let mut added = BTreeSet::new();
    let names = match *start {
        Start::Jar(name) => {
            let path = launch.absolute(name);
            let file = files.find(&path).ok_or_else(|| format!("{name} is no file of the image"))?;
            if !file.permits(launch.user_id(), READ) {
                return Err(format!("the user {} may not read {name}", launch.user));
            }

            class_path.add_archive(&path, &mut added)?;
            let archive = class_path
                .archives
                .first()
                .ok_or_else(|| format!("{name} is not named as a jar or a war"))?;
            let attribute = |key| archive.attribute(key).map_err(|error| format!("{name}: {error}"));
            let launcher = attribute("Main-Class")?.ok_or_else(|| format!("{name} has no Main-Class"))?;

            // Spring Boot's launcher starts the application.
            [launcher].into_iter().chain(attribute("Start-Class")?).collect()
        }
        Start::Class { class_path: entries, name } => {
            let entries = entries.or(launch.variables.get("CLASSPATH").map(String::as_str)).unwrap_or(".");
            for entry in entries.split(':').map(|entry| launch.absolute(entry)) {
                let jars = entry
                    .strip_suffix("/*")
                    .map_or_else(|| vec![entry.clone()], |directory| files.jars_in(directory));
                for jar in &jars {
                    class_path.add_archive(jar, &mut added)?;
                }
                class_path.add_directory(entry);
            }
            vec![name.to_owned()]
        }
    };

    let mut main_class = String::new();
    for name in names {
        main_class = name.replace('.', "/");
        let file = format!("{main_class}.class");
        match class_path.read(&file) {
            Some(bytes) => drop(Class::parse(&bytes).map_err(|error| format!("{name}: {error}"))?),
            None if class_path.contains(&file) => {}
            None => return Err(format!("the main class {name} is not on the class path")),
        }
    }

    Ok(main_class)
}

/// Returns the version in the file `release` of the runtime that has this program.
fn runtime_version(java: &str, files: &FileSystem) -> Option<u16> {
    let home = java.strip_suffix("/bin/java")?;
    let release = [home, home.trim_end_matches("/jre")]
        .iter()
        .find_map(|home| files.content(&format!("{home}/release")))?;
    let version = std::str::from_utf8(release)
        .ok()?
        .lines()
        .find_map(|line| line.strip_prefix("JAVA_VERSION="))?
        .trim_matches('"');
    version.trim_prefix("1.").split(|c: char| !c.is_ascii_digit()).next()?.parse().ok()
}

fn check_version(
    target: &str,
    (needed, class): (u16, String),
    runtime_version: Option<u16>,
    words: &[&str],
) -> Finding {
    let is_integer_percentage =
        |word: &&&str| word.split_once("RAMPercentage=").is_some_and(|(_, value)| !value.contains('.'));
    if runtime_version == Some(8)
        && let Some(option) = words.iter().find(is_integer_percentage)
    {
        let rule = JAVA_VERSION.fix("write the percentage with a fraction, such as 60.0");
        return rule.finding(target, Status::Fail).with_current(format!("Java 8 rejects {option}"));
    }

    let finding = match runtime_version {
        Some(version) => JAVA_VERSION
            .pass_if(target, version >= needed)
            .with_current(format!("the image has Java {version}, and {class} needs {needed}")),
        None => JAVA_VERSION
            .finding(target, Status::Warn)
            .with_current(format!("the image's Java does not tell its version, and {class} needs {needed}")),
    };
    finding.with_expected(needed)
}

/// Follows the references of the main class through the application's own packages.
fn check_dependencies(target: &str, main_class: &str, class_path: &ClassPath) -> Finding {
    let vendor = |name: &str| {
        name.rsplit_once('/').map(|(package, _)| package.split('/').take(2).collect::<Vec<_>>().join("/"))
    };
    let own_vendor = vendor(main_class);
    let is_own = |name: &str| {
        vendor(name) == own_vendor
            || own_vendor.as_ref().is_some_and(|own| name.starts_with(&format!("{own}/")))
    };

    let mut pending = vec![main_class.to_owned()];
    let mut visited = BTreeSet::new();
    let mut missing = Vec::new();
    let mut is_needed_at_start = false;
    let mut has_library = false;
    while let Some(user) = pending.pop() {
        for name in class_path.class(&user).map_or_default(|class| class.references) {
            if RUNTIME_PACKAGES.iter().any(|package| name.starts_with(package))
                || !visited.insert(name.clone())
            {
                continue;
            }

            if !class_path.contains(&format!("{name}.class")) {
                is_needed_at_start |= user == main_class;
                missing.push(name.replace('/', "."));
            } else if is_own(&name) {
                pending.push(name);
            } else {
                has_library = true;
            }
        }
    }

    let Some(first) = missing.first() else { return DEPENDENCIES.finding(target, Status::Pass) };
    let status = if is_needed_at_start || !has_library { Status::Fail } else { Status::Warn };
    DEPENDENCIES
        .finding(target, status)
        .with_current(format!("missing classes: {}, such as {first}", missing.len()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_the_start_among_the_options_of_java() {
        let parse = |line: &'static str| parse_arguments(&line.split(' ').collect::<Vec<_>>());
        assert_eq!(parse("--add-opens a/b=c -jar -Xmx1g app.jar serve"), Some(Start::Jar("app.jar")));
        assert_eq!(
            parse("-cp lib/* shop.Main -jar x"),
            Some(Start::Class { class_path: Some("lib/*"), name: "shop.Main" })
        );
        assert!(
            ["-version", "@options shop.Main", "-cp @file shop.Main", "-p lib -m shop", "-jar *.jar"]
                .into_iter()
                .all(|line| parse(line).is_none())
        );
    }
}
