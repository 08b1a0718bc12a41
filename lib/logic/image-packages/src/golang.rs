//! Reads the module list from the build information that Go's linker embeds in every executable.
//!
//! ```text
//! "\xff Go buildinf:", u8 pointer size, u8 flags
//! flag 2 (from Go 1.18): at offset 32, two strings, each prefixed with its varint length
//! else: at offsets 16 and 24, pointers to string headers (pointer, length); flag 1: big-endian
//! ```
//!
//! The first string is the Go version. The second is the output of `go version -m`, between 16-byte
//! sentinels.

use std::collections::BTreeSet;

use delivery_records::{Package, PackageType, UnreadableFile};
use object::{Object, ObjectSection, ObjectSegment};

use crate::bytes::{ByteOrder, u32_at};
use crate::file_scan::FileScan;
use crate::{locked_package, new_package};

/// The marker at the start of the build information, which is aligned to 16 bytes.
pub(crate) const BUILD_INFO_MAGIC: &[u8] = b"\xff Go buildinf:";
/// The most bytes to read for the build information's strings. Those of Kubernetes are below 100 KB.
pub(crate) const MAX_BUILD_INFO_BYTES: usize = 4 << 20;
const SENTINEL_BYTES: usize = 16;
const POINTER_SIZE_OFFSET: usize = 14;
const FLAGS_OFFSET: usize = 15;
const FLAG_BIG_ENDIAN: u8 = 1;
const FLAG_INLINE_STRINGS: u8 = 2;

/// The Go version and module list of an executable.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct BuildInfo {
    go_version: String,
    modules: String,
}

/// Parses build information whose strings directly follow [`BUILD_INFO_MAGIC`] (Go 1.18 and later); `None` if
/// they do not.
pub(crate) fn parse_inline(info: &[u8]) -> Option<BuildInfo> {
    if !info.starts_with(BUILD_INFO_MAGIC) || info.get(FLAGS_OFFSET)? & FLAG_INLINE_STRINGS == 0 {
        return None;
    }
    let (go_version, after_version) = split_length_prefixed(info.get(32..)?)?;
    let (modules, _) = split_length_prefixed(after_version)?;
    decode_build_info(go_version, modules)
}

/// Whether the build information holds pointers to its strings, as before Go 1.18.
pub(crate) fn uses_pointers(info: &[u8]) -> bool {
    info.starts_with(BUILD_INFO_MAGIC)
        && info.get(FLAGS_OFFSET).is_some_and(|flags| flags & FLAG_INLINE_STRINGS == 0)
        && matches!(info.get(POINTER_SIZE_OFFSET), Some(4 | 8))
}

fn split_length_prefixed(bytes: &[u8]) -> Option<(&[u8], &[u8])> {
    let mut length = 0_usize;
    for (index, &byte) in bytes.iter().take(5).enumerate() {
        length |= usize::from(byte & 0x7f) << (7 * index);
        if byte < 0x80 {
            return bytes.get(index + 1..)?.split_at_checked(length);
        }
    }
    None
}

fn decode_build_info(go_version: &[u8], modules: &[u8]) -> Option<BuildInfo> {
    let go_version = std::str::from_utf8(go_version)
        .ok()
        .filter(|go_version| go_version.starts_with("go") || go_version.starts_with("devel"))?;
    let has_sentinels =
        modules.len() > 2 * SENTINEL_BYTES && modules[modules.len() - SENTINEL_BYTES - 1] == b'\n';
    let modules = if has_sentinels { &modules[SENTINEL_BYTES..modules.len() - SENTINEL_BYTES] } else { &[] };
    Some(BuildInfo {
        go_version: go_version.to_owned(),
        modules: String::from_utf8_lossy(modules).into_owned(),
    })
}

/// Reads the build information from a complete executable, following the pointers that Go used before 1.18.
/// Returns `None` if it is not a Go executable.
pub(crate) fn parse_executable(file: &[u8]) -> Option<BuildInfo> {
    let file = object::File::parse(file).ok()?;
    let info_bytes = match file.section_by_name(".go.buildinfo") {
        Some(section) => section.data().ok()?,
        // Without section headers, the build information is at the start of the writable segment.
        None => file.segments().find(|segment| segment.permissions().writable())?.data().ok()?,
    };
    let start = memchr::memmem::find(info_bytes, BUILD_INFO_MAGIC)?;
    let info_bytes = info_bytes.get(start..)?;
    if !uses_pointers(info_bytes) {
        return parse_inline(info_bytes);
    }

    let is_64_bit = info_bytes[POINTER_SIZE_OFFSET] == 8;
    let order =
        if info_bytes[FLAGS_OFFSET] & FLAG_BIG_ENDIAN == 0 { ByteOrder::Little } else { ByteOrder::Big };
    let read_pointer = |bytes: &[u8], offset: usize| {
        let word = |offset| u32_at(bytes, offset, order).map(u64::from);
        match (is_64_bit, order) {
            (false, _) => word(offset),
            (true, ByteOrder::Big) => Some(word(offset)? << 32 | word(offset + 4)?),
            (true, ByteOrder::Little) => Some(word(offset + 4)? << 32 | word(offset)?),
        }
    };

    let pointer_size = usize::from(info_bytes[POINTER_SIZE_OFFSET]);
    let read_memory = |address: u64, length: usize| {
        file.segments().find_map(|segment| segment.data_range(address, length as u64).ok().flatten())
    };
    let read_string = |offset: usize| {
        let string_header = read_memory(read_pointer(info_bytes, offset)?, 2 * pointer_size)?;
        let length = usize::try_from(read_pointer(string_header, pointer_size)?)
            .ok()
            .filter(|&length| length <= MAX_BUILD_INFO_BYTES)?;
        read_memory(read_pointer(string_header, 0)?, length)
    };
    decode_build_info(read_string(16)?, read_string(16 + pointer_size).unwrap_or_default())
}

/// Converts build information to packages. A program built without modules does not list its dependencies,
/// and is reported as unread.
pub(crate) fn scan_build_info(path: &str, build_info: &BuildInfo) -> FileScan {
    let mut packages = list_packages(path, build_info);
    let field =
        |name: &str| build_info.modules.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix('\t'));
    let main_package = field("path");

    // The Go toolchain's programs and single-file programs use only the standard library.
    let is_toolchain =
        path.rsplit('/').nth(1) == Some("bin") && path.contains("/go/") || path.contains("/pkg/tool/");
    let is_stdlib_only = main_package.map_or(is_toolchain, |main_package| {
        !main_package.split('/').next().is_some_and(|host| host.contains('.'))
    });
    // The first package is the standard library.
    let has_modules = packages.len() > 1;
    if has_modules || is_stdlib_only {
        return FileScan { packages, ..FileScan::default() };
    }

    if let Some((module, version)) = main_package.and_then(|main_package| {
        let module = module_of_main_package(main_package)?;
        Some((module, ldflags_version(&build_info.modules, module)?))
    }) {
        packages.push(locked_package(PackageType::Golang, module, &version, path));
    }

    let main_suffix = main_package.map_or_default(|main_package| format!(" {main_package}"));
    let reason = format!("a Go program{main_suffix} built without modules: it does not list its packages");
    let unread = vec![UnreadableFile { location: path.to_owned(), why: reason }];
    FileScan { packages, unread, ..FileScan::default() }
}

/// Derives the module path from the main package's path, for hosts whose module paths have a known depth.
fn module_of_main_package(main: &str) -> Option<&str> {
    let module_depth = match main.split('/').next()? {
        "github.com" | "gitlab.com" | "bitbucket.org" | "golang.org" => 3,
        "k8s.io" | "sigs.k8s.io" | "go.etcd.io" => 2,
        _ => return None,
    };
    let end = main.match_indices('/').nth(module_depth - 1).map_or(main.len(), |(end, _)| end);
    Some(&main[..end])
}

/// Returns the version of `module` that was passed to the linker, as in `-X main.version=1.2.3`; `None` if
/// equally likely variables disagree.
fn ldflags_version(settings: &str, module: &str) -> Option<String> {
    const VARIABLES: [&str; 6] =
        ["version", "ver", "appversion", "buildversion", "gitversion", "releaseversion"];

    let flags = settings.lines().find_map(|line| line.strip_prefix("build\t-ldflags="))?;
    let candidate = |word: &'_ str| {
        let (symbol, value) = word.trim_prefix("-X=").split_once('=')?;
        let (package, variable) = symbol.rsplit_once('.')?;
        let value = value.trim_prefix('v');
        let is_version = value.split_once('.').is_some_and(|(major, _)| major.parse::<u32>().is_ok());
        let is_own =
            package.strip_prefix(module).is_some_and(|rest| rest.is_empty() || rest.starts_with('/'));
        let is_about_the_build =
            matches!(package.rsplit('/').next()?, "version" | "build" | "buildinfo" | "cmd");

        // A variable in another module's package is that module's version, unless the package exists to hold one.
        let rank = match (package == "main", is_own, is_about_the_build) {
            (true, ..) => 0,
            (_, true, true) => 1,
            (_, true, false) => 2,
            (_, false, true) => 3,
            (_, false, false) => return None,
        };
        if is_version && VARIABLES.contains(&variable.to_lowercase().as_str()) {
            Some((rank, format!("v{value}")))
        } else {
            None
        }
    };
    let candidates: BTreeSet<_> = flags.split([' ', '"', '\'', '\\']).filter_map(candidate).collect();
    let mut candidates = candidates.into_iter();
    let (rank, version) = candidates.next()?;
    if candidates.next().is_none_or(|(next_rank, _)| next_rank != rank) { Some(version) } else { None }
}

/// Returns the standard library, the main module and its dependencies.
fn list_packages(path: &str, build_info: &BuildInfo) -> Vec<Package> {
    let go_version = build_info.go_version.split(' ').next().unwrap_or_default();
    let mut packages = vec![new_package(
        PackageType::Golang,
        "stdlib",
        go_version.strip_prefix("go").unwrap_or(go_version),
        path,
    )];
    for line in build_info.modules.lines() {
        let mut module_columns = line.split('\t');
        let (Some(keyword), Some(name)) = (module_columns.next(), module_columns.next()) else { continue };
        let version = module_columns.next().filter(|version| !version.is_empty());

        match keyword {
            // Go records no version for a build from a checkout, or a pseudo-version if it has no tags.
            "mod"
                if version.is_none_or(|version| version == "(devel)" || version.starts_with("v0.0.0-"))
                    && let Some(version) = ldflags_version(&build_info.modules, name) =>
            {
                packages.push(locked_package(PackageType::Golang, name, &version, path));
            }
            "mod" | "dep" => {
                packages.push(new_package(PackageType::Golang, name, version.unwrap_or("(devel)"), path));
            }
            "=>" => {
                if let Some(replaced_module) = packages.pop() {
                    packages.push(apply_replacement(&replaced_module, name, version));
                }
            }
            _ => {}
        }
    }

    packages
}

/// Applies a `replace` directive. The target is another module, or a local directory with a modified copy of
/// the same module.
pub(crate) fn apply_replacement(replaced: &Package, name: &str, version: Option<&str>) -> Package {
    let is_local_dir = name.starts_with(['.', '/']);
    let version = version.filter(|_| !is_local_dir).unwrap_or("(devel)");
    let module = if is_local_dir { &replaced.name } else { name };
    let mut package = new_package(PackageType::Golang, module, version, &replaced.location);
    let target = if is_local_dir { name.to_owned() } else { format!("{name} {version}") };
    package.replace = Some(format!("{} {} => {target}", replaced.name, replaced.version));
    package
}

#[cfg(test)]
mod tests {
    use super::*;

    const MODULE_LIST: &str = "path\texample.com/app\nmod\texample.com/app\t(devel)\t\n\
        dep\tgithub.com/a/b\tv1.2.3\th1:x=\n\
        dep\texample.com/dep\tv1.0.0\n=>\t../dep\t(devel)\t\n\
        dep\tgithub.com/old/c\tv1.0.0\n=>\tgithub.com/fork/c\tv1.1.0\th1:y=\n\
        build\t-compiler=gc\n";

    fn encode_build_info(go_version: &str, modules: &str) -> Vec<u8> {
        let with_sentinels = format!("{}{modules}{}", "0".repeat(16), "1".repeat(16));
        let mut info_bytes = [BUILD_INFO_MAGIC, &[8, 2], &[0; 16]].concat();
        for text in [go_version, &with_sentinels] {
            let length = text.len();
            info_bytes
                .extend([u8::try_from(length & 0x7f).unwrap() | 0x80, u8::try_from(length >> 7).unwrap()]);
            info_bytes.extend(text.as_bytes());
        }
        info_bytes
    }

    #[test]
    fn lists_the_standard_library_modules_and_replacements() {
        let build_info = parse_inline(&encode_build_info("go1.19.8", MODULE_LIST)).unwrap();
        let packages = list_packages("bin/app", &build_info);
        let actual: Vec<_> = packages
            .iter()
            .map(|p| (p.name.as_str(), p.version.as_str(), p.replace.as_deref().unwrap_or("-")))
            .collect();
        assert_eq!(
            actual,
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
    fn reports_a_program_without_modules_unless_it_uses_only_the_standard_library() {
        let mut info_without_modules = [BUILD_INFO_MAGIC, &[8, 2], &[0; 16]].concat();
        info_without_modules.extend(b"\x08go1.19.8\0");
        let gopath_build_info = parse_inline(&info_without_modules).unwrap();
        for (path, unread) in
            [("bin/app", 1), ("usr/local/go/bin/gofmt", 0), ("usr/local/go/pkg/tool/x/vet", 0)]
        {
            let scan = scan_build_info(path, &gopath_build_info);
            assert_eq!((scan.packages.len(), scan.unread.len()), (1, unread), "{path}");
        }

        for (main, unread) in [("cmd/go", 0), ("command-line-arguments", 0), ("example.com/a/cmd/a", 1)] {
            let build_info =
                parse_inline(&encode_build_info("go1.21.0", &format!("path\t{main}\nbuild\t-compiler=gc\n")))
                    .unwrap();
            assert_eq!(scan_build_info("bin/a", &build_info).unread.len(), unread, "{main}");
        }

        assert_eq!(
            scan_build_info("bin/app", &parse_inline(&encode_build_info("go1.19.8", MODULE_LIST)).unwrap())
                .unread,
            []
        );
    }

    #[test]
    fn takes_the_version_from_linker_flags_without_modules() {
        let modules = "path\tgithub.com/a/b/cmd/b\nbuild\t-ldflags=\"-w -X \\\"github.com/a/b/info.Version=v1.2.3\\\"\"\n";
        let scan = scan_build_info("bin/b", &parse_inline(&encode_build_info("go1.21.0", modules)).unwrap());
        assert_eq!(scan.packages[1].purl, "pkg:golang/github.com/a/b@v1.2.3");
        assert_eq!(scan.unread.len(), 1);
    }

    #[test]
    fn main_module_without_a_version_takes_the_one_set_at_link_time() {
        for (recorded, flags, expected) in [
            ("(devel)", "-s -X main.version=1.2.3", "v1.2.3"),
            ("v0.0.0-20260101000000-0123456789ab", "-X=example.com/app/version.GitVersion=v1.2.3", "v1.2.3"),
            ("(devel)", "-X 'example.com/common/version.Version=2.0.1' -X main.goVersion=1.23.4", "v2.0.1"),
            (
                "(devel)",
                "-X example.com/app/etcd.Version=3.5.0 -X example.com/app/build.Version=1.0.0",
                "v1.0.0",
            ),
            ("(devel)", "-X example.com/app/a.Version=1.0.0 -X example.com/app/b.Version=2.0.0", "(devel)"),
            ("(devel)", "-X example.com/client.Version=4.0.0 -X main.version=123abcd", "(devel)"),
            ("v1.0.0", "-X main.version=9.9.9", "v1.0.0"),
        ] {
            let modules = format!("mod\texample.com/app\t{recorded}\t\nbuild\t-ldflags=\"{flags}\"\n");
            let build_info = parse_inline(&encode_build_info("go1.23.4", &modules)).unwrap();
            assert_eq!(list_packages("bin/app", &build_info)[1].version, expected, "{flags}");
        }
    }

    #[test]
    fn rejects_truncated_or_invalid_build_info() {
        let complete_info = encode_build_info("go1.19.8", MODULE_LIST);
        for end in 0..complete_info.len() {
            assert_eq!(parse_inline(&complete_info[..end]), None, "{end}");
        }
        assert_eq!(parse_inline(&encode_build_info("hello", MODULE_LIST)), None);
    }
}
