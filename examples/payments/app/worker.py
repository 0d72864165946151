"""Pays invoices. If a worker is silent for too long, another one takes its invoice over."""

import os
import socket
import time

from stores import queue, retried, sql

LEASE_MS = 2000
NAME = socket.gethostname()


def pay(invoice: str) -> None:
    # The planted bug: another worker can pay between this check and the insertion.
    if sql("select 1 from payments where invoice = %s", invoice):
        return
    print(f"invoice {invoice} is open")
    time.sleep(0.4)  # stands for a fraud check
    key = invoice if os.environ["IDEMPOTENT"] == "yes" else None
    sql("insert into payments values (%s, %s) on conflict do nothing", invoice, key)
    print(f"invoice {invoice} is paid")


def work() -> None:
    while True:
        jobs = queue.xautoclaim("invoices", "workers", NAME, LEASE_MS, count=1)[1]
        if not jobs:
            fresh = queue.xreadgroup("workers", NAME, {"invoices": ">"}, count=1, block=500)
            jobs = fresh[0][1] if fresh else []
        for job, fields in jobs:
            pay(fields["invoice"])
            queue.xack("invoices", "workers", job)


retried(work)
