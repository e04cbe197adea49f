# The preset for Redis 7 and later. It runs in the server's container.
set -eu
[ -z "${REDIS_PASSWORD:-}" ] || export REDISCLI_AUTH="${REDISCLI_AUTH:-$REDIS_PASSWORD}"

setting() { redis-cli -e --raw config get "$1" | sed 1d; }

case $1 in
dump) exec redis-cli --rdb - ;;
ready) redis-cli ping | grep -q PONG ;;
load)
    cd "$(setting dir)"
    file=$(setting dbfilename)
    # With an append-only file, Redis would ignore the snapshot and start empty. It accepts a snapshot as that file.
    [ "$(setting appendonly)" != yes ] || file=$(setting appendfilename)
    # The server is empty, and must not overwrite the file when it stops.
    redis-cli -e config set save '' appendonly no >/dev/null
    rm -rf "$(setting appenddirname)" "$(setting dbfilename)"
    cat >"$file"
    # A server that sends a snapshot without writing it to its disk adds a mark of 40 hexadecimal digits.
    if [ "$(tail -c 40 "$file" | tr -cd 0-9a-f | wc -c)" -eq 40 ]; then
        truncate -s $(($(wc -c <"$file") - 40)) "$file"
    fi
    [ "$(id -u)" != 0 ] || chown "$(stat -c %u:%g .)" "$file"
    ;;
check) redis-cli -e info keyspace | grep -q '^db' || { echo 'the database is empty: it has no key' >&2 && exit 1; } ;;
esac
