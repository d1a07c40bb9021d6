#!/bin/sh
# Builds each release of test/releases.txt from the history of this repository into dist/ayder-VERSION, for the tests of
# compatibility and upgrades. With versions as arguments, it builds only those.
set -eu
cd "$(dirname "$0")/.."
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
mkdir -p dist
grep '^[0-9]' test/releases.txt | while read -r release commit _; do
  case " ${*:-$release} " in *" $release "*) ;; *) continue ;; esac
  binary=dist/ayder-$release
  [ -x "$binary" ] && continue
  git cat-file -e "$commit^{commit}" 2>/dev/null || { echo "The history lacks release $release" >&2; exit 1; }
  mkdir "$folder/$release"
  git archive "$commit" | tar -x -C "$folder/$release"
  # A build reuses the liburing that it finds, and otherwise downloads and compiles it.
  mkdir -p "$folder/$release/dist"
  cp dist/liburing-*.so "$folder/$release/dist" 2>/dev/null || true
  (cd "$folder/$release" && npm run --silent build </dev/null)
  mv "$folder/$release"/dist/ayder-linux-* "$binary"
done
