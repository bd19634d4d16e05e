#!/bin/sh
# The life of the package, as root of the container that run.sh boots. The packages lie in /test.
set -eu
exec >/test/log 2>&1
trap '[ -e /test/passed ] || journalctl --no-pager -n 40 -u phantomdb' EXIT
export DEBIAN_FRONTEND=noninteractive LC_ALL=C.UTF-8 PGHOST=127.0.0.1 PGUSER=postgres PGSSLMODE=require
config=/etc/phantomdb/phantomdb.toml
data=/var/lib/phantomdb

fail() { echo "FAIL  $*"; exit 1; }
is() { [ "$2" = "$3" ] || fail "$1: '$2', not '$3'"; }
apt() { apt-get -y --no-install-recommends "$@" >/test/apt.log 2>&1 || fail "apt-get $*: $(cat /test/apt.log)"; }
unit() { systemctl show --value --property "$1" phantomdb; }
sql() { PGPASSWORD=$password psql -XAtqw -c "$1"; }
has_logged() { journalctl --sync && journalctl -u phantomdb | grep -qF -- "$1"; }
comes() {
    for _ in $(seq 600); do
        "$@" >/dev/null 2>&1 && return
        sleep 0.1
    done
    fail "waited in vain for: $*"
}
# Enough for a plan of the batch executor, whose threads and files the unit's hardening has to allow.
fill() { sql "CREATE TABLE kept AS SELECT g AS k, md5(g::text) AS v FROM generate_series(1, 60000) g"; }
has_rows() { is "rows $1" "$(sql 'SELECT count(DISTINCT v), sum(k) FROM kept')" "60000|1800030000"; }

# No waiting between an installation and psql: the unit is active only when the server takes clients.
apt install /test/new.deb
password=$(cat $data/postgres-password)
fill
has_rows "at first"
is "the unit" "$(unit ActiveState) $(unit UnitFileState) $(unit StatusText)" "active enabled SQL at 127.0.0.1:5432"
is "the process's user" "$(stat -c %U "/proc/$(unit MainPID)")" phantomdb
is "the data directory" "$(stat -c '%U %a' $data)" "phantomdb 700"
is "systemd's remarks" "$(systemd-analyze verify phantomdb.service 2>&1)" ""
is "changed files" "$(dpkg --verify phantomdb)" ""
man phantomdb-start | grep -q -e --data-dir || fail "no man page"
bash -c '. /usr/share/bash-completion/completions/phantomdb && complete -p phantomdb' >/dev/null
echo "ok    installed, started, connected to"

back_up() { sql "BACKUP CLUSTER TO '/var/backups/phantomdb'" >/dev/null; }
install -d -o phantomdb -m 700 /var/backups/phantomdb
! back_up 2>/dev/null || fail "the service writes to a directory that it did not find at its start"
systemctl restart phantomdb
back_up
phantomdb backup verify /var/backups/phantomdb >/dev/null
echo "ok    backed up to its directory"

# The steps of docs/operating/backups.md.
sql "DROP TABLE kept"
systemctl stop phantomdb
mv $data $data.old
install -d -o phantomdb -g phantomdb -m 700 $data
runuser -u phantomdb -- phantomdb restore --from /var/backups/phantomdb --data-dir $data >/dev/null
cp -a $data.old/certs $data
systemctl start phantomdb
has_rows "after a restore"
! back_up 2>/dev/null || fail "a restored service writes to the location of its source"
sql "CREATE BACKUP SCHEDULE nightly TO '/var/backups/phantomdb' WITH (take_over)"
back_up
phantomdb backup verify /var/backups/phantomdb >/dev/null
sql "DROP BACKUP SCHEDULE nightly"
echo "ok    restored, and backed up to the same directory"

systemctl reload phantomdb
comes has_logged "reloading the configuration"
! has_logged "$password" || fail "the journal has the password"
systemctl kill --signal=KILL phantomdb
comes sql "SELECT"
is "restarts" "$(unit NRestarts)" 1
has_rows "after a kill"
systemctl stop phantomdb
is "the end" "$(unit Result) $(unit ExecMainStatus)" "success 0"
echo "ok    reloaded, back after a kill, stopped"

apt purge phantomdb
rm -r $data
apt install /test/old.deb
comes test -e $data/postgres-password
password=$(cat $data/postgres-password)
comes sql "SELECT"
fill
echo "max-connections = 77" >>$config
apt -o Dpkg::Options::=--force-confold install /test/new.deb
has_rows "after the upgrade"
cmp "/proc/$(unit MainPID)/exe" /usr/bin/phantomdb
is "the administrator's configuration" "$(sql 'SHOW max_connections')" 77
echo "ok    upgraded from $(dpkg-deb --field /test/old.deb Version)"

systemctl --quiet disable --now phantomdb
apt reinstall /test/new.deb
is "a disabled service" "$(unit ActiveState) $(unit UnitFileState)" "inactive disabled"
systemctl --quiet enable --now phantomdb
echo "ok    a disabled service stays so"

process=$(unit MainPID)
apt remove phantomdb
[ ! -e "/proc/$process" ] || fail "the server outlives its package"
[ -e $config ] || fail "a removal deletes the configuration"
apt purge phantomdb
is "what a purge leaves" "$(find /etc /usr -name '*phantomdb*')" ""
apt install /test/new.deb
has_rows "after a purge"
echo "ok    removed, purged, installed again with its data"

apt purge phantomdb
rm -r $data
systemctl --quiet mask phantomdb 2>/dev/null
apt install /test/new.deb
apt remove phantomdb
apt install /test/new.deb
password=chosen
echo $password | install -o phantomdb -m 0400 /dev/stdin /etc/phantomdb/password
sed -i 's/^#password-file/password-file/' $config
systemctl --quiet unmask phantomdb
systemctl --quiet enable --now phantomdb
is "a chosen password" "$(sql 'SELECT 1')" 1
echo "ok    configured before its first start"

# The archive's server takes the port that the package's wants.
apt purge phantomdb
tar -xzf /test/new.tar.gz -C /usr/local --strip-components=1
password=given
systemd-run --quiet --unit=archive --service-type=notify --uid=nobody --setenv=PHANTOMDB_PASSWORD=$password \
    /usr/local/bin/phantomdb start --data-dir /tmp/archive
is "the archive's server" "$(sql 'SELECT 1')" 1
apt install /test/new.deb
grep -q "did not start" /test/apt.log || fail "no word of the start that failed"
comes has_logged "cannot listen on 127.0.0.1:5432"
echo "ok    the archive runs; a taken port is reported, and fails no installation"

touch /test/passed
