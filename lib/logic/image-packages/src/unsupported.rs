//! Recognizes package lists in unsupported formats, so that an image with one is not reported as clean.

/// The names of unsupported lock files, each with its package manager.
const LOCK_FILES: [(&str, &str); 17] = [
    ("Cartfile.resolved", "Carthage"),
    ("Gopkg.lock", "dep for Go"),
    ("Package.resolved", "Swift"),
    ("Podfile.lock", "CocoaPods"),
    ("cabal.project.freeze", "Cabal for Haskell"),
    ("conan.lock", "Conan for C and C++"),
    ("conda-lock.yml", "conda"),
    ("deno.lock", "Deno"),
    ("glide.lock", "Glide for Go"),
    ("mix.lock", "Mix for Elixir"),
    ("paket.lock", "Paket for .NET"),
    ("pixi.lock", "Pixi"),
    ("pubspec.lock", "Dart"),
    ("rebar.lock", "Rebar for Erlang"),
    ("renv.lock", "renv for R"),
    ("shard.lock", "Crystal"),
    ("stack.yaml.lock", "Stack for Haskell"),
];

/// Returns the package manager that writes an unsupported lock file of this name.
pub(crate) fn lock_file_tool(name: &str) -> Option<&'static str> {
    LOCK_FILES.iter().find(|(file_name, _)| *file_name == name).map(|(_, tool)| *tool)
}
