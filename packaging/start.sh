#!/bin/sh
# `npm start`: runs Ayder from the sources of a clone.
set -eu

# npm keeps the options before `--` for itself, and passes them on only as variables.
for option in port data http config log_level curl; do
  if printenv "npm_config_$option" >/dev/null; then
    echo "npm took --$(echo $option | tr _ -) for itself. Put -- before the arguments: npm start -- --port 1110" >&2
    exit 64
  fi
done

sh packaging/setup.sh --node
# Programs in the clone import `ayder/client` from this folder. Its type declarations need tsc, which `npm test` installs.
if [ -e node_modules/.bin/tsc ]; then
  build=buildClient built=dist/client/node.d.ts
else
  build=buildClientCode built=dist/client/node.js
fi
if [ ! -f $built ] || [ -n "$(find src -type f -newer $built)" ]; then
  echo "Building the client library in dist/client" >&2
  node_modules/.bin/bun -e "await (await import('./packaging/client.ts')).$build('dist/client')" ||
    echo "Cannot build the client library. The node starts without it." >&2
fi
exec node_modules/.bin/bun src/main.ts "$@"
