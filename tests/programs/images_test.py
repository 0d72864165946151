"""Tests nodes and clients that run in container images."""

import os
import pathlib
import re
import shutil
import subprocess

from containers import ContainerTest
from images import USERS, folder, link, programs, save_redis, tar_of
from simulated import testing
from toys import fault

BASE = USERS | programs("sh", "cat", "ls", "sleep", "id", "stat", "chown", "chmod", "setpriv", "mv",
                        "rm", "rmdir", "cp", "sync", "chroot", "getent", "uname")
TELL = '#!/bin/sh\necho "$0" "$@"; exec sleep 1000\n'
IMAGE = 'image: "image.tar" '
CRASH = """
void fall(int *place) { *place = 1; }
int main(int count) { puts("is up"); fflush(stdout); sleep(count > 1 ? 1 : 1000); fall(NULL); }
"""


class ImageTest(ContainerTest):
    def test_the_command_comes_from_the_image(self):
        self.image(BASE, {"bin/tell": TELL}, Entrypoint=["tell", "a"], Cmd=["{id}"])
        for run, line in [("", "a {id}"), ("-x {id}", "a -x 1"), ("-- b", "a b"), ("tell b", "b")]:
            self.nodes(IMAGE + (run and f'run: "{run}"'))
            self.assertEqual(self.printed(), ["/bin/tell " + line])
        self.image(BASE, {"app/tell": TELL}, Cmd=["./tell", "a"], WorkingDir="/app")
        self.nodes(IMAGE + 'run: "-x"')
        self.assertEqual(self.printed(), ["./tell -x"])

    def test_a_failed_start_names_a_skipped_entrypoint(self):
        def failure(fields, **more):
            self.nodes(IMAGE + fields, **more)
            return " ".join(self.trace(codes=(1, 2)).split())

        self.image(BASE, {"bin/entry": '#!/bin/sh\nexec "$@"\n'}, Entrypoint=["/bin/entry"])
        for fields in ['run: "serve"', 'run: "cat /none"', """run: "sh -c 'kill -ABRT $$'" """,
                       'run: "sleep 99" ready_when: "up"', 'run: "sleep 99" probe: "cat /none"']:
            self.assertIn("skips the image's ENTRYPOINT '/bin/entry'", failure(fields))
        for fields in ['run: "-- cat /none"', 'run: "entry cat /none"', 'run: "sleep 1.8"',
                       'run: "-- sleep 99" probe: "serve"']:
            self.assertNotIn("ENTRYPOINT", failure(fields))
        self.assertIn("ENTRYPOINT", failure('run: "sleep 99"', top='model: "kv"'))

    def test_the_other_defaults(self):
        for user, ids in [("store", "70 71 50 /var/store"), ("70:staff", "70 50 /var/store"),
                          ("9", "9 0 /"), ("", "0 0 /root")]:
            self.image(BASE, User=user, Env=["A=a", "B=b"], WorkingDir="/disk/new")
            self.assertEqual(self.script("echo $(id -u; id -G) $HOME $A $B $PWD >f; cat f",
                                         'environment: "B=c"'), [ids + " a c /disk/new"])
        self.image(BASE, StopSignal="SIGINT")
        self.assertEqual(self.script("trap 'echo INT; exit' INT; while sleep 0.05; do :; done",
                                     faults=fault("STOP", 500, more="duration_ms: 300")), ["INT"])

    def test_entry_scripts_change_owners_and_users(self):
        self.image(BASE, {"disk": folder(), "secret": {"mode": 0o640, "gid": 50, "content": "s\n"}})
        lines = self.script("""
            as() { setpriv --reuid store --regid store --nnp --inh-caps=-all --ambient-caps=-all \\
                     --bounding-set=-all ${2:---clear-groups} sh -c "exec 2>&-; $1" || echo no; }
            as ': >/disk/a'; as 'chown store /disk'; as 'chmod 777 /disk'; as 'cat /secret'
            as 'setpriv --reuid 0 id'; as 'cat /secret' --init-groups
            chown store /disk /dev/stdout; as ': >/disk/a'; stat -c %u:%g /disk /disk/a /secret
            chroot --userspec=store / id -un; setpriv -d >/dev/null""")
        self.assertEqual(lines, ["no"] * 5 + ["s", "70:0", "70:71", "0:50", "store"])

    def test_only_the_volumes_survive(self):
        self.image(BASE, {"disk/seed": {"content": "s\n", "uid": 70}, "opt/a": "a\n", "opt/b": "",
                          "var/spool": link("/spool")},
                   Volumes={"/disk": {}, "/disk/in": {}, "/run": {}})
        lines = self.script("""
            echo $(cat /opt/a /disk/seed /spool/a /tmp/a 2>&-; ls /opt; stat -c %u /disk/seed)
            for file in /opt/a /disk/seed /spool/a /tmp/a; do echo + >>$file; done
            rm /opt/b; sync /disk/seed /spool/a /opt/a; echo unsynced >/spool/b""",
                            'data: "/var/spool"', faults=fault("KILL", 500) + fault("CRASH", 1000))
        self.assertEqual(lines, ["a s a b 70", "a s + + a b 70", "a s + + + + a b 70"])
        self.assertRegex(self.trace("--files", "files"),
                         "(?s)fresh root lacks /opt/a, which it has synced.*power loss.*/spool/b"
                         ".*remark: a server syncs files outside.*a VOLUME is lost at each start")
        self.assertEqual((self.folder / "files/n1/spool/a").read_text(), "+\n" * 3)
        self.assertEqual(self.script("echo $(cat /disk/seed); echo + >>/disk/seed; sync", count=3,
                                     top='model: "none" also_survives: WIPE',
                                     faults=fault("WIPE", 500)), ["s", "s"])

    def test_volumes_in_volumes_and_of_an_upgrade(self):
        self.image(BASE)
        self.image(BASE, {"new/seed": ""}, name="new.tar", Volumes={"/new": {}})
        self.assertEqual(self.script("echo /disk/* /new/* >/proc/1/fd/1",
                                     'data: "/disk/wal" upgrade: "new.tar"'),
                         ["/disk/wal /new/seed"])
        self.nodes(IMAGE + 'prepare: "cp /bin/sleep /disk" run: "/disk/sleep 1000"')
        self.trace()

    def test_the_root_is_writable_and_hides_the_computer(self):
        self.image(BASE, {"opt/full/a": "a\n", "etc/conf": "old\n"})
        (self.folder / "near").symlink_to(__file__)
        lines = self.script("""
            rmdir /opt/full 2>&- || echo full; mv /opt/full /opt/moved; exec 3</opt/moved/a
            echo b >>/opt/moved/a; echo $(cat <&3; ls /opt); cp /bin/cat /opt; /opt/cat /etc/conf
            echo 127.0.0.9 extra >>/etc/hosts; echo $(getent ahostsv4 extra | (read a b; echo $a))
            ls /usr/bin/python3 2>&- || echo hidden; read line </cluster/near; echo $line
            (: >/cluster/new) 2>&- || echo fixed""", r'files { path: "/etc/conf" text: "new\n" }')
        self.assertEqual(lines, ["full", "a b moved", "new", "127.0.0.9", "hidden",
                                 f'"""{__doc__}"""', "fixed"])

    def test_a_folder_is_a_root(self):
        (self.folder / "tree").mkdir()
        subprocess.run(["tar", "-xC", self.folder / "tree"], input=tar_of(BASE), check=True)
        self.assertEqual(self.script("echo $PWD $(id -u); : >/etc/passwd; rm /etc/group",
                                     source='root: "tree" data: "/var/db"'), ["/var/db 0"])
        for name, text in USERS.items():
            self.assertEqual((self.folder / "tree" / name).read_text(), text)

    def test_names(self):
        self.image(BASE)
        text = "echo $(uname -n; getent ahostsv4 db-2 | (read a b; echo $a)) $OWN $HOSTNAME"
        for source, end in (IMAGE, " db-1"), ("", ""):
            self.assertEqual(self.script(text, 'name: "db-{id}" environment: "OWN={name}"', source,
                                         count=2), ["db-1 127.1.0.2 db-1" + end])

    def test_an_upgrade_changes_the_image_of_all_commands(self):
        for name in "old", "new":
            server = f'#!/bin/sh\necho {name} >>/disk/all; echo $(cat /disk/all) "$@"; sleep 1000'
            self.image(BASE, {f"{name}/serve": server, f"{name}/ask": f"#!/bin/sh\necho {name}"},
                       name=name + ".tar", Entrypoint=["serve"], Env=[f"PATH=/{name}:/bin"])
        faults = fault("UPGRADE", 500, more="period_ms: 10") + "".join(
            fault("ACTION", at, more='action: "a"') for at in (200, 1500))
        for upgrade, name, flag in [("new.tar", "new", "-x"), ("{here}/new.tar -y", "new", "-y"),
                                    ("serve -y", "old", "-y")]:
            self.nodes(f'image: "old.tar" run: "-x" probe: "ask" upgrade: "{upgrade}"', faults,
                       'model: "none" action { name: "a" run: "ask" }')
            self.assertEqual(self.printed(), ["old -x", "the action a: old", f"old {name} {flag}",
                                              f"the action a: {name}"])

    def test_clients_have_an_image_of_their_own(self):
        self.image(BASE, {"answer": "from-image\n"}, Volumes=None,
                   Cmd=["sh", "-c", "while read -r line; do cat /answer; done"])
        self.nodes('run: "sleep 1000"', top=f"""clients {{ count: 1 {IMAGE} }}
            request {{ text: "ping" }} setup: "ls /answer"
            check: "sh -c 'ls /answer {{history}} >&2'" """)
        self.assertRegex(self.trace(), "ping -> .?from-image")

    @testing.needs("musl-gcc")
    def test_programs_bring_their_own_loader_or_none(self):
        self.compile(CRASH, "-static")
        self.image({"server": (self.folder / "server").read_bytes()}, Cmd=["/server"])
        self.nodes(IMAGE)
        self.assertEqual(self.printed(), ["is up"])
        subprocess.run(["musl-gcc", "-w", "server.c", "-o", "server", "-Wl,-I/lib/ld-own"],
                       cwd=self.folder, check=True)
        server = {"server": (self.folder / "server").read_bytes()}
        self.image(server, Cmd=["/server"])
        self.assertIn('it needs "/lib/ld-own"', self.trace(codes=(2,)))
        self.image(server, {"lib/ld-own": link("/musl"),
                            "musl": pathlib.Path("/lib/ld-musl-x86_64.so.1").read_bytes()},
                   Cmd=["/server"])
        self.assertEqual(self.printed(), ["is up"])

    @testing.needs("gdb")
    def test_stacks_cores_and_gdb_see_into_an_image(self):
        self.compile(CRASH)
        self.image(programs(str(self.folder / "server")), Cmd=["server", "crash"])
        (self.folder / "server").unlink()
        self.nodes(IMAGE)
        said = self.trace("--cores", "cores", codes=(1,))
        self.assertIn("11: in fall < main", said)
        command = re.search(r"gdb .*-crash.core.*", said)[0] + " -batch -ex bt -ex 'info shared'"
        for shown in (subprocess.check_output(command, shell=True, cwd=self.folder, text=True),
                      self.gdb("story.txtpb", "bt", "info shared")):
            self.assertRegex(shown, rf"(?s)fall \(place=0x0\).*{self.cache}\S*/libc.so")

    def test_tail_follows_files_of_the_image_and_of_the_disk(self):
        self.image(BASE, programs("tail", "touch"), {"etc/log": "", "disk/log": ""})
        self.assertEqual(self.script("""
            touch /dev/stderr /dev/null; touch -c /dev/stdout; chown -h store /dev/stdout
            for log in /etc/log /disk/log; do
              tail -s 99 -F $log 2>/dev/null &
              sleep 0.1; echo old >>$log; sleep 0.1; mv $log $log.1; echo new >$log; sleep 0.1
            done"""), ["old", "new"] * 2)

    def test_the_processor_is_fixed(self):
        if not {"avx2", "adx"} <= set(pathlib.Path("/proc/cpuinfo").read_text().split()):
            self.skipTest("this processor is too old")
        self.compile("""#include <cpuid.h>
            #include <sys/auxv.h>
            int main() {
              unsigned a, b, c, d;
              __cpuid(1, a, b, c, d);
              dprintf(1, "%x %d %d %ld %lu\\n", a, !!__builtin_cpu_supports("x86-64-v3"),
                      __builtin_cpu_supports("avx512f"), sysconf(_SC_LEVEL3_CACHE_SIZE) >> 20,
                      getauxval(AT_MINSIGSTKSZ));
              pause();
            }""")
        self.nodes('run: "{here}/server"')
        self.assertEqual(self.printed(), ["506e3 1 0 8 3632"])

    def test_a_sweep_names_rdrand_if_a_run_does_not_repeat(self):
        if "rdrand" not in pathlib.Path("/proc/cpuinfo").read_text().split():
            self.skipTest("this processor has no RDRAND")
        self.compile("""int main() {
              int file = memfd_create("code", 0);
              write(file, "\\x48\\x0f\\xc7\\xf0\\xc3", 5);  // rdrand %rax; ret
              long (*draw)() = mmap(0, 5, PROT_EXEC, MAP_SHARED, file, 0);
              dprintf(1, "%ld is up\\n", draw());
              pause();
            }""")
        self.alone()
        text = self.sim("sweep", "--cluster", "cluster.txtpb", "--seeds", "1..2", codes=(5,))
        self.assertRegex(text, "\nunsupported\n  the run does not repeat.*may use RDRAND")

    @testing.needs("redis-server")
    def test_a_capsule_of_redis_travels(self):
        cluster = self.write("a/cluster.txtpb", f"""model: "kv" survives: CRASH
            nodes {{ count: 1 {IMAGE} run: "--protected-mode no --appendonly yes" }}""")
        save_redis(self.folder / "a/image.tar")
        self.check_sharing(cluster, range(1, 4))
        found = self.first_loss(cluster, out="a/found")
        moved = (self.folder / "a").rename(self.folder / "any other place")
        capsule = moved / "found" / found.name
        (unpacked,) = [one for one in self.cache.glob("tally/images/*") if one.is_dir()]
        name = "the image sha256:" + unpacked.name
        self.assertCountEqual(re.findall(r'input {\s*name: "(.*?)"', capsule.read_text()),
                              ["the cluster file", "the processor", name])
        shutil.rmtree(self.cache)
        os.environ["XDG_CACHE_HOME"] += " with a longer name"
        result = self.results("replay", capsule, codes=(1,))[-1]
        self.assertEqual([result[key] for key in ("outcome", "differs_at", "changed_inputs")],
                         ["reproduced", None, []])
        self.image(programs("redis-server"), name=moved / "image.tar", Cmd=["redis-server"])
        cluster = moved / "cluster.txtpb"
        cluster.write_text(cluster.read_text() + " keys: 2")
        self.assertIn(name + " is missing", self.sim("replay", capsule, codes=range(6)))

    def test_wrong_files_get_clear_errors(self):
        self.image(BASE, Cmd=["sh"])
        self.image({}, name="empty.tar", Volumes=None)
        self.image({}, name="user.tar", User="nobody")
        for fields, words in [
                ('image: "redis:8"', "docker save -o redis-8.tar redis:8` or `skopeo copy"),
                ('image: "gone.tar"', "'gone.tar' does not exist\n"),
                (IMAGE + 'upgrade: "redis:9"', "docker save -o redis-9.tar"),
                ('image: "empty.tar"', "has no VOLUME.*data:"),
                ('image: "empty.tar" data: "/a"', "neither ENTRYPOINT nor CMD"),
                ('image: "user.tar"', "user needs 'nobody'"),
                (IMAGE + 'probe: "python3"', "'python3' is not in the PATH of image.tar"),
                (IMAGE + 'root: "."', "either `image` or `root`"),
                ('root: "image.tar" run: "sh"', "no folder"),
                (IMAGE + 'data: "/"', "cannot be at '/'"),
                (IMAGE + 'data: "/bin/sh/a"', "cannot be at"),
                (IMAGE + 'data: "a"', "needs a whole path"),
                ('run: "sh" data: "/a"', "needs an `image`"),
                (IMAGE + 'files { path: "/bin" }', "is a folder of the image"),
                (IMAGE + 'name: "a b"', "is no host name"),
                (IMAGE + 'name: "client0"', "is taken")]:
            self.refused(fields, words)
        self.refused(IMAGE + 'name: "db"', 'write "db{id}"', count=2)
