#!/bin/sh
# Tests the packages that build.sh has made of the binary $1 in the directory $2: boots a fresh Debian root under
# systemd-nspawn, with a network of its own, and runs inside.sh there. `make test-package` calls this. It needs root.
#
# $3 is the version to upgrade from, a .deb or a binary; without it, the same binary under a lower number.
set -eu
: "${2:?usage: run.sh PATH-OF-PHANTOMDB DIRECTORY [OLDER]}"
[ "$(id -u)" -eq 0 ] || { echo "test-package: needs root" >&2; exit 1; }
here=$(cd "$(dirname "$0")" && pwd)
version=$("$1" --version | cut -d' ' -f2 | cut -d+ -f1)
older=${3:-}
# Not /tmp, which may be mounted without devices.
work=$(mktemp -d /var/tmp/phantomdb-package-XXXXXX)
trap 'rm -rf --one-file-system "$work"' EXIT
trap 'exit 1' HUP INT TERM
root=$work/root

mkdir "$work/test"
cp "$here/inside.sh" "$work/test"
cp "$2/phantomdb_${version}_$(dpkg --print-architecture).deb" "$work/test/new.deb"
cp "$2/phantomdb-$version-linux-$(uname -m).tar.gz" "$work/test/new.tar.gz"
if [ "${older%.deb}" != "$older" ]; then
    cp "$older" "$work/test/old.deb"
else
    dpkg-deb --raw-extract "$work/test/new.deb" "$work/old"
    [ -z "$older" ] || strip -o "$work/old/usr/bin/phantomdb" "$older"
    sed -i 's/^Version: .*/&~before/' "$work/old/DEBIAN/control"
    # An older binary may not tell systemd that it is ready.
    sed -i 's/^Type=notify/Type=exec/' "$work/old/lib/systemd/system/phantomdb.service"
    dpkg-deb -Znone --build "$work/old" "$work/test/old.deb" >/dev/null
fi

# The release of this machine, whose libraries the binary was linked with.
suite=$(sed -n 's/^VERSION_CODENAME=//p' /etc/os-release)
# shellcheck disable=SC2016  # apt's own variable
mirror=$(apt-get indextargets --format '$(REPO_URI)' 'Label: Debian' "Codename: $suite" | head -n 1)
: "${mirror:?apt knows no Debian mirror for $suite; run apt-get update}"
echo "test-package: making a root of Debian $suite"
unshare --mount debootstrap --variant=minbase --include=systemd-sysv,systemd-container,dbus,postgresql-client,man-db \
    "$suite" "$root" "$mirror" >"$work/debootstrap.log" 2>&1 || { tail "$work/debootstrap.log" >&2; exit 1; }
mv "$work/test" "$root/test"

# Without systemd on this machine there is nobody to make a unit for the container.
set -- --register=no
[ -d /run/systemd/system ] || set -- "$@" --keep-unit
# The root's own systemd-nspawn: installing it on this machine might upgrade its systemd.
libraries=$(dirname "$root"/usr/lib/*-linux-*/systemd)
timeout 15m unshare --mount env LD_LIBRARY_PATH="$libraries/systemd:$libraries" "$root/usr/bin/systemd-nspawn" "$@" \
    --quiet --private-network --link-journal=no --console=read-only \
    --directory "$root" --boot systemd.run=/test/inside.sh >"$work/boot.log" 2>&1 </dev/null || true
cat "$root/test/log" || tail -n 40 "$work/boot.log"
[ -e "$root/test/passed" ] || { echo "test-package: failed" >&2; exit 1; }
echo "test-package: passed"
