# shellcheck shell=bash
# A signed part of Debian 12 and its backports, from which hosts of the lab install Zabbix.
#
#   need_debian_mirror       builds it inside the lab's package mirror
#   use_debian_mirror HOST   gives a host the source and the key that a Debian system has; its backports are not among them

uses packages zabbix

need_debian_mirror() {
  need_cluster_hosts || return 1
  [ ! -e "$PACKAGE_MIRROR/debian/key.asc" ] || return 0
  local work status=0
  work=$(mktemp -d) && chmod 0755 "$work"
  (build_debian_mirror "$work") || status=1
  GNUPGHOME=$work/gnupg gpgconf --kill gpg-agent
  rm -rf "$work"
  return $status
}

build_debian_mirror() {
  local work=$1 mirror=$PACKAGE_MIRROR/debian libraries packages suite
  say "fetching Zabbix and its dependencies into $mirror"
  mkdir -p "$work/packages" && zabbix_backports "$work" zabbix-server-pgsql zabbix-frontend-php || return 1
  mapfile -t libraries < <(dpkg-deb -f "$work"/packages/zabbix-server*.deb Depends | grep -oE '\blib[a-z0-9.+-]+')
  packages=(zabbix-agent postgresql nginx php-{fpm,pgsql,curl,bcmath,gd,mbstring,xml} php locales fonts-dejavu-core fping "${libraries[@]}")
  DEBIAN_PACKAGES_DIR=$work/main need_debian_packages "${packages[@]}" || return 1

  rm -rf "$mirror" && mkdir -p "$mirror"/pool/bookworm{,-backports} && cd "$mirror" &&
    mv "$work"/main/*.deb pool/bookworm && mv "$work"/packages/*.deb pool/bookworm-backports || return 1
  export GNUPGHOME=$work/gnupg
  install -d -m 0700 "$GNUPGHOME" && quietly gpg --batch --passphrase '' --quick-generate-key debian ed25519 sign never || return 1
  for suite in bookworm bookworm-backports; do
    mkdir -p "dists/$suite/main/binary-amd64" && dpkg-scanpackages "pool/$suite" 2>/dev/null >"dists/$suite/main/binary-amd64/Packages" &&
      { release_fields $suite && apt-ftparchive release "dists/$suite"; } >"$work/Release" &&
      gpg --batch --clearsign --output "dists/$suite/InRelease" "$work/Release" || return 1
  done
  gpg --batch --armor --export debian >key.asc && chmod -R a+rX .
}

release_fields() {
  printf 'Codename: %s\nSuite: %s\nComponents: main\nArchitectures: amd64\n' "$1" "$1"
  if [ "$1" = bookworm ]; then echo 'Label: Debian'; else printf 'Label: Debian Backports\nNotAutomatic: yes\nButAutomaticUpgrades: yes\n'; fi
}

use_debian_mirror() {
  hosts exec "$1" sh -c 'cp /opt/mirror/debian/key.asc /etc/apt/trusted.gpg.d/mirror.asc &&
    echo "deb file:/opt/mirror/debian bookworm main" >/etc/apt/sources.list'
}
