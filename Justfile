# What people type. `just` alone lists it.

export CARGO_TARGET_DIR := env("CARGO_TARGET_DIR", env("XDG_CACHE_HOME", env("HOME") / ".cache") / "bareplane/target")
prefix := env("PREFIX", "/usr/local")
version := `sed -n 's/^version = "\(.*\)"/\1/p' Cargo.toml | head -1`

[private]
default:
    @just --list --unsorted

# A short tour with real servers; --all shows every chapter (root)
demo *options:
    scripts/demo {{options}}

# The quick tests, those of the named areas, or --all; installs what is missing
test *areas:
    scripts/test {{areas}}

# Try one command: its unit tests, recorded runs and examples
try tool:
    scripts/test --tool {{tool}}

# What a commit needs: format, lints, floors, drift
check:
    cargo fmt --all --check
    cargo clippy --workspace --all-targets -- -D warnings
    cargo xtask floors
    PYTHONPATH=tests python3 -B -m conformance.coverage
    cargo xtask man --check
    cargo xtask schemas --check
    cargo xtask docs --check

# Write man pages, schemas and the generated docs from the code
man:
    cargo xtask schemas
    cargo build
    cargo build --package lake-query
    cargo xtask man
    cargo xtask docs

# A new command that passes: just new cluster disk-check --kind check (or watch, change)
new area tool *kind:
    cargo xtask new {{area}} {{tool}} {{kind}}
    cargo xtask schemas
    cargo build --bin {{tool}}
    cargo xtask man {{tool}}
    cargo xtask docs

# Every benchmark
bench: bench-ha bench-ha-foreign bench-cluster bench-stream bench-stream-query bench-partners bench-logs bench-images bench-images-beside bench-monitor bench-delivery bench-base

# The bars of load balancing, ours and the guide's side by side (root)
bench-ha *args:
    tests/bench/ha {{args}}

# What lb-render lint predicts of pairs that others set up, beside what happens to them (root)
bench-ha-foreign *args:
    tests/bench/ha-foreign {{args}}

# How os-audit does beside Lynis and OpenSCAP (root)
bench-base *args:
    tests/bench/base-audit {{args}}

# The bars of the cluster, beside ssh, Ansible and etcdctl (root)
bench-cluster *args:
    tests/bench/cluster {{args}}

# The bars of streaming, beside DuckDB, Spark, kcat, psql, jq and Miller
bench-stream *args:
    tests/bench/stream {{args}}

# The bars of record-clean, beside jq and Miller
bench-stream-clean *args:
    tests/bench/stream-clean {{args}}

# The bars of db-extract, beside the databases' own clients (root)
bench-stream-extract *args:
    tests/bench/stream-extract {{args}}

# db-extract --into beside a plain pipe
bench-stream-into *args:
    tests/bench/stream-into {{args}}

# lake-sink beside DuckDB
bench-stream-lake *args:
    tests/bench/stream-lake {{args}}

# lake-query beside DuckDB
bench-stream-query *args:
    tests/bench/stream-query {{args}}

# warehouse-load and nosql-put beside psql and redis-cli
bench-partners *args:
    tests/bench/partners {{args}}

# The bars of the chain of logs, beside rsyslog
bench-logs *args:
    tests/bench/logs {{args}}

# The bars of images, beside unpacking alone, Trivy and skopeo
bench-images:
    tests/bench/images-read
    tests/bench/images-scan
    tests/bench/images-vulndb
    tests/bench/images-push

# What img-scan, Trivy and Grype find in thirty images, and what is true (root)
bench-images-beside *args:
    tests/bench/images-beside {{args}}

# The bars of monitoring, beside ipmitool, net-snmp and zabbix_sender
bench-monitor:
    tests/bench/monitor-redfish
    tests/bench/monitor-ipmi
    tests/bench/monitor-snmp
    tests/bench/monitor-zabbix

# The bars of delivery: rivals of one branch, 20,000 tags, real values.yaml, webhooks
bench-delivery:
    tests/bench/delivery-push
    tests/bench/delivery-tags
    tests/bench/delivery-values
    tests/bench/delivery-hooks

# Every round of the stories that kill at random, a hundred instead of ten, and ten minutes at full CPU load without a failover (root)
soak *areas:
    SOAK=1 tests/e2e/run {{areas}}
    tests/bench/ha --only soak

# Run the test oracles that are too slow for every run, such as a complete Argo CD (root)
slow-oracles:
    #!/usr/bin/env bash
    set -euo pipefail
    export BAREPLANE_BIN="${BAREPLANE_BIN:-$CARGO_TARGET_DIR/debug}"
    for oracle in tests/slow-oracles/*; do "$oracle"; done

[private]
judges: slow-oracles

# Feed the parsers what nobody wrote, a while each (needs cargo-fuzz and a nightly)
fuzz seconds="60":
    #!/usr/bin/env bash
    set -euo pipefail
    cd tests/fuzz
    for target in $(cargo +nightly fuzz list); do
        cargo +nightly fuzz run "$target" -- -max_total_time={{seconds}}
    done

# Install all below PREFIX: commands, flows, man pages, completions, units, examples
install:
    scripts/install "{{prefix}}"

# A tar file with what `just install` brings, to unpack below /usr/local
dist:
    #!/usr/bin/env bash
    set -euo pipefail
    stage=$(mktemp -d)
    trap 'rm -rf "$stage"' EXIT
    DESTDIR=$stage scripts/install /usr/local
    mv "$stage/usr/local" "$stage/bareplane-{{version}}"
    install -D -m 0644 -t "$stage/bareplane-{{version}}/share/doc/bareplane" LICENSE README.md CHANGELOG.md
    mkdir -p "$CARGO_TARGET_DIR"
    tar -C "$stage" --owner=0 --group=0 -czf "$CARGO_TARGET_DIR/bareplane-{{version}}.tar.gz" "bareplane-{{version}}"
    echo "$CARGO_TARGET_DIR/bareplane-{{version}}.tar.gz"

# Debian packages: bareplane-ha for balancers, bareplane for all else
deb:
    scripts/deb

# An image with all commands, listed, scanned, signed: just image --db vulns.db --policy policy.yaml --key cosign.key REFERENCE
image *words:
    scripts/image {{words}}
