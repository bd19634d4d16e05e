#!/bin/sh
# Becomes `phantomdb "$@"`, with the image's defaults for `start`. As ENV they would override a configuration file.
set -eu
[ "${1:-}" = start ] || exec phantomdb "$@"

config=${PHANTOMDB_CONFIG:-}
insecure=${PHANTOMDB_INSECURE:-}
anywhere=${PHANTOMDB_INSECURE_ANYWHERE:-}
previous=
for argument; do
    case $previous in --config | --insecure | --insecure-anywhere)
        case $argument in -*) ;; *) argument=$previous=$argument ;; esac
        ;;
    esac
    case $argument in
    --config=*) config=${argument#*=} ;;
    --insecure) insecure=true ;;
    --insecure=*) insecure=${argument#*=} ;;
    --insecure-anywhere) anywhere=true ;;
    --insecure-anywhere=*) anywhere=${argument#*=} ;;
    esac
    previous=$argument
done

# Prints what follows the key $1 in the configuration file. The server reports a file that cannot be read.
configured() {
    [ ! -f "$config" ] || LC_ALL=C sed -n -E "s/^[^#a-z]*$1[\"']?[[:space:]]*=[[:space:]]*[\"']*([^\"']*).*/\1/p" "$config"
}
is_true() { [ "${1#true}" != "$1" ]; }

# With arguments, the image 0.2.0 uses the server's own default directory.
if [ -z "$(configured data-dir)" ] && { [ -e /data/STORE ] || [ ! -e phantom-data/STORE ]; }; then
    export PHANTOMDB_DATA_DIR="${PHANTOMDB_DATA_DIR:-/data}"
fi
# An insecure server refuses other addresses than loopback.
if ! is_true "${insecure:-$(configured insecure)}" || is_true "${anywhere:-$(configured insecure-anywhere)}"; then
    [ -n "$(configured sql-addr)" ] || export PHANTOMDB_SQL_ADDR="${PHANTOMDB_SQL_ADDR:-0.0.0.0:5432}"
    [ -n "$(configured http-addr)" ] || export PHANTOMDB_HTTP_ADDR="${PHANTOMDB_HTTP_ADDR:-0.0.0.0:8080}"
fi

# The default command of the image 0.2.0 uses /data, whatever the variable and the file say.
directory=${PHANTOMDB_DATA_DIR:-$(configured data-dir)}
if [ $# = 1 ] && [ -e /data/STORE ] && [ ! -e "$directory/STORE" ]; then
    echo "phantomdb: /data holds a database and $directory holds none: choose one with start --data-dir" >&2
    exit 1
fi
exec phantomdb "$@"
