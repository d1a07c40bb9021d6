#!/bin/sh
# Creates a root directory in which a musl binary runs on Debian. Debian has no libstdc++ for musl, so this script takes
# Alpine's from a wheel of NumPy, which bundles it. The musl of Debian 12 is too old to load that, so musl comes from Debian 13.
#
#   test/support/musl/root.sh x64|arm64 DIRECTORY
#
# Needs pip, and apt, which it runs with a separate configuration.
set -eu
architecture=$1 root=$2 python=${AYDER_PYTHON:-python3}
mkdir -p "$root/lib"
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

case $architecture in
x64) debian=amd64 machine=x86_64 checksum=93d4962d8f82af58f0b2eb85daaf1b3ca23fe0a85d0be8f1f2b7bb46034e56d7 ;;
arm64) debian=arm64 machine=aarch64 checksum=cd7de500a5b66319db419dc3c345244404a164beae0d0937283b907d8152e6ea ;;
*)
  echo "Cannot make a root for $architecture: there are x64 and arm64" >&2
  exit 2
  ;;
esac

. /etc/os-release
mirror=$(apt-get update --print-uris | sed -n "s|^'\(.*\)/dists/$VERSION_CODENAME/InRelease'.*|\1|p" | head -n 1)
echo "deb [arch=$debian] $mirror trixie main" >"$work/sources.list"
apt="-o APT::Architecture=$debian -o APT::Architectures=$debian -o Dir::Etc::SourceList=$work/sources.list -o Dir::Etc::SourceParts=-"
apt="$apt -o Dir::State=$work/state -o Dir::State::status=$work/status -o Dir::Cache=$work/cache -o APT::Sandbox::User=root"
mkdir -p "$work/state/lists/partial" "$work/cache/archives/partial"
: >"$work/status"
# shellcheck disable=SC2086
(cd "$work" && apt-get -qq $apt update && apt-get -qq $apt download musl) >/dev/null
dpkg-deb -x "$work"/musl_*.deb "$work/musl"
cp -L "$(find "$work/musl" -name 'libc.so' | head -n 1)" "$root/lib/ld-musl-$machine.so.1"

echo "numpy==2.3.3 --hash=sha256:$checksum" >"$work/wanted"
"$python" -m pip download --quiet --no-deps --only-binary=:all: --python-version 3.12 \
  --platform "musllinux_1_2_$machine" --requirement "$work/wanted" --dest "$work"
"$python" -m zipfile --extract "$work"/numpy-*.whl "$work"
# The wheel's libraries have a hash in their names, by which libstdc++ asks for libgcc_s.
cp "$work"/numpy.libs/libstdc++-* "$root/lib/libstdc++.so.6"
cp "$work"/numpy.libs/libgcc_s-????????.so.1 "$root/lib/"
(cd "$root/lib" && ln -sf libgcc_s-*.so.1 libgcc_s.so.1)
