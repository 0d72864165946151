"""A store on SQLite with its write-ahead log, which it often checkpoints."""

import os
import sqlite3

from toy_clients import Clients

# SQLite takes for durable what an earlier process has left in the page cache.
for name in filter(os.path.exists, ("db", "db-wal", ".")):
    file = os.open(name, os.O_RDONLY)
    os.fsync(file)
    os.posix_fadvise(file, 0, 0, os.POSIX_FADV_DONTNEED)
    os.close(file)

database = sqlite3.connect("db", isolation_level=None)
database.executescript("""
    pragma locking_mode = exclusive; pragma synchronous = extra;
    pragma journal_mode = wal; pragma wal_autocheckpoint = 0;
    create table if not exists pairs (key text primary key, value text)""")
# It also ignores a failed fsync of the directory, and a failed automatic checkpoint.
os.fsync(os.open(".", os.O_RDONLY))
clients = Clients()
while True:
    client, (verb, *arguments) = clients.next_request()
    if verb == "GET":
        rows = database.execute("select value from pairs where key = ?", arguments).fetchall()
        clients.show(client, rows[0][0] if rows else None)
        continue
    kept = "value" if verb == "APPEND" else "''"
    database.execute("insert into pairs values (?, ?) "
                     f"on conflict do update set value = {kept} || excluded.value", arguments)
    clients.confirm(client)
    if database.total_changes % 30 == 0:
        database.execute("pragma wal_checkpoint").fetchall()
