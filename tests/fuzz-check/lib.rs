//! Compiles every fuzz target as a module, so the workspace build type-checks them without
//! libFuzzer or a nightly compiler. `cargo xtask lint` checks that the list is complete.

// Nothing calls the targets, and their `#![no_main]` has no effect in a module.
#![allow(dead_code, unused_attributes)]

extern crate self as libfuzzer_sys;

/// Declares the modules. Inside a macro, rustfmt does not follow them into the other workspace.
macro_rules! targets {
    ($($name:ident)*) => {
        #[path = "../fuzz/fuzz_targets"]
        mod targets {
            $(mod $name;)*
        }
    };
}

targets! {
    advisories
    apt
    avro
    backups
    binlog_statements
    bolt
    bulk
    calico
    certificates
    checkpoint
    database_replies
    dnf
    dockerfile
    envelope
    fluent
    frames
    gitlab_hook
    go_programs
    haproxy
    haproxy_socket
    hosts
    iam
    iceberg
    intake
    ipmi
    java_applications
    java_archives
    jq
    junit
    keepalived
    kube_yaml
    kubeadm
    kubeconfig
    lake
    layers
    lint
    lock_files
    log_lines
    machine_files
    manifests
    metric_samples
    mongo
    ndjson
    nifi
    openpgp
    package_managers
    pipeline
    platform
    redfish
    registry
    release_logs
    rpm_databases
    rules
    sbom
    shell_scripts
    snmp
    tabular
    toml
    versions
    vex
    vulnerabilities
    yaml_documents
    yaml_tree
    zabbix
}

// Defined last, so that the targets must refer to it by path, as they do under cargo-fuzz.
/// Stands in for the macro of libfuzzer-sys: the body becomes a function that is never called.
#[macro_export]
macro_rules! fuzz_target {
    (|$input:ident: $type:ty| $body:expr) => {
        fn run($input: $type) {
            $body
        }
    };
}
