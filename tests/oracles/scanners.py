"""Builds thirty images with known vulnerabilities, and scores scanners against the ground truth.

    python3 scanners.py feed TABLE FOLDER          writes each advisory of TABLE as an OSV file
    python3 scanners.py grype TABLE DATABASE       inserts the same advisories into an empty Grype database
    python3 scanners.py images FOLDER GO           builds FOLDER/NAME/root for each image, and lists its packages in FOLDER/NAME/packages
    python3 scanners.py archives FOLDER DATABASE   indexes the images' Java archives in a Trivy Java database
    python3 scanners.py compare TABLE FOLDER       compares FOLDER/NAME/SCANNER.json with the ground truth

The ground truth comes from the package managers: their lists of installed packages and their version ordering.
A finding is a vulnerability in a version of a package, under any of its aliases.
"""

import collections
import functools
import hashlib
import itertools
import json
import os
import pathlib
import re
import shutil
import sqlite3
import subprocess
import sys
import tempfile
import urllib.parse
import zipfile

from pip._vendor.packaging.version import Version

# By ecosystem: package URL type, Grype's package type, Grype's version format.
ECOSYSTEMS = {
    "Debian": ("deb", "deb", "deb"),
    "Alpine": ("apk", "apk", "apk"),
    "Wolfi": ("apk", "apk", "apk"),
    "Rocky Linux": ("rpm", "rpm", "rpm"),
    "PyPI": ("pypi", "python", "python"),
    "npm": ("npm", "npm", "semver"),
    "Maven": ("maven", "java-archive", "maven"),
    "Go": ("golang", "go-module", "go"),
}

# Packages of distributions: NAME=VERSION, or NAME:SOURCE=VERSION, and @VERSION of the source if it has its own.
DEBIAN = {
    "2023": "libssl3:openssl=3.0.9-1 curl=7.88.1-10 libcurl4:curl=7.88.1-10 libexpat1:expat=2.5.0-1 libc6:glibc=2.36-9 "
    "libgnutls30:gnutls28=3.7.9-2 busybox=1:1.35.0-4+b3@1:1.35.0-4 libkrb5-3:krb5=1.20.1-2 liblzma5:xz-utils=5.4.1-0.2",
    "2024": "libssl3:openssl=3.0.14-1~deb12u2 libcurl4:curl=7.88.1-10+deb12u6 libexpat1:expat=2.5.0-1+deb12u1 "
    "libc6:glibc=2.36-9+deb12u7 libgnutls30:gnutls28=3.7.9-2+deb12u3 libnghttp2-14:nghttp2=1.52.0-1+deb12u1",
    "mended": "libssl3:openssl=3.0.22-1~deb12u2 libcurl4:curl=7.88.1-10+deb12u15 libexpat1:expat=2.5.0-1+deb12u5 libc6:glibc=2.36-9+deb12u14",
    "distroless": "libssl3:openssl=3.0.15-1~deb12u1 libc6:glibc=2.36-9+deb12u9",
    "removed": "libssl3:openssl=3.0.22-1~deb12u2 -curl=7.88.1-10 libexpat1:expat=2.5.0-1+deb12u3",
    "python": "python3-urllib3:python-urllib3=1.26.12-1+deb12u4 python3-jinja2:jinja2=3.1.2-1+deb12u1 python3-idna:python-idna=3.3-1+deb12u1",
}
ALPINE = {
    "3.18.0": "libssl3:openssl=3.1.0-r4 libcrypto3:openssl=3.1.0-r4 busybox=1.36.0-r9 ssl_client:busybox=1.36.0-r9 musl=1.2.4-r0",
    "3.18.4": "libssl3:openssl=3.1.3-r0 libcrypto3:openssl=3.1.3-r0 busybox=1.36.1-r2 libexpat:expat=2.5.0-r1 c-ares=1.19.1-r0",
    "3.18.9": "libssl3:openssl=3.1.7-r1 libcrypto3:openssl=3.1.7-r1 busybox=1.36.1-r7 libexpat:expat=2.6.4-r0 c-ares=1.19.1-r1",
    "3.18.6": "libexpat:expat=2.5.0-r2 busybox-binsh:busybox=1.36.1-r5",
}
WOLFI = {
    "2023": "libcrypto3:openssl=3.1.1-r0 libssl3:openssl=3.1.1-r0 libcurl-openssl4:curl=8.1.2-r0 busybox=1.36.1-r0 c-ares=1.19.0-r1",
    "2025": "libcrypto3:openssl=3.5.1-r0 libcurl-openssl4:curl=8.15.0-r0 busybox=1.37.0-r49 c-ares=1.34.5-r0",
    "mended": "libcrypto3:openssl=3.5.4-r0 busybox=1.37.0-r50",
}
ROCKY = {
    "9.0": "openssl-libs:openssl=1:3.0.1-43.el9_0 libcurl-minimal:curl=7.76.1-14.el9_0.5 expat=2.4.9-1.el9 sudo=1.9.5p2-7.el9 bash=5.1.8-4.el9 c-ares=1.17.1-5.el9",
    "9.1": "openssl=1:3.0.1-47.el9_1 openssl-libs:openssl=1:3.0.1-47.el9_1 curl=7.76.1-19.el9_1.1 expat=2.4.9-1.el9_1.1 sudo=1.9.5p2-7.el9",
    "9.2": "openssl-libs:openssl=1:3.0.7-16.el9_2 bash=5.1.8-6.el9_1 c-ares=1.17.1-5.el9_2.1 expat=2.5.0-1.el9",
}
PYTHON = {
    "flask": "Flask==2.2.2 Werkzeug==2.2.2 Jinja2==3.0.3 MarkupSafe==2.1.1 itsdangerous==2.1.2",
    "requests": "requests==2.19.1 urllib3==1.23 idna==2.7 certifi==2018.8.24 chardet==3.0.4",
    "aiohttp": "aiohttp==3.8.4 cryptography==3.4.8 sqlparse==0.4.3",
    "mended": "requests==2.32.4 urllib3==2.5.0 sqlparse==0.5.4",
}
NODE = {
    "express": "express@4.16.0 lodash@4.17.20",
    "tools": "mkdirp@0.5.1 minimist@1.2.5 semver@7.3.4 node-fetch@2.6.1",
    "scopes": "@babel/core@7.12.3 strip-ansi@6.0.0 ansi-regex@5.0.0",
    "mended": "lodash@4.17.21 minimist@1.2.8 semver@7.5.4",
}
JAVA = {
    "lib": "org.apache.logging.log4j:log4j-core:2.14.1 commons-io:commons-io:2.6 org.yaml:snakeyaml:1.33",
    "boot": "com.google.code.gson:gson:2.8.6 org.apache.commons:commons-text:1.9 org.yaml:snakeyaml:2.0",
    "h2": "com.h2database:h2:1.4.200 commons-collections:commons-collections:3.2.1",
}
GO = {
    "text": ("golang.org/x/text@v0.3.5/language", "gopkg.in/yaml.v2@v2.2.2"),
    "ssh": ("golang.org/x/crypto@v0.16.0/ssh", "github.com/gorilla/websocket@v1.4.0"),
    "gin": ("github.com/gin-gonic/gin@v1.8.1",),
}


def run(*argv, **options):
    return subprocess.run([str(word) for word in argv], check=True, stdout=subprocess.PIPE, text=True, **options).stdout


# The advisories


def read_advisories(path):
    """Yields ecosystem, package, ranges as pairs, all IDs, and the IDs to expect: the CVEs, or else the advisory's own."""
    for line in pathlib.Path(path).read_text().splitlines():
        if not line.startswith("#"):
            ecosystem, package, ranges, *names = line.split("\t")
            cves = [name for name in names if name.startswith("CVE-")]
            yield ecosystem, package, [bounds.split("..", 1) for bounds in ranges.split(",")], names, cves or names[:1]


def feed(path, directory):
    entries = {}
    for ecosystem, package, ranges, names, _ in read_advisories(path):
        name = names[0].replace("CVE-", f"{ecosystem.split(':')[0].upper()}-CVE-") + (f"-{package}" if names[0].startswith("CVE-") else "")
        entry = entries.setdefault(name, {"id": name, "modified": "2026-12-01T00:00:00Z", "aliases": names, "affected": []})
        events = []
        for start, end in ranges:
            events.append({"introduced": start})
            events += [{"last_affected": end[1:]}] if end.startswith("=") else [{"fixed": end}] if end else []
        kind = "SEMVER" if ecosystem in ("npm", "Go") else "ECOSYSTEM"
        entry["affected"].append({"package": {"ecosystem": ecosystem, "name": package}, "ranges": [{"type": kind, "events": events}]})
    pathlib.Path(directory).mkdir()
    for name, entry in entries.items():
        entry["aliases"] = [alias for alias in entry["aliases"] if alias != name]
        (pathlib.Path(directory) / f"{name.replace(' ', '-')}.json").write_text(json.dumps(entry))


def grype(path, database):
    """Fills Grype's tables: vulnerabilities by provider, packages, OS releases and affected ranges."""
    db = sqlite3.connect(database)
    count = itertools.count(1)

    def blob(value):
        return db.execute("INSERT INTO blobs (value) VALUES (?)", [json.dumps(value)]).lastrowid

    @functools.cache
    def vulnerability(name, provider):
        db.execute("INSERT OR IGNORE INTO providers (id, version, processor) VALUES (?, '1', 'table')", [provider])
        row = [name, provider, blob({"id": name})]
        return db.execute("INSERT INTO vulnerability_handles (name, status, provider_id, blob_id) VALUES (?, 'active', ?, ?)", row).lastrowid

    @functools.cache
    def package(kind, name):
        return db.execute("INSERT INTO packages (ecosystem, name) VALUES (?, ?)", [kind, name]).lastrowid

    @functools.cache
    def system(name, release):
        major, _, minor = release.partition(".")
        row = [name, name, major, minor, "", {"debian": "bookworm"}.get(name, ""), ""]
        columns = "name, release_id, major_version, minor_version, label_version, codename, channel"
        return db.execute(f"INSERT INTO operating_systems ({columns}) VALUES (?, ?, ?, ?, ?, ?, ?)", row).lastrowid

    for ecosystem, name, ranges, _, cves in read_advisories(path):
        system_name, _, release = ecosystem.partition(":")
        _, kind, order = ECOSYSTEMS[system_name]
        affected_ranges = []
        for start, end in ranges:
            until = f"<= {end[1:]}" if end.startswith("=") else f"< {end}" if end else ""
            constraint = ", ".join(filter(None, [f">= {start}" if start != "0" else "", until]))
            fix = {"version": end, "state": "fixed"} if end and not end.startswith("=") else {"state": "not-fixed"}
            affected_ranges.append({"version": {"type": order, "constraint": constraint}, "fix": fix})
        # Grype treats Rocky Linux as an alias of RHEL.
        distro = {"Rocky Linux": "rhel"}.get(system_name, system_name.lower())
        os_id = system(distro, release.removeprefix("v")) if kind in ("deb", "apk", "rpm") else None
        for cve in cves:
            row = [next(count), vulnerability(cve, distro if os_id else "github"), os_id, package(kind, name), blob({"cves": [cve], "ranges": affected_ranges})]
            db.execute(
                "INSERT INTO affected_package_handles (id, vulnerability_id, operating_system_id, package_id, blob_id) VALUES (?, ?, ?, ?, ?)", row
            )
    overrides = "INSERT INTO operating_system_specifier_overrides (alias, replacement, rolling) VALUES (?, ?, ?)"
    db.executemany(overrides, [("rocky", "rhel", False), ("rockylinux", "rhel", False), ("wolfi", None, True)])
    db.commit()


# The images


def parse_packages(text):
    """Yields name, source package, version and source version for each package of a list such as DEBIAN's."""
    for word in text.split():
        name, version = word.split("=")
        version, _, source_version = version.partition("@")
        name, _, source = name.partition(":")
        yield name, source or name, version, source_version or version


def write(path, text):
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(text)


def debian(root, case, text):
    """Installs a stub package for each name with dpkg; -NAME is then removed, leaving its configuration files."""
    write(root / "etc/os-release", 'ID=debian\nVERSION_ID="12"\nVERSION_CODENAME=bookworm\n')
    write(root / "etc/debian_version", "12.1\n")
    write(root / "var/lib/dpkg/status", "")
    dpkg = ["dpkg", f"--root={root.resolve()}", "--force-all"]
    with tempfile.TemporaryDirectory() as temp_dir:
        for name, source, version, source_version in parse_packages(text):
            tree, is_installed = pathlib.Path(temp_dir) / name, not name.startswith("-")
            name, source = name.removeprefix("-"), source.removeprefix("-")
            origin = f"{source} ({source_version})" if source_version != version else source
            control = f"Package: {name}\nVersion: {version}\nArchitecture: amd64\nSource: {origin}\nDescription: x\n"
            write(tree / "DEBIAN/control", f"{control}Maintainer: Debian <debian-devel@lists.debian.org>\n")
            write(tree / "DEBIAN/conffiles", f"/etc/{name}.conf\n")
            write(tree / f"etc/{name}.conf", "x\n")
            if python_name := {"python3-urllib3": "urllib3", "python3-jinja2": "Jinja2", "python3-idna": "idna"}.get(name):
                number = version.split("-")[0]
                metadata_path = tree / f"usr/lib/python3/dist-packages/{python_name}-{number}.egg-info/PKG-INFO"
                write(metadata_path, f"Metadata-Version: 2.1\nName: {python_name}\nVersion: {number}\n")
            run("dpkg-deb", "--build", tree, f"{temp_dir}/x.deb")
            run(*dpkg, "--install", f"{temp_dir}/x.deb", stderr=subprocess.DEVNULL)
            if is_installed:
                yield "Debian:12", name, version, source, source_version
            else:
                run(*dpkg, "--remove", name, stderr=subprocess.DEVNULL)
    if case == "distroless":
        for entry in (root / "var/lib/dpkg/status").read_text().split("\n\n"):
            if entry.strip():
                write(root / "var/lib/dpkg/status.d" / entry.split()[1], entry + "\n")
        (root / "var/lib/dpkg/status").unlink()


def apk(root, system, release, ecosystem, text):
    write(root / "etc/os-release", f'ID={system}\nVERSION_ID="{release}"\n')
    if system == "alpine":
        write(root / "etc/alpine-release", f"{release}\n")
    entries = []
    for name, source, version, _ in parse_packages(text):
        entries.append(f"C:Q1\nP:{name}\nV:{version}\nA:x86_64\nL:MIT\no:{source}\n")
        yield ecosystem, name, version, source, version
    write(root / "lib/apk/db/installed", "\n".join(entries) + "\n")


def rocky(root, release, text):
    """rpm builds an empty package of each name and installs it."""
    write(root / "etc/os-release", f'ID="rocky"\nID_LIKE="rhel centos fedora"\nVERSION_ID="{release}"\n')
    write(root / "etc/rocky-release", f"Rocky Linux release {release} (Blue Onyx)\n")
    with tempfile.TemporaryDirectory() as temp_dir:
        for name, source, version, _ in parse_packages(text):
            epoch, _, rest = version.rpartition(":")
            number, rpm_release = rest.split("-")
            sub = f"%package -n {name}\nSummary: x\n%description -n {name}\n%files -n {name}\n" if name != source else "%files\n"
            epoch = f"Epoch: {epoch}\n" if epoch else ""
            write(
                pathlib.Path(temp_dir) / "x.spec",
                f"Name: {source}\n{epoch}Version: {number}\nRelease: {rpm_release}\nSummary: x\nLicense: MIT\nVendor: Rocky Enterprise Software Foundation\n%description\n{sub}",
            )
            run("rpmbuild", "--quiet", "--target", "x86_64", "-D", f"_topdir {temp_dir}", "-bb", f"{temp_dir}/x.spec", stderr=subprocess.DEVNULL)
            yield "Rocky Linux:9", name, version, source, version
        built = sorted(pathlib.Path(temp_dir).rglob("*.rpm"))
        run(
            "rpm",
            "--root",
            root.resolve(),
            "--dbpath",
            "/var/lib/rpm",
            "-D",
            "_db_backend sqlite",
            "--nodeps",
            "--ignorearch",
            "--ignoreos",
            "-i",
            *built,
        )
    # Real images have neither rpm's files in /root nor a pending SQLite write-ahead log.
    shutil.rmtree(root / "root", ignore_errors=True)
    with sqlite3.connect(root / "var/lib/rpm/rpmdb.sqlite") as database:
        database.execute("PRAGMA journal_mode=DELETE")


def python(root, text):
    target_dir = root / "usr/local/lib/python3.9/site-packages"
    wheels = ["--only-binary=:all:", "--python-version=3.9", "--platform=manylinux2014_x86_64", "--no-deps"]
    run(sys.executable, "-m", "pip", "install", "-q", "--disable-pip-version-check", "--target", target_dir, *wheels, *text.split())
    for package in json.loads(run(sys.executable, "-m", "pip", "list", "--disable-pip-version-check", "--path", target_dir, "--format=json")):
        yield "PyPI", package["name"], package["version"], "", ""


def node(root, text):
    target_dir = root / "app"
    target_dir.mkdir(parents=True)
    run("npm", "install", "--prefix", target_dir, "--ignore-scripts", "--no-audit", "--no-fund", "--silent", *text.split())
    for path, package in json.loads((target_dir / "package-lock.json").read_text())["packages"].items():
        if path:
            yield "npm", path.split("node_modules/")[-1], package["version"], "", ""


def java(root, case, text):
    target_dir = root / "app/lib"
    for archive in text.split():
        run("mvn", "-q", "-B", "dependency:copy", f"-Dartifact={archive}", f"-DoutputDirectory={target_dir.resolve()}")
        group, name, version = archive.split(":")
        yield "Maven", f"{group}:{name}", version, "", ""
    if case == "boot":
        with zipfile.ZipFile(root / "app/shop.jar", "w") as app:
            for jar in sorted(target_dir.iterdir()):
                app.write(jar, f"BOOT-INF/lib/{jar.name}")
                jar.unlink()


def go(root, tool, modules):
    with tempfile.TemporaryDirectory() as directory:
        parts = [re.fullmatch("(.*)@([^/]*)(.*)", module).groups() for module in modules]
        write(
            pathlib.Path(directory) / "main.go",
            "package main\nimport (\n" + "".join(f'_ "{name}{path}"\n' for name, _, path in parts) + ")\nfunc main() {}\n",
        )
        requirements = "".join(f"require {name} {version}\n" for name, version, _ in parts)
        write(pathlib.Path(directory) / "go.mod", f"module example.com/shop\ngo 1.20\n{requirements}")
        (root / "usr/bin").mkdir(parents=True)
        program = (root / "usr/bin/shop").resolve()
        run(tool, "build", "-mod=mod", "-o", program, ".", cwd=directory, env={**os.environ, "CGO_ENABLED": "0"})
    for line in run(tool, "version", "-m", program).splitlines():
        if line.startswith("\tdep\t"):
            _, _, name, version, *_ = line.split("\t")
            yield "Go", name, version.removeprefix("v"), "", ""


def images(directory, tool):
    directory = pathlib.Path(directory)
    builders = {f"debian-{case}": functools.partial(debian, case=case, text=text) for case, text in DEBIAN.items()}
    builders |= {
        f"alpine-{case}": functools.partial(apk, system="alpine", release=case, ecosystem="Alpine:v3.18", text=text) for case, text in ALPINE.items()
    }
    builders |= {
        f"wolfi-{case}": functools.partial(apk, system="wolfi", release="20230201", ecosystem="Wolfi", text=text) for case, text in WOLFI.items()
    }
    builders |= {f"rocky-{case}": functools.partial(rocky, release=case, text=text) for case, text in ROCKY.items()}
    builders |= {f"python-{case}": functools.partial(python, text=text) for case, text in PYTHON.items()}
    builders |= {f"node-{case}": functools.partial(node, text=text) for case, text in NODE.items()}
    builders |= {f"java-{case}": functools.partial(java, case=case, text=text) for case, text in JAVA.items()}
    builders |= {f"go-{case}": functools.partial(go, tool=tool, modules=modules) for case, modules in GO.items()}
    for name, build in builders.items():
        root = directory / name / "root"
        root.mkdir(parents=True)
        (directory / name / "packages").write_text(json.dumps(list(build(root))))


def archives(directory, database):
    """Indexes the JAR files by SHA-1, which is how Trivy identifies them. Its real database covers all of Maven Central."""
    db = sqlite3.connect(database)
    db.execute("CREATE TABLE artifacts(id INTEGER PRIMARY KEY, group_id TEXT, artifact_id TEXT)")
    db.execute("CREATE TABLE indices(artifact_id INTEGER, version TEXT, sha1 BLOB, archive_type TEXT)")
    for image in sorted(pathlib.Path(directory).glob("java-*")):
        jars = {jar.name: jar.read_bytes() for jar in image.rglob("lib/*.jar")}
        for app in image.rglob("shop.jar"):
            with zipfile.ZipFile(app) as archive:
                jars |= {pathlib.Path(name).name: archive.read(name) for name in archive.namelist()}
        for _, name, version, *_ in json.loads((image / "packages").read_text()):
            group, artifact = name.split(":")
            row = db.execute("INSERT INTO artifacts (group_id, artifact_id) VALUES (?, ?)", [group, artifact]).lastrowid
            sha1 = hashlib.sha1(jars[f"{artifact}-{version}.jar"]).digest()
            db.execute("INSERT INTO indices VALUES (?, ?, ?, 'jar')", [row, version, sha1])
    db.commit()


# The ground truth


def semver(version):
    numbers, _, prerelease = version.split("+")[0].partition("-")
    parts = [(0, int(part), "") if part.isdigit() else (1, 0, part) for part in prerelease.split(".")]
    return [int(part) for part in (numbers + ".0.0").split(".")[:3]], not prerelease, parts


@functools.cache
def is_before(kind, left, right):
    if kind in ("deb", "apk"):
        return subprocess.run(["dpkg", "--compare-versions", left, "lt", right], check=False).returncode == 0
    if kind == "rpm":
        return run("rpm", "--eval", f"%{{lua: print(rpm.vercmp('{left}', '{right}'))}}").strip() == "-1"
    order = semver if kind in ("npm", "golang") else Version
    return order(left) < order(right)


def normalize_name(kind, name):
    name = re.sub("[-_.]+", "-", name) if kind == "pypi" else name
    # Package URLs of Go modules are lowercase.
    return name.lower() if kind in ("pypi", "golang") else name


def ground_truth(advisories, packages):
    """Returns the image's vulnerabilities as pairs of `type/package@version` and vulnerability ID."""
    findings = set()
    for ecosystem, name, version, source, source_version in packages:
        kind = ECOSYSTEMS[ecosystem.split(":")[0]][0]
        # Debian and Alpine advisories name source packages; Rocky's name binary packages.
        advisory_package, advisory_version = (source, source_version) if kind in ("deb", "apk") else (name, version)
        for _, _, ranges, _, cves in advisories[ecosystem, normalize_name(kind, advisory_package)]:
            for start, end in ranges:
                is_introduced = start == "0" or not is_before(kind, advisory_version, start)
                is_fixed = end and (is_before(kind, end[1:], advisory_version) if end.startswith("=") else not is_before(kind, advisory_version, end))
                if is_introduced and not is_fixed:
                    findings |= {(f"{kind}/{normalize_name(kind, name)}@{version.split(':')[-1]}", cve) for cve in cves}
    return findings


def normalize_purl(purl):
    """Reduces a package URL to the parts that all scanners report: `deb/libssl3@3.0.9-1`."""
    path = urllib.parse.unquote(purl.removeprefix("pkg:").split("?")[0].split("#")[0])
    path, _, version = path.rpartition("@")
    kind, _, name = path.partition("/")
    if kind in ("deb", "apk", "rpm"):
        name = name.rsplit("/", 1)[-1]
    elif kind == "maven":
        name = name.replace("/", ":")
    return f"{kind}/{normalize_name(kind, name)}@{version.split(':')[-1].removeprefix('v')}"


def read_findings(scanner, file):
    """Yields each finding of a scanner's report as the package and all IDs of the vulnerability."""
    if scanner == "img-scan":
        for finding in map(json.loads, file.read_text().splitlines()):
            if finding["record"] == "finding" and finding["status"] != "not_applicable":
                yield normalize_purl(finding["package"]["purl"]), {finding["check"], *finding["aliases"]}
        return
    report = json.loads(file.read_text())
    if scanner == "trivy":
        for finding in (finding for result in report.get("Results", []) for finding in result.get("Vulnerabilities", [])):
            yield normalize_purl(finding["PkgIdentifier"]["PURL"]), {finding["VulnerabilityID"], *finding.get("VendorIDs", [])}
    else:
        for match in report["matches"]:
            names = [match["vulnerability"], *match["relatedVulnerabilities"]]
            yield normalize_purl(match["artifact"]["purl"]), {name["id"] for name in names}


def compare(path, directory):
    advisories, cves_by_alias = collections.defaultdict(list), collections.defaultdict(set)
    for advisory in read_advisories(path):
        ecosystem, package, _, names, cves = advisory
        advisories[ecosystem, normalize_name(ECOSYSTEMS[ecosystem.split(":")[0]][0], package)].append(advisory)
        for name in names:
            cves_by_alias[name] |= {name} if name in cves else set(cves)
    counts = collections.defaultdict(collections.Counter)
    for image in sorted(pathlib.Path(directory).iterdir()):
        truth = ground_truth(advisories, json.loads((image / "packages").read_text()))
        for scanner in ("img-scan", "trivy", "grype"):
            reported = {(package, cve) for package, names in read_findings(scanner, image / f"{scanner}.json") for name in names for cve in cves_by_alias[name]}
            # A scanner may also report the Python package inside a vulnerable OS package; that is no false positive.
            duplicates = {(package, cve) for package, cve in reported - truth if package.startswith("pypi/") and any(cve == other for _, other in truth)}
            for outcome, findings in (("found", truth & reported), ("missed", truth - reported), ("false", reported - truth - duplicates)):
                counts[scanner][outcome] += len(findings)
                if outcome != "found":
                    for package, cve in sorted(findings):
                        print(f"{scanner} {outcome} {image.name} {package} {cve}", file=sys.stderr)
    for scanner, count in counts.items():
        print(scanner, count["found"], count["missed"], count["false"])


if __name__ == "__main__":
    {"feed": feed, "archives": archives, "grype": grype, "images": images, "compare": compare}[sys.argv[1]](*sys.argv[2:])
