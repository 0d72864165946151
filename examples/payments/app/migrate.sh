#!/bin/sh
set -e
psql -h database -U postgres -c "create table payments (invoice int, idempotency_key int unique)"
redis-cli -e -h queue xgroup create invoices workers 0 mkstream
