#!/bin/sh
# Builds docker/Dockerfile's last stage around the binary $1, without a registry or a Docker engine. The directory $2 gets `root`,
# a link to the image's files, and `image.json`. They are reused while their inputs stay the same. Run it in a mount namespace.
set -eu
binary=$(realpath "$1")
repository=$(cd "$(dirname "$0")/../../.." && pwd)
mkdir -p "$2"
cd "$2"
inputs=$(cd "$repository" && cat "$binary" docker/Dockerfile docker/*.sh packaging/notices.py k8s/test/e2e/image.sh | cksum)
[ "$inputs" != "$(cat inputs 2>/dev/null)" ] || exit 0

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

echo "test-kubernetes: building the image"
rm -rf inputs context
buildah rm --all >/dev/null
"$repository/docker/install.sh" "$binary" context/out
sed -n '/^FROM debian:/,$ { s/--from=build //; p }' "$repository/docker/Dockerfile" >context/Dockerfile
buildah bud --isolation chroot --pull-never --format docker --tag phantomdb context >build.log 2>&1 || { tail build.log >&2; exit 1; }
buildah rmi --prune >/dev/null
buildah inspect --type image phantomdb >image.json
container=$(buildah from --pull-never phantomdb)
ln -sfn "$(buildah mount "$container")" root
rm -r context
echo "$inputs" >inputs
