#!/bin/sh
# Installs Ayder from a release: downloads the executable for this machine, verifies its checksum and puts it in place.
#
#   sh install.sh BASE [DIRECTORY]
#   curl -fsSL BASE/install.sh | sh -s -- BASE
#
# BASE is the address of the release, or a directory that contains it.
# DIRECTORY is where the program goes. Default: /usr/local/bin for root, ~/.local/bin for others.
set -eu

fail() {
  echo "Cannot install Ayder: $1" >&2
  exit 1
}

# Prints the target of this machine, as in the names of the executables.
target() {
  case $(uname -s) in
  Linux | Darwin) ;;
  *) fail "it runs on Linux and macOS, and this is $(uname -s). On Windows, use WSL 2" ;;
  esac
  case $(uname -m) in
  x86_64 | amd64) architecture=x64 ;;
  aarch64 | arm64) architecture=arm64 ;;
  *) fail "there is no executable for the architecture $(uname -m)" ;;
  esac
  if [ "$(uname -s)" = Darwin ]; then
    echo "darwin-$architecture"
  # Only glibc knows this variable. Looking for musl's files is unreliable: glibc systems can have them, too.
  elif getconf GNU_LIBC_VERSION >/dev/null 2>&1; then
    echo "linux-$architecture"
  elif ls /lib/ld-musl-* >/dev/null 2>&1; then
    echo "linux-$architecture-musl"
  else
    fail "this system has neither glibc nor musl"
  fi
}

# fetch FILE TO: copies a file of the release.
fetch() {
  case $base in
  http://* | https://*)
    if command -v curl >/dev/null; then
      curl -fsSL -o "$2" "$base/$1"
    elif command -v wget >/dev/null; then
      wget -q -O "$2" "$base/$1"
    else
      fail "it needs curl or wget"
    fi
    ;;
  *) cp "$base/$1" "$2" ;;
  esac || fail "$base/$1 is not available"
}

main() {
  [ $# -ge 1 ] || fail "the address of the release is missing. Usage: install.sh BASE [DIRECTORY]"
  base=${1%/}
  if [ "$(id -u)" = 0 ]; then home=/usr/local/bin; else home=$HOME/.local/bin; fi
  directory=${2:-$home}
  name=ayder-$(target)

  mkdir -p "$directory" || fail "$directory cannot be created"
  # Download to the program's file system, so that a rename replaces the program atomically, even while it runs.
  work=$(mktemp -d "$directory/.ayder.XXXXXX") || fail "$directory is not writable"
  trap 'rm -rf "$work"' EXIT
  trap 'exit 130' INT TERM
  fetch SHA256SUMS "$work/SHA256SUMS"
  sum=$(sed -n "s/^\([0-9a-f]\{64\}\)  $name\$/\1/p" "$work/SHA256SUMS")
  [ -n "$sum" ] || fail "the release has no $name"
  echo "Downloading $name"
  fetch "$name" "$work/ayder"
  # Older versions of macOS have only shasum.
  [ "$({ sha256sum "$work/ayder" 2>/dev/null || shasum -a 256 "$work/ayder"; } | cut -d ' ' -f 1)" = "$sum" ] ||
    fail "the checksum of $name is wrong. Nothing was installed"
  chmod 755 "$work/ayder"
  version=$("$work/ayder" version) || case $name in
  *musl) fail "$name does not run here. It needs the C++ library: apk add libstdc++" ;;
  *) fail "$name does not run here" ;;
  esac
  mv -f "$work/ayder" "$directory/ayder"

  echo "Installed Ayder $version as $directory/ayder"
  case :$PATH: in
  *:"$directory":*) echo "Start a node: ayder" ;;
  *) echo "Start a node: $directory/ayder" ;;
  esac
}

# Called on the last line, so that a partly downloaded script does nothing.
main "$@"
