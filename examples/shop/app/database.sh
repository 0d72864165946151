#!/bin/sh
set -e
export PGDATA=/var/lib/postgresql/shop
if [ ! -e $PGDATA ]; then
  TZ=UTC initdb --no-sync --no-locale --wal-segsize=1
  echo "host all all all trust" >>$PGDATA/pg_hba.conf
fi
# A kill during a start can leave this file empty, which PostgreSQL refuses.
rm -f $PGDATA/postmaster.pid
exec postgres -h 0.0.0.0 -k "" -c shared_buffers=4MB
