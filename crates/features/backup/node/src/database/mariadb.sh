# The preset for MariaDB. It runs in the database's container, with the variables of the image `mariadb`.
set -eu
file=${MARIADB_ROOT_PASSWORD_FILE:-${MYSQL_ROOT_PASSWORD_FILE:-}}
[ -z "$file" ] || MARIADB_ROOT_PASSWORD=$(cat "$file")
export MYSQL_PWD="${MARIADB_ROOT_PASSWORD:-${MYSQL_ROOT_PASSWORD:-${MYSQL_PWD:-}}}"

case $1 in
dump) exec mariadb-dump -u root --all-databases --single-transaction --routines --events --hex-blob --max-allowed-packet=1G ;;
# While the image initialises a database, its server has no TCP port. A refused login counts as an answer.
ready) exec mariadb-admin -u root --protocol=tcp -h 127.0.0.1 --silent ping ;;
load)
    # The image has put the password of its user `healthcheck` into the new volume, so that user stays as it is.
    own_user=$(mariadb-dump -u root --compact --no-create-info --replace --where="User='healthcheck'" mysql global_priv)
    mariadb -u root -e 'set global max_allowed_packet = 1073741824'
    { cat && printf 'use mysql;\n%s\n' "$own_user"; } | mariadb -u root --max-allowed-packet=1G >/dev/null
    ;;
check)
    queries=$(mariadb -u root -NBe "select concat('select 1 from \`', table_schema, '\`.\`', table_name, '\` limit 1;')
        from information_schema.tables where table_type in ('BASE TABLE', 'SYSTEM VERSIONED')
        and table_schema not in ('mysql', 'sys', 'performance_schema', 'information_schema')")
    rows=$(printf '%s\n' "$queries" | mariadb -u root -NB)
    [ -n "$rows" ] || { echo 'the database is empty: no table has a row' >&2 && exit 1; }
    ;;
esac
