#!/bin/sh
# Packs the binary $1 into the directory $2, for the machine that this runs on. `make package` calls it.
#
#   phantomdb-VERSION-linux-MACHINE.tar.gz   the stripped binary, man pages, completions, unit and configuration, monitoring/, licences
#   phantomdb_VERSION_ARCHITECTURE.deb       the same, with the scripts of debian/
#   phantomdb-VERSION-linux-MACHINE.debug    what was stripped: beside the binary it gives backtraces names and lines
set -eu
: "${2:?usage: build.sh PATH-OF-PHANTOMDB DIRECTORY}"
umask 022
here=$(cd "$(dirname "$0")" && pwd)
binary=$(realpath "$1")
mkdir -p "$2"
out=$(realpath "$2")
version=$("$binary" --version | cut -d' ' -f2 | cut -d+ -f1)
name=phantomdb-$version-linux-$(uname -m)
architecture=$(dpkg --print-architecture)
deb=phantomdb_${version}_$architecture.deb
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"

# bin/ and share/, as both packages have them.
mkdir -p usr/bin usr/share/bash-completion/completions usr/share/zsh/site-functions usr/share/fish/vendor_completions.d
objcopy --only-keep-debug --compress-debug-sections=zlib "$binary" "$out/$name.debug"
chmod 0644 "$out/$name.debug"
objcopy --strip-all --remove-section=.comment --add-gnu-debuglink="$out/$name.debug" "$binary" usr/bin/phantomdb
chmod 0755 usr/bin/phantomdb
usr/bin/phantomdb completions bash >usr/share/bash-completion/completions/phantomdb
usr/bin/phantomdb completions zsh >usr/share/zsh/site-functions/_phantomdb
usr/bin/phantomdb completions fish >usr/share/fish/vendor_completions.d/phantomdb.fish
usr/bin/phantomdb man-pages usr/share/man/man1
gzip -9n usr/share/man/man1/*.1
install -m 0644 -D -t usr/share/phantomdb/monitoring "$here/monitoring/alerts.yaml" "$here/monitoring/dashboard.json"
mkdir -p usr/share/doc/phantomdb
python3 -B "$here/notices.py" >usr/share/doc/phantomdb/THIRD-PARTY-NOTICES

cp -Rl usr "$name"
install -m 0644 -D -t "$name/share/doc/phantomdb" "$here/../LICENSE" "$here/phantomdb.service" "$here/phantomdb.toml"
tar --sort=name --owner=0 --group=0 --numeric-owner -czf "$out/$name.tar.gz" "$name"

mkdir -p root/DEBIAN
mv usr root
mv root/usr/share/zsh/site-functions root/usr/share/zsh/vendor-completions
install -m 0644 -D -t root/etc/phantomdb "$here/phantomdb.toml"
install -m 0644 -D -t root/lib/systemd/system "$here/phantomdb.service"
install -m 0644 -D -t root/usr/share/doc/phantomdb "$here/debian/copyright"
install -m 0644 -t root/DEBIAN "$here/debian/conffiles"
install -m 0755 -t root/DEBIAN "$here/debian/postinst" "$here/debian/prerm" "$here/debian/postrm"
(cd root && find lib usr -type f -exec md5sum {} + | sort -k 2 >DEBIAN/md5sums)
# dpkg-shlibdeps wants to be in a source package.
install -D /dev/null debian/control
libraries=$(dpkg-shlibdeps -O root/usr/bin/phantomdb)
# dpkg-shlibdeps looks at symbols only. Packed relocations (server/build.rs) need a loader that knows them.
if readelf --dynamic root/usr/bin/phantomdb | grep -q '(RELR)'; then
    libraries="$libraries, libc6 (>= 2.36)"
fi
sed -e "s/@VERSION@/$version/; s/@ARCHITECTURE@/$architecture/; s/@SIZE@/$(du -sk root | cut -f1)/" \
    -e "s/@LIBRARIES@/${libraries#shlibs:Depends=}/" \
    -e "s/@MAINTAINER@/${DEBFULLNAME:-PhantomDB maintainers} <${DEBEMAIL:-maintainers@phantomdb.invalid}>/" \
    "$here/debian/control" >root/DEBIAN/control
dpkg-deb --root-owner-group -Zxz --build root "$out/$deb" >/dev/null

du --si --apparent-size "$out/$name.tar.gz" "$out/$deb" "$out/$name.debug"
echo "the stripped binary has $(wc -c <root/usr/bin/phantomdb) bytes"
