"""Runs common servers as compose services, each with the configuration of its package.

It needs all of PACKAGES, and conda-forge's mongod. `./dev check --full` installs them.
"""

import json
import os
import pathlib
import shutil
import tempfile

from images import save_debian
from projects import ProjectTest, after, once
from simulated import testing
from toys import fault

PACKAGES = ("apache2", "curl", "haproxy", "mariadb-server", "memcached", "mosquitto",
            "mosquitto-clients", "nginx", "postgresql-15", "rabbitmq-server", "redis-server")
DATA = ("/var/lib/haproxy", "/var/lib/mysql", "/var/lib/postgresql", "/var/lib/rabbitmq",
        "/var/lib/redis", "/var/log", "/var/www")
PAGE = "curl -fsS http://localhost/ | grep -qi html"
# Debian's configuration of HAProxy has no proxy at all.
PROXY = """
resolvers docker
  nameserver own 127.0.0.11:53
listen web
  bind :80
  server one web:80 check resolvers docker init-addr none
"""
# The message OP_MSG with the command {ping: 1, $db: "admin"}. The package has no client.
PING = (r"exec 3<>/dev/tcp/localhost/27017; printf '\x33\0\0\0\1\0\0\0\0\0\0\0\xdd\7\0\0\0\0\0\0\0"
        r"\x1e\0\0\0\x10ping\0\1\0\0\0\2$db\0\6\0\0\0admin\0\0' >&3; head -c 30 <&3 | grep -aq ok")


class PackagedTest(ProjectTest):
    @classmethod
    def setUpClass(cls):
        if os.geteuid():
            testing.skip("only root can read the data of these packages")
        testing.require("mongod", "/usr/sbin/rabbitmq-server", "/usr/sbin/mariadbd")
        cls.shared = pathlib.Path(cls.enterClassContext(tempfile.TemporaryDirectory()))
        cls.mongod = pathlib.Path(shutil.which("mongod")).resolve()
        save_debian(cls.shared / "images.tar", "app", PACKAGES,
                    [*DATA, cls.mongod, cls.mongod.parents[1] / "lib"],
                    Env=["PATH=/usr/lib/postgresql/15/bin:/usr/sbin:/usr/bin"])

    def serves_after_a_kill(self, start, check, **others):
        """`start` is what the package's unit for systemd does."""
        (self.folder / "images.tar").symlink_to(self.shared / "images.tar")
        health = {"test": ["CMD", *once(check)["command"]], "interval": "2s"}
        self.project(a=once(start, healthcheck=health), **others,
                     waiter=once(":", depends_on=after(a="healthy")))
        self.story('cluster: "cluster.txtpb"\n' + fault("KILL", 500), 2000)
        text = self.trace(env=os.environ | {"XDG_CACHE_HOME": str(self.shared)})
        _, kill, later = text.partition("fault 1: kill n1")
        self.assertTrue(kill, text[-3000:])
        self.assertRegex(later, r"(?s)n1 +starts.* n1 +the health check succeeds")
        self.assertNotIn("simulator lacks", text)

    def test_nginx(self):
        self.serves_after_a_kill("exec nginx -g 'daemon off;'", PAGE)

    def test_haproxy(self):
        self.serves_after_a_kill(
            f"mkdir -p /run/haproxy; echo -e {json.dumps(PROXY)} >/tmp/proxy.cfg;"
            "exec haproxy -W -db -f /etc/haproxy/haproxy.cfg -f /tmp/proxy.cfg", PAGE,
            web=once("exec nginx -g 'daemon off;'"))

    def test_apache(self):
        self.serves_after_a_kill(". /etc/apache2/envvars; mkdir -p $APACHE_RUN_DIR;"
                                 "exec apache2 -DFOREGROUND", PAGE)

    def test_postgresql(self):
        self.serves_after_a_kill(
            "install -d -o postgres /run/postgresql /run/postgresql/15-main.pg_stat_tmp;"
            "exec setpriv --reuid postgres --regid postgres --init-groups postgres "
            "-c config_file=/etc/postgresql/15/main/postgresql.conf",
            "setpriv --reuid postgres psql -c 'SELECT 1'")

    def test_mariadb(self):
        self.serves_after_a_kill("install -d -o mysql /run/mysqld; exec mariadbd --user mysql",
                                 "mariadb -e 'SELECT 1'")

    def test_redis(self):
        self.serves_after_a_kill("exec redis-server /etc/redis/redis.conf --daemonize no",
                                 "redis-cli incr n | grep -qx '[0-9]*'")

    def test_memcached(self):
        self.serves_after_a_kill(
            "exec memcached -m 64 -p 11211 -u memcache -l 127.0.0.1",
            "exec 3<>/dev/tcp/localhost/11211; printf 'set k 0 0 1\\r\\nv\\r\\n' >&3;"
            "head -n 1 <&3 | grep -q STORED")

    def test_rabbitmq(self):
        self.serves_after_a_kill(
            "cd /var/lib/rabbitmq; HOME=$PWD exec setpriv --reuid rabbitmq --regid rabbitmq "
            "--clear-groups /usr/lib/rabbitmq/bin/rabbitmq-server",
            r"exec 3<>/dev/tcp/localhost/5672; printf 'AMQP\0\0\x09\1' >&3;"
            "head -c 400 <&3 | grep -aq capabilities")

    def test_mosquitto(self):
        self.serves_after_a_kill("install -d -o mosquitto /run/mosquitto;"
                                 "exec mosquitto -c /etc/mosquitto/mosquitto.conf",
                                 "mosquitto_pub -q 1 -t news -m hello")

    def test_mongodb(self):
        self.serves_after_a_kill(f"mkdir -p /data/db; exec {self.mongod}", PING)
