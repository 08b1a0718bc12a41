//! Lint rules for a keepalived.conf in front of haproxy. The four texts of a rule are the expected setting,
//! the reason, the fix and a reference.

use records::Severity::{Critical, High, Low, Medium};

use crate::lint::rule::{Rule, fail, warn};

pub(super) const WEIGHT_NOPREEMPT: Rule = fail(
    "weight-nopreempt",
    Critical,
    [
        "weight 0",
        "with nopreempt a lowered priority moves nothing: the address stays where haproxy is dead",
        "remove the weight: a failed check then puts the instance into FAULT at once",
        "acassen/keepalived#2599",
    ],
);
pub(super) const WEIGHT_SLOW: Rule = warn(
    "weight-slow",
    Medium,
    [
        "weight 0",
        "a holder that only lowers its priority does not announce that it stops: the backup also waits three adverts and its skew",
        "remove the weight: a failed check then sends priority 0",
        "RFC 5798 section 6.4.3",
    ],
);
pub(super) const DETECTION_SLOW: Rule = warn(
    "detection-slow",
    High,
    [
        "3 s at most: interval 1, fall 2",
        "a dead haproxy keeps the address for fall x interval, and everything behind it is down for that time",
        "set `interval 1` and `fall 2`, or follow a track_file written by `ha-vipcheck --watch`",
        "keepalived.conf(5), vrrp_script",
    ],
);
pub(super) const INTERVAL_FRACTION: Rule = fail(
    "interval-fraction",
    High,
    [
        "whole seconds",
        "keepalived before 2.3.2 ignores a fraction, and runs the script every second",
        "use whole seconds, or a track_file, unless every node has 2.3.2 or later",
        "keepalived.conf(5), vrrp_script",
    ],
);
pub(super) const SCRIPT_TIMEOUT: Rule = warn(
    "script-timeout",
    Medium,
    [
        "timeout <= interval",
        "a script that hangs delays every later verdict, and flaps between timed out and succeeded",
        "set `timeout` no longer than `interval`, and a shorter deadline in the script itself",
        "acassen/keepalived#535",
    ],
);
pub(super) const INIT_FAIL: Rule = warn(
    "init-fail",
    Medium,
    [
        "init_fail",
        "a node that has just started counts as healthy, and may take the address, before its first check",
        "add `init_fail`",
        "lablabs/ansible-role-rke2#60",
    ],
);
pub(super) const SCRIPT_SECURITY: Rule = warn(
    "script-security",
    Medium,
    [
        "enable_script_security and script_user",
        "scripts run as root even where others can write them, and `keepalived -t` answers 6 whatever else is wrong",
        "add `enable_script_security` and `script_user root` to global_defs",
        "keepalived.conf(5), enable_script_security",
    ],
);
pub(super) const AUTHENTICATION: Rule = warn(
    "authentication",
    Low,
    [
        "no authentication block",
        "the password is sent in clear text in version 2 and does not exist in version 3: it protects nothing, and a typo causes two masters",
        "remove it; use unicast_peer and a firewall",
        "RFC 5798 section 9",
    ],
);
pub(super) const MULTICAST: Rule = warn(
    "multicast",
    Medium,
    [
        "unicast_src_ip and unicast_peer",
        "a switch that filters multicast makes every node a master, and anyone on the segment with this virtual_router_id joins in",
        "list the peers in `unicast_peer`",
        "acassen/keepalived#2649",
    ],
);
pub(super) const ADVERT_SLOW: Rule = warn(
    "advert-slow",
    High,
    [
        "0.1 to 0.3",
        "a silent node is only noticed after three to four adverts",
        "set `vrrp_version 3` and `advert_int 0.1`",
        "RFC 5798 section 6.1",
    ],
);
pub(super) const ADVERT_FRACTION: Rule = fail(
    "advert-fraction",
    High,
    [
        "vrrp_version 3",
        "version 2 only has whole seconds: keepalived rounds, and two nodes that round differently both become master",
        "set `vrrp_version 3`",
        "acassen/keepalived#1615",
    ],
);
pub(super) const VERSION_2: Rule = warn(
    "vrrp-version",
    Medium,
    [
        "vrrp_version 3",
        "in version 2, a backup waits up to a second even after the holder announced that it stops",
        "set `vrrp_version 3` on all nodes together",
        "RFC 5798 section 6.1",
    ],
);
pub(super) const SKEW_TIME_LONG: Rule = warn(
    "skew",
    Low,
    [
        "priorities near 254",
        "a backup with a low priority waits longer after the holder announced that it stops",
        "raise the priorities of all nodes: 254, 253, ...",
        "RFC 5798 section 6.1",
    ],
);
pub(super) const MASTER_NOPREEMPT: Rule = fail(
    "master-nopreempt",
    High,
    [
        "state BACKUP",
        "`state MASTER` disables nopreempt: the node takes the address back each time it starts",
        "use `state BACKUP` on every node",
        "keepalived.conf(5), nopreempt",
    ],
);
pub(super) const STATE_MASTER: Rule = warn(
    "state-master",
    Medium,
    [
        "state BACKUP with nopreempt",
        "the node takes the address back as soon as it returns: one fault, two outages",
        "use `state BACKUP` and `nopreempt` on every node",
        "lablabs/ansible-role-rke2#60",
    ],
);
pub(super) const HAPROXY_UNTRACKED: Rule = fail(
    "untracked",
    Critical,
    [
        "track_script or track_file",
        "keepalived does not notice a dead haproxy: the address stays on a node that does not answer",
        "track `ha-vipcheck`, by script or by track file",
        "keepalived.conf(5), track_script",
    ],
);
pub(super) const TRACK_FILE_ALONE: Rule = warn(
    "track-file-alone",
    High,
    [
        "an additional vrrp_script that checks the file's age",
        "a track file that is deleted, garbled or no longer written keeps its last value: it fails open, silently",
        "add a vrrp_script running `ha-vipcheck --track-age FILE --max-age 3s`",
        "keepalived.conf(5), track_file",
    ],
);
pub(super) const TRACK_PROCESS: Rule = warn(
    "track-process",
    Medium,
    [
        "track_file",
        "track_process sees no processes inside a container or network namespace, and does not notice a hung one",
        "follow a track_file written by `ha-vipcheck --watch`",
        "acassen/keepalived#1469",
    ],
);
pub(super) const GARP_REFRESH: Rule = warn(
    "garp-refresh",
    Low,
    [
        "vrrp_garp_master_refresh 30",
        "a switch or neighbour that missed or forgot the first announcements gets no others",
        "add `vrrp_garp_master_refresh 30`",
        "metallb/metallb#584",
    ],
);
pub(super) const SPLIT_BRAIN_REPAIR: Rule = warn(
    "split-repair",
    Low,
    [
        "vrrp_higher_prio_send_advert true",
        "after two masters, neighbours may have heard the loser last, and the winner does not repeat its announcements",
        "add `vrrp_higher_prio_send_advert true` and `vrrp_garp_lower_prio_repeat 1`",
        "acassen/keepalived#166",
    ],
);
pub(super) const PROCESS_PRIORITY_UNSET: Rule = warn(
    "realtime",
    Low,
    [
        "vrrp_priority and vrrp_no_swap",
        "with adverts this short a keepalived that waits for the CPU looks dead to its backup",
        "add `vrrp_priority -20` and `vrrp_no_swap`",
        "acassen/keepalived#2066",
    ],
);
pub(super) const REALTIME_RELOAD: Rule = warn(
    "realtime-reload",
    Medium,
    [
        "vrrp_priority",
        "at a reload keepalived 2.2.7 sets its limit of real time (RLIMIT_RTTIME) to 0, and the kernel kills its VRRP process",
        "use `vrrp_priority -20` instead: it gets enough CPU time without real-time scheduling",
        "setrlimit(2)",
    ],
);
pub(super) const MIXED_ADDRESS_FAMILIES: Rule = fail(
    "families",
    High,
    [
        "one instance for each family",
        "an instance uses either IPv4 or IPv6: addresses of the other family are ignored",
        "move them to a separate instance, or to virtual_ipaddress_excluded",
        "acassen/keepalived#497",
    ],
);
pub(super) const VRRP_STRICT: Rule = fail(
    "strict",
    Critical,
    [
        "no vrrp_strict, strict_mode or no_accept",
        "keepalived then drops every packet to the virtual address: nothing behind it answers on the node that holds it",
        "remove it; `vrrp_strict` comes with the sample of the package",
        "keepalived.conf(5), vrrp_strict",
    ],
);
pub(super) const OWNER_IGNORES_WEIGHT: Rule = fail(
    "owner",
    Critical,
    [
        "a priority of 254 at most",
        "255 is the owner of the address: keepalived ignores checks with a weight, and the address stays where haproxy is dead",
        "set `priority 254`, or remove the weight",
        "keepalived.conf(5), priority",
    ],
);
pub(super) const DUPLICATE_VRID: Rule = fail(
    "vrid-twice",
    Critical,
    [
        "a different virtual_router_id for each instance",
        "two instances of one interface and family cannot share the number: keepalived refuses the file",
        "give this instance another virtual_router_id, on every node",
        "RFC 5798 section 5.2.3",
    ],
);
pub(super) const REFUSED: Rule = fail(
    "refused",
    Critical,
    [
        "a file that keepalived accepts",
        "keepalived exits when it reads this",
        "correct it, and run `keepalived -t` on the balancer",
        "keepalived(8), --config-test",
    ],
);
pub(super) const NO_ADDRESS: Rule = fail(
    "no-address",
    Critical,
    [
        "an instance with valid addresses in virtual_ipaddress",
        "keepalived starts, but never holds this address",
        "correct the address, or the line that keepalived skips before it",
        "keepalived.conf(5), virtual_ipaddress",
    ],
);
pub(super) const TRACK_IGNORED: Rule = fail(
    "track-ignored",
    Critical,
    [
        "a check that keepalived applies",
        "keepalived logs that it ignores this check, and continues: the address stays where haproxy is dead",
        "define it above the instance, under the same name; list one check per line; in a sync group, remove its weight",
        "keepalived.conf(5), track_script",
    ],
);
pub(super) const UNKNOWN_KEYWORD: Rule = warn(
    "unknown-keyword",
    High,
    [
        "a keyword of this block",
        "keepalived skips the line; if it opens a block, the `}` closes the enclosing block instead",
        "correct the spelling, or the braces above",
        "keepalived.conf(5)",
    ],
);
pub(super) const BRACES: Rule = warn(
    "braces",
    Medium,
    [
        "`{` and `}` around every block",
        "keepalived continues, but may read the next lines as part of another block",
        "correct the braces",
        "keepalived.conf(5)",
    ],
);
pub(super) const INVALID_VALUE: Rule = warn(
    "invalid-value",
    High,
    [
        "a value in the allowed range",
        "keepalived ignores this value, and takes its default",
        "correct the value",
        "keepalived.conf(5)",
    ],
);
