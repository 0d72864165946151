"""Records failures of cluster files with the `known` and `expect` lines that a release offers for
them. Each has a fixed plan, so it must stay the same failure even if the runs of seeds change.

Together, the files have all fields that came with 0.6.0.
"""

import pathlib
import re
import shutil
import tempfile

from release import add_images, run
from toys import FAST, at_step, fault, operations

REDIS = 'nodes { count: 1 run: "redis-server --protected-mode no" }\n'
KILL = fault("KILL", 200)
AFTER_RESTART = "echo is up\n[ -e used ] || exec sleep 1000 >used\nsleep 0.2\n"


def shell(more="", count=1):
    return (f'nodes {{ count: {count} run: "sh {{here}}/NAME.sh" ready_when: "is up" {more}}}\n'
            'model: "none"\n')


# For each failure: the cluster file, the plan, and the script NAME.sh.
FAILURES = {
    "image": ("""nodes { count: 1 image: "redis.tar" run: "--protected-mode no" name: "store{id}" }
clients { count: 1 image: "redis.tar" redis_port: 6379 }
model: "kv"
setup: "sync"
harsh_disk: false
""", operations("append k0 v1") + KILL, ""),
    "root": (shell('root: "root" data: "/var/store" fails_when: "is in use" ')
             + """request { text: "ping" }
clients { count: 1 root: "root" run: "sh -c 'while read -r line; do echo ok; done'" }
""", KILL,
             "[ ! -e lock ] || echo the lock is in use\n: >lock\necho is up\nexec sleep 1000\n"),
    "members": (shell('probe: "true" remove_member: "true" add_member: "true" join_with: "-j" ', 3),
                fault("NEW_DISK", 50, more=""),
                '[ -z "$1" ] || { echo panic: no peers; exit 2; }\necho is up\nexec sleep 1000\n'),
    "step": (shell(), at_step("KILL", 'name: "rename new state" after: "rename state old" node: 1 '
                              'count: 1')
             + fault("DELAY_THREADS", 10, more="duration_ms: 9 by_ms: 1"),
             """[ -e state ] || [ ! -e old ] || { echo error: the state is gone; exit 1; }
: >state
echo is up
sleep 0.2
: >new
mv state old
mv new state
exec sleep 1000
"""),
    "exit": (shell(), KILL, AFTER_RESTART + "echo fatal: 7 pages are missing\nexit 1\n"),
    "probe": (shell('probe: "test ! -e second" '), KILL,
              "[ ! -e first ] || : >second\n: >first\necho is up\nexec sleep 1000\n"),
    "assertion": (shell(), KILL, AFTER_RESTART + """
echo '{"antithesis_assert": {"assert_type": "always", "message": "it adds up",' \\
  '"condition": false}}' >>"$ANTITHESIS_OUTPUT_DIR/sdk.jsonl"
exec sleep 1000
"""),
    "watch": (REDIS + """clients { count: 1 run: "sh {here}/NAME.sh {ip1}" }
model: "watch"
keys: 1
operations: ["get", "put", "watch"]
""", operations("put k0 v1") + KILL, """while read -r verb key value; do
  [ "$verb" != watch ] || next=$key
  if [ "$verb" = put ]; then
    redis-cli -h "$1" rpush changes "$key=$value" || echo unknown
  elif [ "$verb" = get ]; then
    (echo nil; redis-cli -h "$1" lrange changes 0 -1 | sed -n "s/^$key=//p") | tail -n 1
  else
    for change in $(redis-cli -h "$1" lrange changes $((next - 1)) -1); do
      printf '%s ' "$next:$change"
      next=$((next + 1))
    done
    echo
  fi
done
"""),
    "transactions": (REDIS + 'model: "list-append"\nisolation: "strict-serializable"\n',
                     operations("txn append k0 1") + KILL, ""),
    "log": (REDIS + 'model: "log"\n', operations("append k0 1") + KILL, ""),
    "eventual": (REDIS + """model: "set"
consistency: "eventual"
admits_after { rule: "an acknowledged write is lost" faults: CRASH }
""", operations("add k0 1") + KILL, ""),
    "idle": (REDIS + 'model: "kv"\nvalue_bytes_max: 5000\n', operations("put k0 v1") + KILL
             + "fault { kind: IDLE trigger { at_ms: 100 } duration_ms: 50 reads: true }\n", ""),
}


def write_known_lines(sweep, said, cluster, path):
    """Writes the cluster file with the lines that sweeps offer. A run may break several rules."""
    while line := re.search(r'to set it aside[^:]*:\s+(known: .*\n( +".*\n)*)', said):
        cluster += line[1]
        path.write_text(cluster, encoding="utf-8")
        said = run(*sweep, path.name, codes=(0, 1, 4), cwd=path.parent).stdout


def record_failure(tallysim, name, home):
    def write(suffix, text):
        (home / f"{name}{suffix}").write_text(text, encoding="utf-8")

    cluster, plan, script = FAILURES[name]
    cluster = cluster.replace("NAME", name) + FAST
    write(".txtpb", cluster)
    write("-plan.txtpb", "params { duration_ms: 600 disk { written_back: true } }\n" + plan)
    if script:
        write(".sh", script)
    sweep = (tallysim, "sweep", "--scenario", f"{name}-plan.txtpb", "--seeds", "1..1", "--cluster")
    said = run(*sweep, f"{name}.txtpb", "--out", "found", codes=(1,), cwd=home).stdout
    write_known_lines(sweep, said, cluster, home / f"{name}-known.txtpb")
    # A sweep stores the absolute path, which no later checkout has.
    write(".capsule", (home / "found/seed-1.capsule").read_text("utf-8").replace(f"{home}/", ""))
    shutil.rmtree(home / "found")
    run(tallysim, "shrink", f"{name}.capsule", "--out", f"{name}-shrunken.txtpb", cwd=home)


def record_failures(programs, folder):
    with tempfile.TemporaryDirectory() as scratch:
        home = pathlib.Path(scratch).resolve()
        add_images(home)
        for name in FAILURES:
            record_failure(programs / "tallysim", name, home)
        shutil.copytree(home, folder, ignore=shutil.ignore_patterns("redis.tar", "root"))
