#!/bin/bash
# Uses a Debian package as an operator would, in a copy of this system that runs systemd: install, write, upgrade, remove,
# install again, purge.
#
#   test/debian-package.sh dist/release/ayder_0.4.0_amd64.deb
#
# Needs root, Debian and systemd-container. The copy is an overlay in memory, with a network of its own: this system does not
# change. Without a mount namespace of its own the script starts itself again in one.
set -euo pipefail
if [ "${HAS_OWN_MOUNTS:-}" != 1 ]; then
  HAS_OWN_MOUNTS=1 exec unshare --mount --propagation private "$0" "$@"
fi

work=$(mktemp -d)
container='' system=''
leave() {
  [ -z "$system" ] || kill -KILL "$system" 2>/dev/null || true
  [ -z "$container" ] || { kill -KILL "$container" 2>/dev/null; wait "$container" 2>/dev/null; } || true
  umount "$work/root" "$work" 2>/dev/null || true
  rmdir "$work"
}
trap leave EXIT
mount -t tmpfs tmpfs "$work"
mkdir "$work/changes" "$work/internal" "$work/root"
mount -t overlay -o "lowerdir=/,upperdir=$work/changes,workdir=$work/internal" overlay "$work/root"
# The same package with a higher version.
dpkg-deb --raw-extract "$1" "$work/next"
version=$(dpkg-deb --field "$1" Version)
sed -i "s/^Version: .*/Version: $version+next/" "$work/next/DEBIAN/control"
dpkg-deb --root-owner-group -Znone --build "$work/next" "$work/root/next.deb" >/dev/null
rm -r "$work/next"
cp "$1" "$work/root/ayder.deb"
# This policy file prevents services from starting in build environments.
rm -f "$work/root/usr/sbin/policy-rc.d"
# Without this file, dpkg does not index all manual pages again after each step.
rm -f "$work/root/var/lib/man-db/auto-update"

systemd-nspawn --quiet --directory="$work/root" --machine="ayder-$$" --private-network --register=no --keep-unit --boot \
  -- --unit=basic.target </dev/null >"$work/boot.log" 2>&1 &
container=$!

inside() { nsenter --target "$system" --all -- "$@"; }
fail() {
  echo "FAILED: $1"
  inside journalctl --unit ayder --no-pager --lines 20 || tail "$work/boot.log"
  exit 1
}
until_true() { # WHAT COMMAND...
  what=$1
  shift
  for _ in $(seq 200); do
    if "$@" >/dev/null 2>&1; then return; fi
    sleep 0.05
  done
  fail "$what"
}
is_running() { system=$(pgrep --parent "$container") && inside systemctl is-active basic.target; }
until_true "systemd does not start" is_running

# dpkg asks before it replaces a changed configuration, and fails here without an answer.
install() { inside env DEBIAN_FRONTEND=noninteractive dpkg --install "$1" </dev/null || fail "dpkg cannot install $1"; }
# systemctl waits until the node has reported its start, so that the first request after an installation succeeds.
holds() { # VALUES...
  inside systemctl --quiet is-active ayder || fail "the service does not run"
  got=$(inside ayder consume orders --json | sed -n 's/.*"value":"\([^"]*\)".*/\1/p' | sort | tr '\n' ' ')
  [ "$got" = "$* " ] || fail "the topic has $got, not $*"
}
# Act as a new user who follows the documentation: no root, no settings.
as_reader() { inside runuser --login reader --whitelist-environment=AYDER_TOKEN --command "$1"; }
write() { # VALUE
  as_reader "echo '$1' | ayder produce orders" >/dev/null || fail "the node takes no record"
  # A tail ends only when it is stopped.
  as_reader "ayder tail orders --since 1h --raw" >"$work/tail.log" 2>&1 &
  tail=$!
  until_true "ayder tail does not show the record $1" grep --quiet --line-regexp "$1" "$work/tail.log"
  inside pkill --signal INT --euid reader --exact ayder
  wait "$tail" || true
}

inside useradd --create-home --shell /bin/bash reader
install /ayder.deb
if inside ayder status 2>/dev/null; then fail "a new install accepts the token dev"; fi
AYDER_TOKEN=$(inside cat /var/lib/ayder/generated-token)
export AYDER_TOKEN
inside ss -Hltn | grep -q ' 127.0.0.1:1109 ' || fail "a new install does not listen on loopback"
write first
holds first
[ "$(inside ps -o user= -C ayder | sort -u)" = ayder ] || fail "the node runs as another user"
[ "$(inside stat -c '%U %a' /var/lib/ayder /etc/ayder/ayder.toml | tr '\n' ' ')" = "ayder 700 root 640 " ] ||
  fail "the files have other permissions"
# SQL runs in processes that the node starts, with the same restrictions.
inside ayder sql 'select count(*) as n from orders' --json | grep -q '"n":1' || fail "SQL does not work"
echo "installed: the service runs as the user ayder"

echo 'log_level = "debug"' | inside tee -a /etc/ayder/ayder.toml >/dev/null
install /next.deb
inside ayder consume orders >/dev/null
write second
holds first second
inside grep -q debug /etc/ayder/ayder.toml || fail "the upgrade replaced the configuration"
echo "upgraded: the records and the configuration are still there"

inside systemctl kill --signal KILL ayder
until_true "systemd does not start the node again" inside ayder healthcheck
holds first second
echo "killed: systemd started the node again"

inside dpkg --remove ayder
until_true "the service runs after the removal" inside sh -c '! systemctl --quiet is-active ayder'
install /next.deb
holds first second
echo "removed and installed again: the records are still there"

# As after an install of a release that generated no token.
inside rm /etc/default/ayder
install /next.deb
AYDER_TOKEN=dev holds first second
echo "upgraded an install with the token dev: it still works"

inside dpkg --purge ayder
# The upper layer of the overlay has every file that was created in the container.
left=$(cd "$work/changes" && find . -name '*ayder*' -newer ayder.deb -not -path './tmp/*' -not -path '/*/log/*')
[ -z "$left" ] || fail "the purge left $left"
if inside getent passwd ayder; then fail "the purge left the user"; fi
echo "purged: nothing is left"
echo "DEBIAN PACKAGE: ALL GOOD"
