//! Fuzzes the parsers of what apt and dnf print, and of the hosts in their sources.
#![no_main]

use node::package_manager::{CONTAINERD_PACKAGES, output, sources};

libfuzzer_sys::fuzz_target!(|text: &str| {
    let offers = output::offers(text);
    output::newest(&offers, &CONTAINERD_PACKAGES, output::upstream_version(text).as_ref());
    output::held_packages(text);
    output::dnf_updates(text);
    output::is_locked(text);
    assert!(output::apt_simulation(text, true).len() <= output::apt_simulation(text, false).len());
    assert!(
        output::cause(text, text)
            .into_iter()
            .chain(output::fetch_warning(text))
            .all(|line| !line.contains('\n'))
    );
    assert!(sources::hosts(text).all(|host| !host.contains(['"', ';', '@', ' '])));
});
