# Stand-ins for the machines node1 to node4, for a bash that sources this file. The root of each is a directory in $HOME, and
# the array HTTP has their addresses.

for node in node1 node2 node3 node4; do
  mkdir -p ~/$node/etc/systemd/system ~/$node/usr/bin
done

# The program is already built, and the nodes run as the user of the test.
npm() { [ "$*" = "run build" ]; }
useradd() { :; }
chown() { :; }

on_machine() { sed -E "s#/(etc|usr|var)/#$HOME/$machine&#g"; }

ssh() (
  machine=$1
  eval "$(on_machine <<<"$2")"
)

scp() {
  local to=${!#}
  cp "${@:1:$#-1}" "$HOME/${to/:/}"
}

# Like systemd, runs the unit's command and returns when the node listens.
systemctl() {
  [ "$*" = "enable --now ayder" ]
  cd "$HOME/$machine"
  on_machine <etc/ayder/ayder.toml >settings
  mv settings etc/ayder/ayder.toml
  : >log
  RF_HTTP_ADDR=${HTTP[${machine#node} - 1]} \
    $(sed -n 's/^ExecStart=//p' etc/systemd/system/ayder.service | on_machine) >>log 2>&1 &
  until grep -q '"event":"listening"' log; do
    kill -0 $! || { cat log >&2; exit 1; }
    sleep 0.1
  done
}
