"""Takes orders with POST /orders, and shows one with GET /orders/NUMBER."""

import contextlib
import http.server
import os
import pathlib
import signal
import sys

import psycopg2

BUG = os.environ["BUG"]
PID_FILE = pathlib.Path("/run/web.pid")


def claim_pid_file() -> None:
    with contextlib.suppress(FileNotFoundError, ProcessLookupError, ValueError):
        other = int(PID_FILE.read_text("ascii"))
        os.kill(other, 0)
        # In a container, this process has the same number after each start.
        if other != os.getpid() or BUG == "pid-file":
            sys.exit(f"error: a server is already running, see {PID_FILE}")
    PID_FILE.write_text(str(os.getpid()), "ascii")


class Database:
    def __init__(self) -> None:
        self.connection = self.connect()
        self.query("CREATE TABLE IF NOT EXISTS orders (id serial, item text); SELECT 1")

    @staticmethod
    def connect() -> "psycopg2.connection":
        connection = psycopg2.connect(host="database", user="postgres", connect_timeout=5,
                                      tcp_user_timeout=5000)
        connection.autocommit = True
        return connection

    def query(self, text: str, *values: str) -> str:
        if BUG != "one-connection":
            try:
                self.connection.cursor().execute("SELECT 1")
            except psycopg2.Error:
                self.connection = self.connect()
        cursor = self.connection.cursor()
        cursor.execute(text, values)
        return "".join(str(row[0]) for row in cursor.fetchall())


class Handler(http.server.BaseHTTPRequestHandler):
    timeout = 5

    def answer(self, text: str, value: str) -> None:
        try:
            status, body = 200, database.query(text, value)
        except psycopg2.Error as error:
            print(f"error: {error}".strip(), file=sys.stderr)
            status, body = 500, "the database has failed"
        self.send_response_only(status)
        self.end_headers()
        self.wfile.write(body.encode())

    def do_POST(self) -> None:
        item = self.rfile.read(int(self.headers["Content-Length"])).decode()
        self.answer("INSERT INTO orders (item) VALUES (%s) RETURNING id", item)

    def do_GET(self) -> None:
        self.answer("SELECT item FROM orders WHERE id = %s", self.path.removeprefix("/orders/"))


signal.signal(signal.SIGTERM, lambda *_: sys.exit(0))
claim_pid_file()
try:
    database = Database()
    http.server.HTTPServer(("", 8000), Handler).serve_forever()
finally:
    PID_FILE.unlink()
