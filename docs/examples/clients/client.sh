attempts=30

call() { # PATH [CURL OPTIONS]
  path=$1
  shift
  for _ in $(seq "$attempts"); do
    reply=$(curl -sS --location-trusted --max-time 70 -w ' %{http_code}' \
      -H 'Authorization: Bearer dev' "$@" "http://localhost:1109/broker/$path" 2>&1) &&
      case $reply in
        *200) printf '%s\n' "${reply% *}"; return ;;
        *429 | *5??) ;;
        *) break ;;
      esac
    sleep 1
  done
  printf '%s\n' "$reply" >&2
  return 1
}

produce() { # TOPIC VALUE
  call "topics/$1/produce?idempotency_key=$(cat /proc/sys/kernel/random/uuid)" --data-raw "$2"
}

consume() { # TOPIC GROUP COMMAND: runs the command with each message, as JSON
  while page=$(call "consume/$1/$2?wait_ms=30000"); do
    printf '%s' "$page" | jq -c '.messages[]' | while read -r message; do
      "$3" "$message" || exit 1
    done || return 1
    offsets=$(printf '%s' "$page" | jq -c --arg topic "$1" --arg group "$2" \
      'select(.count > 0) | {topic: $topic, group: $group, offsets: .commit}')
    [ -z "$offsets" ] || call commit -d "$offsets" >/dev/null || return 1
  done
  return 1
}
