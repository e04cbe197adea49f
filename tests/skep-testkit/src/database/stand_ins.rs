//! Images that behave like the official ones of three databases: they initialise an empty volume, and require the password
//! of their variable. The servers are this machine's, which containers get by [`super::binds`].

use anyhow::Result;
use skep_lab::Host;

use crate::images;

/// It refuses the files of another `PG_MAJOR`, although all tags have the same programs.
const POSTGRES: &str = r#"#!/bin/sh -e
export PGDATA=${PGDATA:-/var/lib/postgresql/data}
nobody='/usr/bin/setpriv --reuid 65534 --regid 65534 --clear-groups'
if [ ! -e $PGDATA/PG_VERSION ]; then
  chown 65534 $PGDATA
  echo "${POSTGRES_PASSWORD:?}" >/tmp/password
  $nobody initdb -U postgres --pwfile /tmp/password -A trust --locale C --no-sync
  echo 'host all all all scram-sha-256' >>$PGDATA/pg_hba.conf
  echo $PG_MAJOR >$PGDATA/major
fi
[ "$(cat $PGDATA/major)" = $PG_MAJOR ] || { echo 'database files are incompatible with server'; exit 1; }
exec $nobody postgres -h '*' -k /tmp -c dynamic_shared_memory_type=sysv
"#;

/// Like the official image, it keeps the random password of the user `healthcheck` in the volume.
const MARIADB: &str = r#"#!/bin/sh -e
options='--no-defaults --user=root --datadir=/var/lib/mysql --innodb-log-file-size=8M --skip-name-resolve'
mkdir -p /run/mysqld
if [ ! -d /var/lib/mysql/mysql ]; then
  mariadb-install-db $options --auth-root-authentication-method=normal --skip-test-db >/dev/null
  own=$(head -c 9 /dev/urandom | od -An -tx1 | tr -d ' ')
  printf '[client]\nuser=healthcheck\npassword=%s\n' $own >/var/lib/mysql/.my-healthcheck.cnf
  echo "flush privileges;
    alter user root@localhost identified by '${MARIADB_ROOT_PASSWORD:?}';
    create user healthcheck@localhost identified by '$own';" | /usr/sbin/mariadbd $options --bootstrap
fi
exec /usr/sbin/mariadbd $options
"#;

const REDIS: &str = "#!/bin/sh\nexec redis-server --dir /data --protected-mode no --repl-diskless-sync-delay 0 \"$@\"\n";

/// Imports `postgres:MAJOR`, `mariadb` or `redis`. Any other name gets an image with the clients, whose `apt-get` does nothing.
pub fn import(host: &Host, name: &str) -> Result<()> {
    let (repository, tag) = name.split_once(':').unwrap_or((name, ""));
    let (start, signal) = match repository {
        "postgres" => (Some(POSTGRES), "SIGINT"),
        "mariadb" => (Some(MARIADB), "SIGTERM"),
        "redis" => (Some(REDIS), "SIGTERM"),
        _ => (None, "SIGTERM"),
    };
    let files = [
        ("start", start.unwrap_or("#!/bin/sh\nexec \"$@\"\n")),
        ("bin/apt-get", "#!/bin/sh\n"),
    ];
    let programs = super::programs()?;
    let changes = [
        format!(
            "ENV PATH={}:/bin:/usr/bin PGHOST=/tmp PG_MAJOR={tag}",
            programs.display()
        ),
        "ENTRYPOINT [\"/start\"]".to_owned(),
        format!("STOPSIGNAL {signal}"),
    ];
    let mut words = vec!["import"];
    words.extend(changes.iter().flat_map(|change| ["-c", change]));
    words.extend(["-", name]);
    host.docker_with_input(&words, &images::scripts(&files)?)
        .ok();
    Ok(())
}
