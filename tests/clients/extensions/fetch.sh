#!/bin/sh
# Downloads pgTAP and pg_partman with their tests (Debian 13's source packages) and pgmq (its own Python package) into the
# directory $1, and puts their control files and scripts into $1/extension. It needs apt-get and pip, and changes no system file.
set -eu
mkdir -p "$1"
cd "$1"
[ -e extension/pgmq.control ] && exit
mkdir -p apt/partial extension pgtap pg-partman
echo "deb-src [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] http://deb.debian.org/debian trixie main" >sources.list
private_apt() {
    apt-get -qq -o Dir::Etc::sourcelist="$PWD/sources.list" -o Dir::Etc::sourceparts=- -o Dir::State::lists="$PWD/apt" \
        -o Dir::Cache="$PWD" "$@"
}
private_apt update
private_apt source --tar-only --download-only pgtap pg-partman
tar xf pgtap_1.3.3.orig.tar.gz -C pgtap --strip-components=1
tar xf pg-partman_5.2.4.orig.tar.gz -C pg-partman --strip-components=1
python3 -m pip install -q --no-deps --no-compile --upgrade --target python pgmq==1.1.4

# These steps are those of their makefiles, which need PostgreSQL's build system.
sed 's/__OS__/linux/; s/__VERSION__/1.3/' pgtap/sql/pgtap.sql.in >extension/pgtap--1.3.3.sql
(cd pg-partman/sql && cat types/*.sql tables/*.sql functions/*.sql procedures/*.sql) >extension/pg_partman--5.2.4.sql
cp pgtap/pgtap.control pg-partman/pg_partman.control extension
# An error must not end a file, so that the assertions after it count.
printf '%s\n' '\set ON_ERROR_STOP false' >>pgtap/test/psql.sql
cp python/pgmq/sql/pgmq.sql extension/pgmq--1.13.0.sql
printf '%s\n' "default_version = '1.13.0'" "schema = pgmq" "superuser = false" >extension/pgmq.control
