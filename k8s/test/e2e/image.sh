#!/bin/sh
# Builds the last stages of the Dockerfiles around the server $1 and the operator $2, without a registry or a Docker engine.
# Each image gets a directory in $3 with `root`, a link to its files, and `image.json`. Run it in a mount namespace.
set -eu
server=$(realpath "$1")
operator=$(realpath "$2")
repository=$(cd "$(dirname "$0")/../../.." && pwd)
mkdir -p "$3"
cd "$3"

buildah() { command buildah --root "$PWD/storage" --runroot "$PWD/run" --storage-driver vfs "$@"; }

base=$(sed -n 's/^FROM debian:/debian:/p' "$repository/docker/Dockerfile")
if ! buildah inspect --type image "docker.io/library/$base" >/dev/null 2>&1; then
    echo "test-kubernetes: making a stand-in for $base"
    suite=${base#*:}
    # shellcheck disable=SC2016  # apt's own variable
    mirror=$(apt-get indextargets --format '$(REPO_URI)' 'Label: Debian' | head -n 1)
    container=$(buildah from scratch)
    root=$(buildah mount "$container")
    unshare --mount debootstrap --variant=minbase "${suite%-slim}" "$root" ${mirror:+"$mirror"} >debootstrap.log 2>&1 ||
        { tail debootstrap.log >&2; exit 1; }
    rm -rf "$root"/var/cache/apt/archives/*.deb "$root"/usr/share/locale/* "$root"/usr/share/doc/*
    buildah config --env PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin "$container"
    buildah commit --quiet --rm --format docker "$container" "docker.io/library/$base" >/dev/null
fi

# build NAME SOURCE-DIRECTORY BINARY reuses the image while its inputs, and those of the image before it, stay the same.
build() {
    inputs=${inputs:-}$(cd "$repository" && cat "$3" "$2/Dockerfile" "$2"/*.sh packaging/notices.py k8s/test/e2e/image.sh | cksum)
    [ "$inputs" != "$(cat "$1/inputs" 2>/dev/null)" ] || return 0
    echo "test-kubernetes: building the image $1"
    rm -rf "$1" context
    mkdir "$1"
    buildah rm "$1-working-container" >/dev/null 2>&1 || true
    "$repository/$2/install.sh" "$3" context/out
    sed '/^FROM .* AS build$/,/^$/d; s/--from=build //' "$repository/$2/Dockerfile" >context/Dockerfile
    buildah bud --isolation chroot --pull-never --format docker --build-arg SERVER_IMAGE=phantomdb --tag "$1" context >build.log 2>&1 ||
        { tail build.log >&2; exit 1; }
    buildah inspect --type image "$1" >"$1/image.json"
    ln -s "$(buildah mount "$(buildah from --pull-never "$1")")" "$1/root"
    rm -r context
    echo "$inputs" >"$1/inputs"
}

build phantomdb docker "$server"
build phantomdb-operator k8s/operator "$operator"
buildah rmi --prune >/dev/null
