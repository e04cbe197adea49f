# The preset for PostgreSQL. It runs in the database's container, with the variables of the image `postgres`.
set -eu
[ -z "${POSTGRES_USER_FILE:-}" ] || POSTGRES_USER=$(cat "$POSTGRES_USER_FILE")
[ -z "${POSTGRES_PASSWORD_FILE:-}" ] || POSTGRES_PASSWORD=$(cat "$POSTGRES_PASSWORD_FILE")
export PGUSER="${POSTGRES_USER:-${PGUSER:-postgres}}" PGPASSWORD="${POSTGRES_PASSWORD:-${PGPASSWORD:-}}" PGDATABASE=postgres

# The image has created its superuser already, which can be neither dropped nor created again. Roles come before the
# first database, and the rest of the dump passes unchanged.
keep_existing_roles() {
    while IFS= read -r line; do
        case $line in
        'DROP ROLE '*) ;;
        'CREATE ROLE '*) echo "DO \$role\$BEGIN" && printf '%s\n' "$line" && echo "EXCEPTION WHEN duplicate_object THEN NULL; END\$role\$;" ;;
        '\connect '*) printf '%s\n' "$line" && break ;;
        *) printf '%s\n' "$line" ;;
        esac
    done
    cat
}

one_row_of_each_table() {
    printf '%s\n' "select format('select 1 from %s limit 1', oid::regclass) from pg_class where relkind = 'r'
        and relnamespace not in ('pg_catalog'::regnamespace, 'information_schema'::regnamespace) \\gexec" |
        PGDATABASE=$1 psql -XAt -v ON_ERROR_STOP=1
}

case $1 in
dump) exec pg_dumpall --no-password --clean --if-exists ;;
# While the image initialises a database, its server has no TCP port.
ready) exec pg_isready -q -h 127.0.0.1 ;;
load) keep_existing_roles | psql -Xq -v ON_ERROR_STOP=1 >/dev/null ;;
check)
    databases=$(psql -XAtc 'select datname from pg_database where datallowconn')
    rows=$(printf '%s\n' "$databases" | while IFS= read -r name; do one_row_of_each_table "$name" || exit; done)
    [ -n "$rows" ] || { echo 'the database is empty: no table has a row' >&2 && exit 1; }
    ;;
esac
