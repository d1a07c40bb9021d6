#!/bin/sh
# Builds the last release from the history of this repository into dist/, for the tests of upgrades and downgrades.
set -eu
cd "$(dirname "$0")/.."
release=0.1.0
commit=a4f7ccd3c930513f3e76a7dae45a903603372cc2
binary=dist/ayder-$release
[ -x "$binary" ] && exit 0
git cat-file -e "$commit^{commit}" 2>/dev/null || exit 1
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
git archive "$commit" | tar -x -C "$folder"
(cd "$folder" && npm run --silent build)
mkdir -p dist
mv "$folder"/dist/ayder-linux-* "$binary"
