#!/bin/sh
# Installs the packages of bun.lock, Bun among them, in a clone. Needs Bun, or Node and npm.
# With --node it installs only what a node needs.
# When nothing is missing, it needs no network.
set -eu

# The checks of `npm test` run beside each other, and must not install at once.
[ -z "${AYDER_IS_SET_UP-}" ] || exit 0

bun=node_modules/.bin/bun
works() { "$1" --version >/dev/null 2>&1; }

# Bun's package holds a placeholder until its install script has run. No other package needs its script.
unpack_bun() { works $bun || node node_modules/bun/install.js; }

# A clone that has the tools keeps them: a shorter list could replace a package that they share with the node.
if [ "${1-}" = --node ] && [ ! -e node_modules/.bin/tsc ]; then
  [ -e $bun ] || echo "Installing Bun and the libraries of a node into node_modules (about 250 MB, only once)" >&2
  set -- packaging/node-packages.ts
else
  [ -e node_modules/.bin/tsc ] || echo "Installing the tools for builds and tests into node_modules (about 570 MB, only once)" >&2
  set -- install --frozen-lockfile --ignore-scripts --silent
fi
if [ -f node_modules/bun/install.js ] && unpack_bun; then
  $bun "$@"
elif works bun && bun "$@"; then
  :
else
  # npx inherits the options of the npm command that runs this script, such as `npm pack --dry-run`.
  npx --yes --global=false --dry-run=false --ignore-scripts=false --allow-scripts=bun bun@1.4.5 "$@"
fi || {
  echo "Cannot install the packages of bun.lock. To see why, run: npm install" >&2
  exit 1
}
unpack_bun
