# Development tasks. `just` without arguments lists them.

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

# Test one command: its unit tests, recorded runs and examples
try tool:
    scripts/test --tool {{tool}}

# Run the pre-commit checks: format, lints, repository rules, generated files
check:
    cargo fmt --all --check
    cargo clippy --workspace --all-targets -- -D warnings
    cargo xtask lint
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

# Generate a new command: just new cluster disk-check --kind check (or watch, change)
new area tool *kind:
    cargo xtask new {{area}} {{tool}} {{kind}}
    cargo xtask schemas
    cargo build --bin {{tool}}
    cargo xtask man {{tool}}
    cargo xtask docs

# Run every benchmark
bench: bench-map bench-ha bench-ha-foreign bench-cluster bench-cluster-operations bench-volumes bench-stream bench-stream-iceberg bench-stream-growth bench-stream-commits bench-stream-query bench-partners bench-logs bench-images bench-images-beside bench-monitor bench-delivery bench-base

# Time every command and flow at two sizes
bench-map *args:
    tests/bench/map {{args}}

# Benchmark load balancing against the setup of kubeadm's guide (root)
bench-ha *args:
    tests/bench/ha {{args}}

# Compare the predictions of lb-render lint with measured failovers of third-party configurations (root)
bench-ha-foreign *args:
    tests/bench/ha-foreign {{args}}

# Compare lb-render lint with the real haproxy and keepalived on the configurations in the directories (root)
bench-ha-lint *args:
    tests/bench/ha-lint {{args}}

# Benchmark os-audit against Lynis and OpenSCAP (root)
bench-base *args:
    tests/bench/base-audit {{args}}

# Benchmark the cluster commands against ssh, Ansible and etcdctl (root)
bench-cluster *args:
    tests/bench/cluster {{args}}

# Benchmark upgrade, renewal, reconfiguration, reboot and restore against the procedures of the Kubernetes docs (root)
bench-cluster-operations *args:
    tests/bench/cluster-operations {{args}}

# Time the backups of volumes beside plain restic (root)
bench-volumes *args:
    tests/bench/volumes {{args}}

# Count the requests that fail when hosts of the whole platform do (root)
bench-host-failures:
    tests/bench/host-failures

# Benchmark streaming against DuckDB, Spark, kcat, psql, jq and Miller
bench-stream *args:
    tests/bench/stream {{args}}

# Benchmark record-clean against jq and Miller
bench-stream-clean *args:
    tests/bench/stream-clean {{args}}

# Benchmark db-extract against the databases' own clients (root)
bench-stream-extract *args:
    tests/bench/stream-extract {{args}}

# Benchmark db-extract --into against a plain pipe
bench-stream-into *args:
    tests/bench/stream-into {{args}}

# Check that streaming jobs take linear time
bench-stream-growth *args:
    tests/bench/stream-growth {{args}}

# Measure how an Iceberg table's commits and metadata grow
bench-stream-commits *args:
    tests/bench/stream-commits {{args}}

# Benchmark lake-sink on JSON and CSV against DuckDB
bench-stream-lake *args:
    tests/bench/stream-lake {{args}}

# Benchmark appends to an Iceberg table against PyIceberg
bench-stream-iceberg *args:
    tests/bench/stream-iceberg {{args}}

# Benchmark change capture into an Iceberg table against Debezium
bench-stream-cdc *args:
    tests/bench/stream-cdc {{args}}

# 100 tables to Iceberg and a warehouse, beside Debezium
bench-stream-database *args:
    tests/bench/stream-database {{args}}

# Measure what a round of a query costs, for one and ten million rows
bench-stream-rounds *args:
    tests/bench/stream-rounds {{args}}

# Measure what a capture costs its database
bench-stream-source *args:
    tests/bench/stream-source {{args}}

# Benchmark lake-query against DuckDB
bench-stream-query *args:
    tests/bench/stream-query {{args}}

# Benchmark warehouse-load and nosql-put against psql and redis-cli
bench-partners *args:
    tests/bench/partners {{args}}

# Benchmark the log pipeline against rsyslog
bench-logs *args:
    tests/bench/logs {{args}}
    tests/bench/logs-outage

# Benchmark the image commands against plain unpacking, Trivy, skopeo and buildah (root)
bench-images:
    tests/bench/images-read
    tests/bench/images-scan
    tests/bench/images-vulndb
    tests/bench/images-push
    tests/bench/images-build

# Compare the findings of img-scan, Trivy and Grype in thirty images with the ground truth (root)
bench-images-beside *args:
    tests/bench/images-beside {{args}}

# Count img-scan's false findings in up-to-date systems; takes a directory of feeds
bench-images-up-to-date feeds:
    tests/bench/images-up-to-date {{feeds}}

# Benchmark vulndb-build, and img-scan against Trivy, with feeds of the size of `--fetch all` (root)
bench-images-full-size feeds:
    tests/bench/images-full-size {{feeds}}

# Benchmark monitoring against ipmitool, net-snmp and zabbix_sender
bench-monitor:
    tests/bench/monitor-redfish
    tests/bench/monitor-fleet
    tests/bench/monitor-ipmi
    tests/bench/monitor-snmp
    tests/bench/monitor-zabbix

# Benchmark delivery: concurrent pushes to one branch, 20,000 tags, real values.yaml, webhooks
bench-delivery:
    tests/bench/delivery-push
    tests/bench/delivery-tags
    tests/bench/delivery-values
    tests/bench/delivery-hooks

# Run the random-kill tests with a hundred rounds instead of ten, ten minutes at full CPU load without a failover, and
# an hour of random faults each for the areas platform and streaming (root)
soak *areas:
    SOAK=1 tests/e2e/run {{areas}}
    tests/bench/ha --only soak
    {{ if areas =~ '^$|platform' { 'tests/soak/platform' } else { '' } }}
    {{ if areas =~ '^$|streaming' { 'tests/soak/pipeline' } else { '' } }}

# Run the test oracles that are too slow for every run, such as a complete Argo CD (root)
slow-oracles:
    #!/usr/bin/env bash
    set -euo pipefail
    export BAREPLANE_BIN="${BAREPLANE_BIN:-$CARGO_TARGET_DIR/debug}"
    for oracle in tests/slow-oracles/*; do "$oracle"; done

# Fuzz each parser for this many seconds (needs cargo-fuzz and a nightly toolchain)
fuzz seconds="60":
    #!/usr/bin/env bash
    set -euo pipefail
    cd tests/fuzz
    for target in $(cargo +nightly fuzz list); do
        cargo +nightly fuzz run "$target" -- -max_total_time={{seconds}}
    done

# Install under PREFIX: commands, flows, man pages, completions, units, examples; all areas, or those named
install *areas:
    scripts/install "{{prefix}}" {{areas}}

# Build a tar file of what `just install` installs, to unpack under /usr/local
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

# Build a Debian package for each area, and the meta package bareplane; or those that the named areas need
deb *areas:
    scripts/deb "$CARGO_TARGET_DIR" {{areas}}

# Build, scan and sign an image with all commands: just image --db vulns.db --policy policy.yaml --key cosign.key
# REFERENCE
image *args:
    scripts/image {{args}}

# The same for the CI image: the commands for delivery and images, git and buildah
ci-image *args:
    scripts/image --ci {{args}}

# Check advisories and the tests five years ahead; build signed packages, tar files and SBOMs: just release --key release.key DIR
release *args:
    #!/usr/bin/env bash
    set -euo pipefail
    tests/e2e/run --release --verdict || { echo "release: this commit is not qualified; see docs/development/releases.md" >&2 && exit 1; }
    tests/advisories
    # Without root some tests cannot run, and are named.
    scripts/test --days-ahead 1827
    scripts/release {{args}}
