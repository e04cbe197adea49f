"""Runs MariaDB and SQLite beside PostgreSQL, and records their acknowledged rows outside of the volumes.

With the argument `check`, waits for a new row in each, and prints how many acknowledged rows each lacks.
"""

import os
import sqlite3
import subprocess
import sys
import time
from collections.abc import Callable
from pathlib import Path

Query = Callable[[str], list[str]]

RECORDS = Path(__file__).parent
OPTIONS = ["--no-defaults", "--socket=/tmp/mariadb.sock", "--user=root"]
SERVER = ["/usr/sbin/mariadbd", *OPTIONS, "--datadir=/mariadb", "--skip-grant-tables", "--innodb-log-file-size=8M"]
CLIENT = ["/usr/bin/mariadb", *OPTIONS, "--unbuffered", "--skip-column-names"]
FILLER = "x" * 900


def mariadb() -> Query:
    while subprocess.run([*CLIENT, "-e", "create database if not exists app"], capture_output=True).returncode:
        time.sleep(0.3)
    client = subprocess.Popen([*CLIENT, "app"], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)

    def query(sql: str) -> list[str]:
        print(f"{sql}; select 'end';", file=client.stdin, flush=True)
        rows = []
        while (line := client.stdout.readline()) != "end\n":
            assert line, "the client exits at an error"
            rows.append(line.split()[-1].lower())
        return rows

    return query


def sqlite() -> Query:
    connection = sqlite3.connect("/sqlite/app.db", isolation_level=None, timeout=60)
    connection.executescript("pragma journal_mode = wal; pragma synchronous = full")
    return lambda sql: [str(row[0]) for row in connection.execute(sql)]


def write(connect: Callable[[], Query]) -> None:
    query = connect()
    query("create table if not exists item (id bigint primary key, filler text)")
    with (RECORDS / connect.__name__).open("ab", buffering=0) as record:
        while True:
            number = time.time_ns()
            query(f"insert into item values ({number}, '{FILLER}')")
            record.write(b"%d\n" % number)
            time.sleep(0.05)


def count_lost(connect: Callable[[], Query], integrity_check: str) -> int:
    record = RECORDS / connect.__name__
    size = record.stat().st_size
    while record.stat().st_size == size:
        time.sleep(0.05)
    acknowledged, query = set(record.read_text().split("\n")[:-1]), connect()
    assert (found := query(integrity_check)) == ["ok"], found
    return len(acknowledged - set(query(f"select id from item where filler = '{FILLER}'")))


if sys.argv[1:] == ["check"]:
    print(count_lost(mariadb, "check table item extended"), count_lost(sqlite, "pragma integrity_check"))
else:
    if not Path("/mariadb/ibdata1").exists():
        # InnoDB can recover only after its first shutdown.
        subprocess.run([*SERVER, "--bootstrap"], stdin=subprocess.DEVNULL, check=True)
    servers = [subprocess.Popen(command) for command in (["/start"], SERVER)]
    for database in (mariadb, sqlite):
        if os.fork() == 0:
            write(database)
    # The task restarts when any of them fails.
    os.wait()
    sys.exit(1)
