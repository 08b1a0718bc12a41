//! Go's modules, by what its linker leaves in every executable.
//!
//! ```text
//! "\xff Go buildinf:", u8 bytes of a pointer, u8 flags
//! flag 2 (from Go 1.18): at 32 two texts, each with its length before it as a varint
//! else: at 16 a pointer to a text's pointer and length, at 24 another; flag 1: big end first
//! ```
//!
//! The first text is Go's version, the second what `go version -m` prints,
//! between marks of 16 bytes.

use image_records::{Package, UnreadableFile};
use object::{Object, ObjectSection, ObjectSegment};
use records::PackageType;

use crate::bytes::{Order, u32_at};
use crate::told::Told;
use crate::{package, wanted};

/// What begins it, at a place that 16 divides.
pub(crate) const MAGIC: &[u8] = b"\xff Go buildinf:";
/// How much of a file after [`MAGIC`] holds the texts. Kubernetes' are below 100 KB.
pub(crate) const TEXT_BYTES: usize = 4 << 20;
const MARK: usize = 16;

/// What was built from what.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Built {
    go: String,
    modules: String,
}

/// The texts that follow [`MAGIC`] in the file itself; `None` if there are none.
pub(crate) fn inline(info: &[u8]) -> Option<Built> {
    if !info.starts_with(MAGIC) || info.get(15)? & 2 == 0 {
        return None;
    }
    let (go, rest) = counted(info.get(32..)?)?;
    let (modules, _) = counted(rest)?;
    built(go, modules)
}

/// Whether what follows [`MAGIC`] points elsewhere, as before Go 1.18.
pub(crate) fn points(info: &[u8]) -> bool {
    info.starts_with(MAGIC)
        && info.get(15).is_some_and(|flags| flags & 2 == 0)
        && matches!(info.get(14), Some(4 | 8))
}

fn counted(bytes: &[u8]) -> Option<(&[u8], &[u8])> {
    let mut length = 0_usize;
    for (index, &byte) in bytes.iter().take(5).enumerate() {
        length |= usize::from(byte & 0x7f) << (7 * index);
        if byte < 0x80 {
            return bytes.get(index + 1..)?.split_at_checked(length);
        }
    }
    None
}

fn built(go: &[u8], modules: &[u8]) -> Option<Built> {
    let go = std::str::from_utf8(go).ok().filter(|go| go.starts_with("go") || go.starts_with("devel"))?;
    let marked = modules.len() > 2 * MARK && modules[modules.len() - MARK - 1] == b'\n';
    let modules = if marked { &modules[MARK..modules.len() - MARK] } else { &[] };
    Some(Built { go: go.to_owned(), modules: String::from_utf8_lossy(modules).into_owned() })
}

/// The texts an executable of before Go 1.18 points to; `None` if it is none.
pub(crate) fn pointed(file: &[u8]) -> Option<Built> {
    let file = object::File::parse(file).ok()?;
    let info = match file.section_by_name(".go.buildinfo") {
        Some(section) => section.data().ok()?,
        // Where sections were removed, it begins what can be written to.
        None => file.segments().find(|segment| segment.permissions().writable())?.data().ok()?,
    };
    let start = memchr::memmem::find(info, MAGIC)?;
    let info = info.get(start..)?;
    if !points(info) {
        return inline(info);
    }
    let (wide, order) = (info[14] == 8, if info[15] & 1 == 1 { Order::Big } else { Order::Little });
    let pointer = |bytes: &[u8], offset: usize| {
        let word = |offset| u32_at(bytes, offset, order).map(u64::from);
        match (wide, order) {
            (false, _) => word(offset),
            (true, Order::Big) => Some(word(offset)? << 32 | word(offset + 4)?),
            (true, Order::Little) => Some(word(offset + 4)? << 32 | word(offset)?),
        }
    };
    let bytes = usize::from(info[14]);
    let memory = |address: u64, length: usize| {
        file.segments().find_map(|segment| segment.data_range(address, length as u64).ok().flatten())
    };
    let text = |at: usize| {
        let head = memory(pointer(info, at)?, 2 * bytes)?;
        let length = usize::try_from(pointer(head, bytes)?).ok().filter(|&length| length <= TEXT_BYTES)?;
        memory(pointer(head, 0)?, length)
    };
    built(text(16)?, text(16 + bytes).unwrap_or_default())
}

/// What a program was built from. One that was built without modules says only what it is.
pub(crate) fn told(path: &str, built: &Built) -> Told {
    let mut packages = packages(path, built);
    let field =
        |name: &str| built.modules.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix('\t'));
    let main = field("path");
    // Programs of Go itself, and single files, are made of its library alone.
    let is_go =
        path.rsplit('/').nth(1) == Some("bin") && path.contains("/go/") || path.contains("/pkg/tool/");
    let is_plain = main.map_or(is_go, |main| !main.split('/').next().is_some_and(|host| host.contains('.')));
    if packages.len() > 1 || is_plain {
        return Told { packages, ..Told::default() };
    }
    if let Some((module, version)) =
        main.and_then(|main| Some((module(main)?, linked_version(&built.modules)?)))
    {
        packages.push(wanted(PackageType::Golang, module, &version, path));
    }
    let what = main.map(|main| format!(" {main}")).unwrap_or_default();
    let why = format!("a Go program{what} built without modules: it does not list its packages");
    let unread = vec![UnreadableFile { location: path.to_owned(), why }];
    Told { packages, unread, ..Told::default() }
}

/// The module of a main package, where its host tells how long the module's name is.
fn module(main: &str) -> Option<&str> {
    let parts = match main.split('/').next()? {
        "github.com" | "gitlab.com" | "bitbucket.org" | "golang.org" => 3,
        "k8s.io" | "sigs.k8s.io" | "go.etcd.io" => 2,
        _ => return None,
    };
    let end = main.match_indices('/').nth(parts - 1).map_or(main.len(), |(end, _)| end);
    Some(&main[..end])
}

/// The version that whoever built a program gave the linker: `-X main.version=1.2.3`.
fn linked_version(settings: &str) -> Option<String> {
    let flags = settings.lines().find_map(|line| line.strip_prefix("build\t-ldflags="))?;
    let mut words = flags.split([' ', '"', '\'', '\\']);
    let version = words.find_map(|word| {
        let (variable, value) = word.split_once('=')?;
        let name = variable.rsplit('.').next()?;
        name.eq_ignore_ascii_case("version").then(|| value.trim_start_matches('v'))
    })?;
    version.starts_with(|first: char| first.is_ascii_digit()).then(|| format!("v{version}"))
}

/// Go's standard library, the program's own module and those it uses.
fn packages(path: &str, built: &Built) -> Vec<Package> {
    let go = built.go.split(' ').next().unwrap_or_default();
    let mut packages =
        vec![package(PackageType::Golang, "stdlib", go.strip_prefix("go").unwrap_or(go), path)];
    for line in built.modules.lines() {
        let mut words = line.split('\t');
        let (Some(word), Some(name)) = (words.next(), words.next()) else { continue };
        let version = words.next().filter(|version| !version.is_empty());
        match word {
            "mod" | "dep" => {
                packages.push(package(PackageType::Golang, name, version.unwrap_or("(devel)"), path));
            }
            "=>" => {
                if let Some(replaced) = packages.pop() {
                    packages.push(replacement(&replaced, name, version));
                }
            }
            _ => {}
        }
    }
    packages
}

/// What a module was replaced with: another one, or a folder, whose content is
/// somebody's own version of the module.
pub(crate) fn replacement(replaced: &Package, name: &str, version: Option<&str>) -> Package {
    let is_folder = name.starts_with(['.', '/']);
    let version = version.filter(|_| !is_folder).unwrap_or("(devel)");
    let new = if is_folder { &replaced.name } else { name };
    let mut package = package(PackageType::Golang, new, version, &replaced.location);
    let target = if is_folder { name.to_owned() } else { format!("{name} {version}") };
    package.replace = Some(format!("{} {} => {target}", replaced.name, replaced.version));
    package
}

#[cfg(test)]
mod tests {
    use super::*;

    const MODULES: &str = "path\texample.com/app\nmod\texample.com/app\t(devel)\t\n\
        dep\tgithub.com/a/b\tv1.2.3\th1:x=\n\
        dep\texample.com/dep\tv1.0.0\n=>\t../dep\t(devel)\t\n\
        dep\tgithub.com/old/c\tv1.0.0\n=>\tgithub.com/fork/c\tv1.1.0\th1:y=\n\
        build\t-compiler=gc\n";

    fn info(go: &str, modules: &str) -> Vec<u8> {
        let marked = format!("{}{modules}{}", "0".repeat(16), "1".repeat(16));
        let mut info = [MAGIC, &[8, 2], &[0; 16]].concat();
        for text in [go, &marked] {
            let length = text.len();
            info.extend([u8::try_from(length & 0x7f).unwrap() | 0x80, u8::try_from(length >> 7).unwrap()]);
            info.extend(text.as_bytes());
        }
        info
    }

    #[test]
    fn modules_the_standard_library_and_what_was_replaced_are_listed() {
        let built = inline(&info("go1.19.8", MODULES)).unwrap();
        let packages = packages("bin/app", &built);
        let seen: Vec<_> = packages
            .iter()
            .map(|p| (p.name.as_str(), p.version.as_str(), p.replace.as_deref().unwrap_or("-")))
            .collect();
        assert_eq!(
            seen,
            [
                ("stdlib", "1.19.8", "-"),
                ("example.com/app", "(devel)", "-"),
                ("github.com/a/b", "v1.2.3", "-"),
                ("example.com/dep", "(devel)", "example.com/dep v1.0.0 => ../dep"),
                ("github.com/fork/c", "v1.1.0", "github.com/old/c v1.0.0 => github.com/fork/c v1.1.0"),
            ]
        );
        assert_eq!(packages[4].purl, "pkg:golang/github.com/fork/c@v1.1.0");
    }

    #[test]
    fn a_program_without_modules_is_told_unless_it_is_go_s_own() {
        let mut plain = [MAGIC, &[8, 2], &[0; 16]].concat();
        plain.extend(b"\x08go1.19.8\0");
        let old = inline(&plain).unwrap();
        for (path, unread) in
            [("bin/app", 1), ("usr/local/go/bin/gofmt", 0), ("usr/local/go/pkg/tool/x/vet", 0)]
        {
            let told = told(path, &old);
            assert_eq!((told.packages.len(), told.unread.len()), (1, unread), "{path}");
        }
        for (main, unread) in [("cmd/go", 0), ("command-line-arguments", 0), ("example.com/a/cmd/a", 1)] {
            let built = inline(&info("go1.21.0", &format!("path\t{main}\nbuild\t-compiler=gc\n"))).unwrap();
            assert_eq!(told("bin/a", &built).unread.len(), unread, "{main}");
        }
        assert_eq!(told("bin/app", &inline(&info("go1.19.8", MODULES)).unwrap()).unread, []);
    }

    #[test]
    fn a_program_without_modules_is_judged_by_what_the_linker_was_given() {
        let modules = "path\tgithub.com/a/b/cmd/b\nbuild\t-ldflags=\"-w -X \\\"github.com/a/b/info.Version=v1.2.3\\\"\"\n";
        let told = told("bin/b", &inline(&info("go1.21.0", modules)).unwrap());
        assert_eq!(told.packages[1].purl, "pkg:golang/github.com/a/b@v1.2.3");
        assert_eq!(told.unread.len(), 1);
    }

    #[test]
    fn what_only_looks_like_it_is_none() {
        let whole = info("go1.19.8", MODULES);
        for end in 0..whole.len() {
            assert_eq!(inline(&whole[..end]), None, "{end}");
        }
        assert_eq!(inline(&info("hello", MODULES)), None);
    }
}
