"""Records what users store from sweeps of their own projects: of a command, of a cluster file with
a `test`, and of compose projects. Each has a fixed plan, so it must keep its failure even if the
runs of seeds change. Recording needs docker-compose.
"""

import pathlib
import shutil
import tempfile

from release import add_compose_images, run
from record_failures import write_known_lines
from toys import FAST, fault

CLUSTER = ["--cluster", "cluster.txtpb"]
# For each project: the last arguments of its sweep, and its files.
PROJECTS = {
    "command": (["--env", "NOTE=a note", "--", "sh", "test.sh"], {
        "test.sh": """echo 1..2
[ "$NOTE" = "a note" ] || exit 9
echo ok 1 - has its variable
sleep 0.01 >"$NOTE" &
sleep 0.05
[ -e "$NOTE" ] || printf 'not '
echo ok 2 - saves in time
""",
        "plan.txtpb": fault("BUSY", 0, more='place: 101 call: "close" by_us: 100000')
        + fault("SLOW_LOOPBACK", 0, more="by_us: 1000"),
    }),
    "test-node": (CLUSTER, {
        "cluster.txtpb": """nodes {
  count: 1
  run: "redis-server --protected-mode no --appendonly yes --appendfsync no"
  ready_when: "Ready to accept"
}
nodes { count: 1 name: "suite" run: "sh {here}/test.sh {ips}" }
test: "suite"
""" + FAST,
        "test.sh": """until redis-cli -e -h "$1" set a 1; do sleep 0.1; done
sleep 1
[ "$(redis-cli -h "$1" get a)" = 1 ] || { echo '--- FAIL: TestKept (1s)'; exit 1; }
""",
        "plan.txtpb": fault("CRASH", 300, more="duration_ms: 50 loses: EVERYTHING"),
    }),
    "compose": (["--cluster", "compose.yaml", "--env", "LOCK=pid"], {
        ".env": "TAG=latest\n",
        "compose.yaml": """name: shop
services:
  migrate:
    image: app:${TAG}
    command: redis-cli -e -h db set schema 1
    depends_on: {store: {condition: service_healthy}}
  store:
    image: app
    command: redis-server --protected-mode no
    healthcheck: {test: [CMD, redis-cli, ping], interval: 100ms}
    networks: {default: {aliases: [db]}}
    restart: always
  web:
    image: app
    command: sh /app/web.sh
    environment: {LOCK: "${LOCK}"}
    depends_on: {migrate: {condition: service_completed_successfully}}
    volumes: ["./app:/app:ro", "state:/state"]
volumes: {state: {}}
""",
        "app/web.sh": """[ ! -e "/state/$LOCK" ] || { echo "error: the $LOCK file exists"; exit 1; }
: >"/state/$LOCK"
exec sleep 1000
""",
        "plan.txtpb": fault("KILL", 300, node=3),
    }),
    "template": (CLUSTER, {
        "cluster.txtpb": 'compose: "compose.json"\nstarts_within_ms: 1000\n' + FAST,
        "compose.yaml": """name: shop
services:
  driver:
    image: app
    command: sleep 1000
    volumes: ["./main:/opt/antithesis/test/v1/main"]
  store:
    image: app
    command: redis-server --protected-mode no
""",
        "main/first_set": "#!/bin/sh\nredis-cli -e -h store set a 1\n",
        "main/serial_driver_ping": "#!/bin/sh\nredis-cli -h store ping\nsleep 0.1\n",
        "main/eventually_get": """#!/bin/sh
until value=$(redis-cli -e -h store get a); do sleep 0.1; done
[ "$value" = 1 ] || { echo error: the key is lost; exit 1; }
""",
        "plan.txtpb": fault("KILL", 300, node=2),
    }),
}


def record_project(tallysim, home, arguments, files):
    """Returns the arguments of the project's sweep, which runs in `home`."""
    for name, text in files.items():
        path = home / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text, encoding="utf-8")
        path.chmod(0o755 if text.startswith("#!") else 0o644)
    if "compose.yaml" in files:
        add_compose_images(home)
        run("env", "LOCK=pid", "docker-compose", "config", "--format", "json",
            "--no-path-resolution", "--output", "compose.json", cwd=home)
    planned = ["--scenario", "plan.txtpb", "--seeds", "1..1"]
    # A capsule stores the PATH and the HOME of a command.
    path = f"/usr/bin:/bin:{pathlib.Path(shutil.which('docker-compose')).parent}"
    said = run("env", "-i", "HOME=/nonexistent", f"XDG_CACHE_HOME={home.parent}/cache",
               f"PATH={path if 'compose.yaml' in files else '/usr/bin:/bin'}", tallysim, "sweep",
               "--out", "found", "--shrink", "1m", *planned, *arguments, codes=(1,),
               cwd=home).stdout
    # A sweep stores the absolute path, which no later checkout has.
    capsule = home / "found/seed-1.capsule"
    capsule.write_text(capsule.read_text("utf-8").replace(str(home), ".."), encoding="utf-8")
    if arguments == CLUSTER:
        write_known_lines((tallysim, "sweep", *planned, "--cluster"), said, files["cluster.txtpb"],
                          home / "known.txtpb")
    merged = run(tallysim, "merge", "found", "--json", "--junit", "found/junit.xml", codes=(1,),
                 cwd=home)
    (home / "found/merged.jsonl").write_text(merged.stdout, encoding="utf-8")
    return planned + arguments


def record_projects(programs, folder):
    with tempfile.TemporaryDirectory() as scratch:
        top = pathlib.Path(scratch).resolve()
        sweeps = {name: record_project(programs / "tallysim", top / name, *project)
                  for name, project in PROJECTS.items()}
        shutil.copytree(top, folder, ignore=shutil.ignore_patterns("cache", "images.tar", "*.html"))
    return sweeps
