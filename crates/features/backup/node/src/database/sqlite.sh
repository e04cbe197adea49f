# The preset for SQLite. The backup has the volume's files, and its dump is an archive with a consistent copy of each
# database among them. It runs in the application's container, which needs the programs sqlite3 and tar.
set -eu
cd "$SKEP_VOLUME"

databases() {
    find . -type f -size +0 | while IFS= read -r file; do
        [ "$(head -c 15 "$file" 2>/dev/null | tr -d '\000')" != 'SQLite format 3' ] || printf '%s\n' "$file"
    done
}

one_row_of_each_table() {
    result=$(sqlite3 "$1" 'pragma quick_check')
    [ "$result" = ok ] || { echo "$1 is damaged: $result" >&2 && exit 1; }
    sqlite3 "$1" "select printf('select 1 from \"%w\" limit 1;', name) from sqlite_master
        where type = 'table' and rootpage > 0 and name not like 'sqlite_%'" | sqlite3 -bail "$1"
}

[ "$1" != ready ] || exit 0
copies=$(mktemp -d)
trap 'rm -rf "$copies"' EXIT
case $1 in
dump)
    found=$(databases)
    [ -n "$found" ] || { echo "no SQLite database is in $SKEP_VOLUME" >&2 && exit 1; }
    printf '%s\n' "$found" | while IFS= read -r file; do
        mkdir -p "$copies/all/${file%/*}"
        sqlite3 -cmd '.timeout 60000' "$file" "vacuum into '$copies/one'" </dev/null >&2
        mv "$copies/one" "$copies/all/$file"
    done
    tar -cf - -C "$copies/all" .
    ;;
load)
    tar -xf - -C "$copies"
    (cd "$copies" && find . -type f) | while IFS= read -r file; do
        mkdir -p "${file%/*}"
        rm -f "$file-wal" "$file-shm" "$file-journal"
        # This keeps the file's owner and mode.
        cat "$copies/$file" >"$file"
    done
    ;;
check)
    rows=$(databases | while IFS= read -r file; do one_row_of_each_table "$file" </dev/null || exit; done)
    [ -n "$rows" ] || { echo 'the database is empty: no table has a row' >&2 && exit 1; }
    ;;
esac
