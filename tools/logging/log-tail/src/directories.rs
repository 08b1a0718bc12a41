//! Lists the files of logs. Each directory is read once per scan, however many logs it has.

use std::collections::{BTreeSet, HashMap};
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::{fs, io};

use crate::names::{self, Age, Scheme};
use crate::patterns;
use crate::segment::Inode;

/// The number of sibling directories that are searched for a moved file.
const MAX_SIBLINGS: usize = 64;

#[derive(Clone, Debug)]
pub(crate) struct ListedFile {
    pub(crate) age: Age,
    pub(crate) path: PathBuf,
    pub(crate) inode: Inode,
    /// Whether it is older than the file from which its scheme was learned.
    pub(crate) predates_log: bool,
}

impl ListedFile {
    /// Opens the file. If a rotation has given its name to another since the listing, it counts as not found.
    pub(crate) fn open(&self) -> io::Result<fs::File> {
        let file = fs::File::open(&self.path)?;
        let identity = Inode::from_metadata(&file.metadata()?).identity();
        if identity == self.inode.identity() { Ok(file) } else { Err(io::ErrorKind::NotFound.into()) }
    }
}

#[derive(Debug, Default)]
struct Listing {
    names: BTreeSet<String>,
    /// The rotated files, by the name of each log that they may belong to.
    rotated: HashMap<String, Vec<(Age, String)>>,
}

/// The files and subdirectories of a directory, for which each entry must be looked at.
#[derive(Debug, Default)]
struct Contents {
    files_by_identity: HashMap<Inode, PathBuf>,
    subdirectories: Vec<PathBuf>,
}

/// The directories that one scan has read.
#[derive(Debug, Default)]
pub(crate) struct Directories {
    listings: HashMap<PathBuf, Rc<Listing>>,
    contents: HashMap<PathBuf, Rc<Contents>>,
    /// What could not be read.
    pub(crate) errors: Vec<(PathBuf, io::Error)>,
}

impl Directories {
    /// Lists the active and the rotated files of a log, oldest first.
    pub(crate) fn files_of(
        &mut self,
        log: &Path,
        rotated_dirs: &[PathBuf],
        schemes: &[Scheme],
    ) -> Vec<ListedFile> {
        let directory = log.parent().unwrap_or(log);
        let name = names::file_name(log);
        let mut files = Vec::new();
        files.extend(self.listed_file(Age::Current, log.to_owned()));

        let other_directories = rotated_dirs.iter().map(|other| patterns::resolve(directory.join(other)));
        for directory in std::iter::once(directory.to_owned()).chain(other_directories) {
            for (age, name) in self.listing(&directory).rotated.get(name).into_iter().flatten() {
                files.extend(self.listed_file(age.clone(), directory.join(name)));
            }
        }

        for scheme in schemes {
            for path in self.paths_of(log, scheme) {
                files.extend(self.listed_file(Age::Current, path).map(|file| ListedFile {
                    age: Age::Modified(file.inode.modified_ns),
                    predates_log: file.inode.modified_ns < scheme.since_ns,
                    ..file
                }));
            }
        }

        let mut paths = BTreeSet::new();
        files.retain(|file| paths.insert(file.path.clone()));
        files.sort_by(|a, b| (&a.age, &a.path).cmp(&(&b.age, &b.path)));
        files
    }

    /// Returns the files into which a file of `log` may have been moved or copied: the one with its `identity`
    /// first, then those named after the log. They are in its directory, up to two levels below, or in a sibling.
    pub(crate) fn candidates(&mut self, log: &Path, identity: Inode) -> Vec<PathBuf> {
        let directory = log.parent().unwrap_or(log);
        let children = self.contents(directory).subdirectories.clone();
        let mut nearby = vec![directory.to_owned()];
        for child in children {
            nearby.extend(self.contents(&child).subdirectories.iter().cloned());
            nearby.push(child);
        }

        let siblings = directory.parent().map(|parent| self.contents(parent).subdirectories.clone());
        nearby
            .extend(siblings.into_iter().flatten().filter(|sibling| sibling != directory).take(MAX_SIBLINGS));

        let mut paths: Vec<_> = nearby
            .iter()
            .filter_map(|near| self.contents(near).files_by_identity.get(&identity).cloned())
            .collect();
        for near in &nearby {
            let named = self.names_with_prefix(near, names::stem(names::file_name(log)));
            // In another directory, the same name is another log.
            paths.extend(named.into_iter().filter(|path| path.file_name() != log.file_name()));
        }
        paths
    }

    fn paths_of(&mut self, log: &Path, scheme: &Scheme) -> Vec<PathBuf> {
        let directory_shape = |directory: &Path| names::without_numbers(names::file_name(directory));
        // Log4j starts a subdirectory for each month.
        let is_dated =
            scheme.directory.parent() == log.parent() && directory_shape(&scheme.directory).contains('#');
        let mut directories = vec![scheme.directory.clone()];
        if is_dated && let Some(parent) = scheme.directory.parent() {
            directories.clone_from(&self.contents(parent).subdirectories);
            directories.retain(|directory| directory_shape(directory) == directory_shape(&scheme.directory));
        }

        let paths =
            directories.iter().flat_map(|directory| self.names_with_prefix(directory, scheme.prefix()));
        paths.filter(|path| scheme.matches(log, names::file_name(path))).collect()
    }

    fn names_with_prefix(&mut self, directory: &Path, prefix: &str) -> Vec<PathBuf> {
        let listing = self.listing(directory);
        let names = listing.names.range(prefix.to_owned()..).take_while(|name| name.starts_with(prefix));
        names.map(|name| directory.join(name)).collect()
    }

    fn listed_file(&mut self, age: Age, path: PathBuf) -> Option<ListedFile> {
        match fs::metadata(&path) {
            Ok(metadata) if metadata.is_file() => {
                return Some(ListedFile {
                    age,
                    path,
                    inode: Inode::from_metadata(&metadata),
                    predates_log: false,
                });
            }
            // A file that was renamed after the listing is found by the next scan.
            Err(error) if error.kind() != io::ErrorKind::NotFound => self.errors.push((path, error)),
            _ => {}
        }

        None
    }

    fn listing(&mut self, directory: &Path) -> Rc<Listing> {
        let errors = &mut self.errors;
        let read = || {
            let mut on_error = |path: &Path, error: &io::Error| {
                errors.push((path.to_owned(), io::Error::other(error.to_string())));
            };
            let mut listing = Listing::default();
            for name in
                patterns::entry_names(directory, &mut on_error).into_iter().flat_map(OsString::into_string)
            {
                for (log, age) in names::possible_logs(&name) {
                    listing.rotated.entry(log).or_default().push((age, name.clone()));
                }
                listing.names.insert(name);
            }

            Rc::new(listing)
        };
        Rc::clone(self.listings.entry(directory.to_owned()).or_insert_with(read))
    }

    fn contents(&mut self, directory: &Path) -> Rc<Contents> {
        let read = || {
            let mut contents = Contents::default();
            for entry in fs::read_dir(directory).into_iter().flatten().flatten() {
                match entry.metadata() {
                    Ok(metadata) if metadata.is_dir() => {
                        // A directory that cannot be read is not worth a warning in a search.
                        if fs::read_dir(entry.path()).is_ok() {
                            contents.subdirectories.push(entry.path());
                        }
                    }
                    Ok(metadata) if metadata.is_file() => {
                        contents
                            .files_by_identity
                            .insert(Inode::from_metadata(&metadata).identity(), entry.path());
                    }
                    _ => {}
                }
            }

            Rc::new(contents)
        };
        Rc::clone(self.contents.entry(directory.to_owned()).or_insert_with(read))
    }
}
