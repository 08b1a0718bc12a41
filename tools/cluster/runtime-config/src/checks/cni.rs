//! Checks that containerd looks for CNI plugins and their configuration where Calico installs them.

use std::path::Path;

use records::Status;

use super::{Checker, Edit, quoted};
use crate::config::{Node, RUNTIME_PLUGIN};

const BIN_DIR: &str = "/opt/cni/bin";
const CONF_DIR: &str = "/etc/cni/net.d";

pub(super) fn check(checker: &mut Checker) {
    let section = checker.config.cri(RUNTIME_PLUGIN);
    check_bin_dir(checker, section);
    let keys = ["cni", "conf_dir"];
    if checker.desired.has_calico
        && section.string(&keys).is_some_and(|directory| Path::new(directory) != Path::new(CONF_DIR))
    {
        let reason = "Calico writes its configuration to /etc/cni/net.d: the node stays NotReady";
        checker.fail("cni-conf", reason, section.get(&keys)).want(CONF_DIR).fix("remove the line");
    }
}

fn check_bin_dir(checker: &mut Checker, section: &Node) {
    const CHECK: &str = "cni-bin";
    const REASON: &str = "Calico installs its programs to /opt/cni/bin: pods stay in ContainerCreating";

    let has_lists = checker.release.has_cni_bin_dirs();
    let list = if has_lists { section.get(&["cni", "bin_dirs"]) } else { None };
    let single =
        section.get(&["cni", "bin_dir"]).filter(|node| !has_lists || node.nonempty_string(&[]).is_some());

    // `bin_dir` takes the place of a list that is empty or the default.
    if single.is_some() && list.is_some_and(|list| !matches!(list.strings()[..], [] | [BIN_DIR])) {
        let reason = "bin_dir and bin_dirs exclude each other: the CRI plugin does not load";
        checker.fail(CHECK, reason, single).fix("remove bin_dir");
        return;
    }

    let is_right = |directory: &str| Path::new(directory) == Path::new(BIN_DIR);
    let finding = match (single, list) {
        (Some(node), _) if !node.string(&[]).is_some_and(is_right) => {
            checker.require(CHECK, REASON, RUNTIME_PLUGIN, &["cni", "bin_dir"], &quoted(BIN_DIR))
        }
        (None, Some(node)) if !node.strings().into_iter().any(is_right) => {
            // A migrated `bin_dir` is a list here, but a string in its file.
            if node.file > 0 || node.keys().ends_with(&["bin_dir"]) {
                checker.require(CHECK, REASON, RUNTIME_PLUGIN, &["cni", "bin_dirs"], &quoted(BIN_DIR))
            } else {
                let edit = Edit::Push(node.path.clone(), BIN_DIR.to_owned());
                checker.fixable(Status::Fail, CHECK, REASON, list, edit).want(BIN_DIR)
            }
        }
        _ => {
            checker.pass(CHECK, "Calico installs there", single.or(list));
            return;
        }
    };
    finding.reference("projectcalico/calico#9336");
}
