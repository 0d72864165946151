"""Tests the keys of compose projects."""

import json
import os
import re
import shutil

from images import folder, programs
from projects import COMPLETE, REDIS, ProjectTest, after, mount, once, staying
from simulated import ENOUGH_SEEDS, testing
from toys import fault

TELL = {"bin/tell": '#!/bin/sh\necho "$@"\n'}
DONE = "completed_successfully"


def hit(kind, node=1):
    return fault(kind, 9, node)


class ProgramTest(ProjectTest):
    def test_keys_override_the_image(self):
        self.images(TELL, Entrypoint=["tell", "a"], Cmd=["b"], Env=["GONE=1", "KEPT=2"])
        for keys, line in [({}, "a b"), ({"command": ["{id} $$5"]}, "a {id} $5"),
                           ({"command": []}, "a"), ({"entrypoint": ["tell", "c"]}, "c"),
                           ({"image": "docker.io/library/app:latest"}, "a b"),
                           (once("echo $GONE$KEPT$NEW $PWD $HOME $(id -G)", entrypoint=[],
                                 environment={"GONE": None, "NEW": "3"}, user="store",
                                 group_add=["9"], working_dir="/new"),
                            "23 /new /var/store 71 50 9")]:
            self.project(one=keys)
            self.assertEqual(self.said(), [line])
        self.assertIn("only crashes and health", self.text)

    def test_what_cannot_run_is_refused_with_its_service(self):
        for keys, words in [({"privileged": True}, "`privileged`"), ({"novel": 1}, "`novel`"),
                            ({"network_mode": "host"}, "`network_mode`"),
                            ({"cap_add": ["NET_ADMIN"]}, "NET_ADMIN"),
                            ({"sysctls": {"net.ipv4.ip_forward": "1"}, "pid": "host"},
                             "`pid`, `sysctls: net.ipv4.ip_forward`"),
                            ({"volumes": [mount("./~/a", "/a")]}, "--env HOME"),
                            ({"volumes": [mount("./no", "/a", bind={"create_host_path": False})]},
                             "no', which does not exist"),
                            ({"secrets": [{"source": "s"}]}, "key', which does not exist"),
                            ({"volumes": [mount("./docker.sock", "/s")]}, "docker.sock"),
                            ({"command": "a b"}, "cannot be"), ({"user": "who"}, "'who'"),
                            ({"volumes": [mount("", "v:/a")]}, "no path"),
                            ({"command": ["absent"]}, "cannot run absent"),
                            ({"depends_on": after(other="healthy")}, "no `healthcheck`")]:
            self.project(web=staying() | keys, other=staying(),
                         top={"secrets": {"s": {"file": "./key"}}})
            self.assertRegex(self.error(), "web.*" + words)
        self.project(web=staying(image="db:7"), other=staying())
        self.assertRegex(self.error(), "lacks db:7.*docker save -o .*images.tar app:latest db:7")

    def test_each_key_without_an_effect_is_listed(self):
        self.project(
            off=staying(scale=0, privileged=True), job=once(":"),
            web=staying(deploy={"resources": {"limits": {"cpus": 1, "memory": "99999999"}},
                                "placement": {}}, restart="on-failure:3", runtime="runc",
                        depends_on={"job": {"condition": "service_started", "required": True,
                                            "restart": True}}, dns_search=[""],
                        healthcheck={"test": ["CMD", "ls"], "retries": 3}, tmpfs=["/t:ro"],
                        sysctls={"net.core.somaxconn": "9"}, environment={"A": "b"},
                        volumes=[mount("/dev/urandom", "/dev/random"),
                                 {"type": "tmpfs", "target": "/u", "read_only": True}]),
            top={"networks": {"n": {"name": "n", "enable_ipv6": True, "ipam": {}}}})
        self.assertIn("ignored: depends_on.restart, deploy.resources.limits.cpus, "
                      "networks.enable_ipv6, runtime, sysctls, the limit of "
                      "restart, the options of tmpfs, volumes.read_only ", self.error(0) + " ")

    def test_a_cluster_has_up_to_32_nodes(self):
        self.project(web=once("read", stdin_open=True, deploy={"replicas": 32}))
        self.sweep("1..4")
        self.project(web=staying(deploy={"replicas": 33}))
        self.assertIn("1 to 32 nodes", self.error())
        self.nodes('run: "sleep 99"', hit("KILL", 32), count=32)
        self.assertIn("kill n32", self.trace())
        self.project(web=once("sleep 4; false", scale=10))
        self.error(1)
        self.assertIn("n9 is web-9, n10 is web-10", self.sim("explain", "story.txtpb", codes=(1,)))

    def test_a_model_checks_the_service_that_has_its_port(self):
        self.project('model: "kv"', app=staying(), store=REDIS | {"expose": ["6379"]})
        self.said()
        self.said(hit("KILL", 2).replace("at_ms: 9", "at_ms: 1900"), codes=(1,))
        self.assertIn("lost write", self.text)
        self.assertNotIn("may ask the wrong", self.text)
        self.project('model: "kv"', app=staying(expose=["80"]), store=REDIS)
        self.assertIn("none has the port 6379", self.error(1))


class LifeTest(ProjectTest):
    def test_first_starts_wait_and_restarts_do_not(self):
        self.images(Healthcheck={"Test": ["CMD-SHELL", "[ -e /up ]"]})
        off = {"healthcheck": {"disable": True}}
        self.project(a=staying("echo a", depends_on=after(b=DONE), **off),
                     b=once("sleep 40; echo b", depends_on=after(c="healthy"), **off),
                     c=staying("sleep 50; echo c; :>/up"),
                     d=once("echo d", depends_on=after(c="started"), **off))
        self.assertEqual(self.said(hit("KILL") + hit("KILL", 4)), list("dcbaa"))

    def test_the_unhealthy_service_is_blamed(self):
        self.project("starts_within_ms: 9", a=staying(depends_on=after(db="healthy")),
                     db=staying(healthcheck={"test": ["CMD-SHELL", "echo sick; false"]}))
        self.assertRegex(self.error(), r"health check: sick.* db \(n2\)")

    def test_restart_decides_what_an_exit_means(self):
        script = "echo up; [ -e /was ] && exec sleep 999; :>/was; sleep 999 & exit "
        for restart, code, count in [("no", 0, 1), ("on-failure", 0, 1), ("on-failure:3", 1, 2),
                                     ("unless-stopped", 0, 2)]:
            self.project(web=once(script + str(code), restart=restart))
            self.assertEqual(self.said(), ["up"] * count)
        self.project(web=once(script + "3"))
        self.assertIn("web (n1) exits with the code 3", self.error(1))

    def test_a_healthy_service_must_come_back(self):
        for restart in "no", "on-failure":
            self.project(web=staying("[ -e /pid ] && exit; :>/pid", restart=restart,
                                     healthcheck={"test": ["CMD", "ls"]}))
            self.said(hit("KILL"), codes=(1,))
            self.assertIn("does not start again", self.text)

    def test_a_service_cannot_finish_before_it_is_healthy(self):
        self.images(Cmd=["ls"], Healthcheck={"Test": ["CMD-SHELL", "false"]})
        own = once(":", healthcheck={"test": ["CMD", "ls"]})
        waiting = staying(healthcheck={"disable": True}, depends_on=after(web="healthy"))
        for services in {"web": {}}, {"web": own}, {"web": once(":"), "other": waiting}:
            self.project(**services)
            self.assertRegex(self.error(1), r"web \(n.\) exits with the code 0.*never been health")
        self.project(web=once(":"))
        self.assertIn("web has a health check, ports or clients, but exits", self.error(0))
        self.project(web=own, other=waiting | {"depends_on": after(web=DONE)})
        self.assertNotIn("but exits", self.error(0))

    def test_a_crash_is_excused_only_in_the_boot_and_named(self):
        crash = "[ -e /was ] || { :>/was; echo 'panic: no database'; kill -ABRT $BASHPID; }"
        self.project(web=staying(f"({crash}) || exit", restart="always"))
        self.assertRegex(self.error(0), "web crashes during the boot, as `restart` allows: "
                                        "[^(]*no database")
        self.project(web=staying(f"({crash}) || exit"))
        self.assertIn("a process crashes", self.error(1))
        self.project(web=staying(f"sleep 4; ({crash}) || exit", restart="always"))
        self.assertIn("a process crashes", self.error(1))

    def test_a_healthy_service_is_watched_after_its_restart(self):
        self.project(web=staying("[ -e /was ] && sleep 2 && (kill -SEGV $BASHPID); :>/was",
                                 healthcheck={"test": ["CMD", "ls"], "interval": "100ms"}))
        self.said(fault("KILL", 1900, more="duration_ms: 9000"), codes=(1,))
        self.assertIn("a process crashes", self.text)

    def test_a_slow_crash_loop_is_no_recovery(self):
        self.project(web=staying("[ -e /was ] && sleep 4 && exit 1; :>/was", restart="always"))
        self.said(hit("KILL"), "--set", "duration_ms=5800", codes=(1,))
        self.assertIn("a healed node does not work again", self.text)

    def test_healing_begins_no_second_chain_of_restarts(self):
        self.project(web=staying("[ -e /was ] && exit 1; :>/was", restart="always"))
        self.said(hit("KILL"), codes=(1,))
        times = [int(at) for at in re.findall(r"(\d+)\.\d+ ms  n1 +starts", self.text)]
        pauses = [round(later - at, -2) for at, later in zip(times[1:], times[2:])]
        self.assertEqual(pauses, [100 << count for count in range(10)] + [60_000])

    def test_each_start_numbers_its_processes_anew(self):
        self.project(web=staying("(echo $$ $BASHPID)"))
        self.assertEqual(self.said(hit("KILL")), ["1 101", "1 101"])

    def test_root_can_choose_another_root(self):
        self.images({"jail/" + name: content for name, content in programs("sh", "cat").items()}
                    | programs("chroot") | {"jail/f": "inner\n", "f": "outer\n"})
        self.project(a=once("chroot /jail sh -c 'cat /f ../../f; cd -P /bin; pwd -P'; cat /f"))
        self.assertEqual(self.said(), ["inner", "inner", "/bin", "outer"])

    def test_any_jsonl_file_has_assertions(self):
        line = json.dumps({"antithesis_assert": {"assert_type": "unreachable", "id": "no"}})
        self.project(web=staying(f"echo '{line}' >$ANTITHESIS_OUTPUT_DIR/own.jsonl"))
        self.assertIn("unreachable 'no' is reached", self.error(1))
        self.assertRegex(self.sweep("1..2", code=1), r"(?s)no seeds were swept.*known: .assertion")

    def test_a_service_that_ignores_its_stop_signal_is_killed(self):
        self.project(web=once("echo up; trap 'echo no' USR1; while :; do sleep 0.2; done",
                              stop_signal="SIGUSR1", stop_grace_period="1s",
                              post_start=[once("sleep 0.1; id -u", user="store")]))
        start = ["up", "post_start: 70"]
        self.assertEqual(self.said(hit("STOP")), [*start, "no", *start])

    def test_faults_wait_for_a_service_that_sleeps_at_first(self):
        self.project("survives: KILL", a=REDIS, b=staying("sleep 20; :<>/dev/tcp/a/6379"))
        self.said(hit("KILL").replace("at_ms: 9", "at_ms: 900"), "--set", "boot_seed=1")
        self.assertRegex(self.text, r" 20\d\d\d\.\d+ ms  fault +fault 1: kill")


class ExitAfterFaultTest(ProjectTest):
    """Services without a health check that exit with 0."""

    STALE = "[ -e /pid ] && exit; :>/pid\n"
    SERVE = "exec redis-server --protected-mode no"
    CLIENT = staying("sleep 1; :<>/dev/tcp/a/6379")

    def end(self, plan, code):
        self.said(plan, codes=(code,))
        return " ".join(self.text.split())

    def test_a_server_must_come_back(self):
        for restart, words in [("no", "does not start again"),
                               ("on-failure", "does not start again"),
                               ("always", "has failed at its last")]:
            self.project(a=once(self.STALE + self.SERVE, restart=restart), b=self.CLIENT)
            self.assertIn(words, self.end(hit("KILL"), 1))
            self.project(a=once(self.SERVE, restart=restart), b=self.CLIENT)
            self.end(hit("KILL"), 0)

    def test_a_restart_at_healing_is_watched(self):
        self.project(a=once("[ -e /pid ] && sleep 2\n" + self.STALE + self.SERVE), b=self.CLIENT)
        self.assertIn("does not start again",
                      self.end(fault("KILL", 1900, more="duration_ms: 9000"), 1))

    def test_what_may_be_a_server_or_a_job_is_undecided(self):
        ends = f"({self.SERVE}) & sleep 4"
        for script, kind, words in [(self.STALE + "sleep 99", "KILL", "just after its restart"),
                                    (ends, "PAUSE", "after a fault, although it has served")]:
            self.project(a=once(script), b=self.CLIENT)
            self.assertIn("a exits with 0 " + words, self.end(hit(kind), 4))
            self.project(a=once(script, restart="on-failure"), b=self.CLIENT)
            self.assertIn("counts as a finished job", self.end(hit(kind), 0))

    def test_a_server_that_ends_without_a_fault_is_named(self):
        self.project(a=once(f"({self.SERVE}) & sleep 2"), b=self.CLIENT)
        self.assertIn("a has a health check, ports or clients, but exits", self.end("", 0))

    def test_a_job_may_begin_again_and_finish(self):
        for script, fields in ("sleep 1.5", "starts_within_ms: 1000"), (COMPLETE + "; sleep 1", ""):
            self.project(fields, a=once(script))
            for kind in "PAUSE", "KILL":
                self.assertIn("a exits with 0 after a fault, and counts as a finished job",
                              self.end(hit(kind), 0))
        self.project(a=once("sleep 0.2", restart="always"))
        self.assertIn("a exits with the code 0, and `restart` starts it again", self.end("", 0))


class VolumeTest(ProjectTest):
    def test_what_a_kill_and_a_power_loss_leave(self):
        self.write("real/f", "r")
        script = 'for d in "" /v /b /t; do printf x >>$d/f; all+=$(<$d/f),; done; echo $all'
        self.project("also_survives: CRASH", web=staying(
            script, tmpfs=["/t"], volumes=[mount("v", "/v"), mount("./real", "/b")]))
        self.assertEqual(self.said(hit("KILL")), ["x,x,rx,x,", "xx,xx,rxx,x,"])
        self.assertEqual(self.said(hit("CRASH loses: EVERYTHING"))[1], "xx,x,rx,x,")
        self.assertEqual((self.folder / "real/f").read_text(), "r")

    def test_a_volume_in_memory_ends_with_its_only_service(self):
        self.project(web=staying("printf x >>/v/f; cat /v/f; echo", volumes=[mount("v", "/v")]),
                     top={"volumes": {"v": {"driver_opts": {"type": "tmpfs", "device": "tmpfs"}}}})
        self.assertEqual(self.said(hit("KILL")), ["x", "x"])

    def test_services_share_files_at_their_own_paths(self):
        self.write("real/sub/f", "r")
        self.images({"v": folder(), "v/seed": "s"})
        self.project(
            a=once("printf a >>/b/sub/f; echo own >/b/sub/own/f; mv /v/seed /v/f; sleep 2;"
                   "cd -P /b/sub; pwd -P",
                   volumes=[mount("v", "/v"), mount("./real", "/b"), mount("", "/b/sub/own")]),
            b=once("sleep 1; cd -P /x; echo $(pwd -P; cat f ../y/f /c; ls own); ! :>f",
                   volumes=[mount("v", "/y"), mount("./real/sub", "/x", read_only=True)],
                   configs=[{"source": "c"}]),
            top={"configs": {"c": {"content": "c"}}})
        lines = self.said()
        self.assertEqual(lines[0], "/x rasc")
        self.assertIn("Read-only file system", lines[1])
        self.assertIn("/b/sub", lines)
        self.assertEqual([one.read_text() for one in (self.folder / "real/sub").iterdir()], ["r"])

    def test_a_config_has_its_mode(self):
        uses = [{"source": "c", "target": f"/{number}"} | mode for number, mode in enumerate(
            [{}, {"mode": "0750"}, {"mode": 0o500}, {"mode": "0400"}])]
        self.project(a=once("ls -l /[0-3] | while read a b; do echo $a; done; /1", configs=uses,
                            user="store"), top={"configs": {"c": {"content": "echo runs"}}})
        self.assertEqual(self.said(),
                         ["-r--r--r--", "-r-xr-x---", "-r-x------", "-r--------", "runs"])

    def test_a_lock_is_common_and_ends_with_its_service(self):
        shared = {"volumes": [mount("v", "/v")]}
        self.project(a=staying("[ -e /v/l ] || flock /v/l sh -c 'sleep 2; echo a; sleep 99'",
                               **shared),
                     b=once("sleep 1; flock /v/l sh -c 'echo b'", **shared))
        self.assertEqual(self.said(), ["a"])
        self.assertEqual(self.said(hit("KILL")), ["a", "b"])
        self.assertIn("v is shared, so it meets no faults of the disk", self.text)

    def test_seeds_that_share_a_boot_do_not_share_a_volume(self):
        self.project(a=once("while sleep 0.5; do echo >>/v/f; cat /v/f; done", scale=2,
                            volumes=[mount("v", "/v")]), fields="recovers_within_ms: 2000")
        self.check_sharing("cluster.txtpb", range(1, 4))


class LoadingTest(ProjectTest):
    NO_COMPOSE = {"PATH": "/nowhere"}

    def test_without_compose_its_saved_output_is_needed(self):
        self.write("compose.yaml", "services: {}")
        run = "run", "--cluster", "compose.yaml", "--scenario", "no-faults"
        env = os.environ | self.NO_COMPOSE
        self.assertIn("Install Docker's compose plugin", self.sim(*run, env=env, codes=(3,)))
        self.project(web=staying())
        self.assertIn("read from compose.json", self.sim(*run, env=env))
        self.assertIn("--env cannot change", self.sim(*run, "--env", "A=b", env=env))

    @testing.needs("docker-compose")
    def test_a_capsule_moves_and_has_no_variable_of_the_shell(self):
        self.write("a/.env", "A=one\n")
        self.write("a/app/run", "[ -e /was ] && echo error: $* && exit 1; :>/was; sleep 999")
        service = {"image": "app", "command": "sh /all/app/run $A $B $C", "volumes": [".:/all"]}
        self.write("a/compose.yaml", "services: " + json.dumps({"web": service}))
        self.images()
        shutil.move(self.folder / "images.tar", self.folder / "a")
        shell = os.environ | {"A": "secret", "B": "two", "C": "secret"}
        text = self.sim("sweep", "--cluster", "a/compose.yaml", "--env", "B", "--seeds",
                        ENOUGH_SEEDS, "--stop-at-first", "--out", "a/found", codes=(1,), env=shell)
        self.assertIn("error: one two", text)
        shutil.move(self.folder / "a", self.folder / "b")
        capsule = next(self.folder.glob("b/found/*.capsule"))
        self.assertNotIn("secret", capsule.read_text())
        self.assertNotIn("changed", self.sim("replay", capsule, env=shell, codes=(1,)))
        self.assertIn("--env B: this variable is not set", self.sim("replay", capsule, codes=(2,)))
        self.assertIn("lacks the values of .env, B",
                      self.sim("replay", capsule, env=shell | {"B": "2"}, codes=(1, 4)))

    def failing_project(self, **keys):
        services = {"web": {"image": "app", "command": "sleep 999", **keys},
                    "tests": {"image": "app", "command": "sh -c 'exit 1'"}}
        self.write("compose.yaml", "services: " + json.dumps(services))
        self.write("cluster.txtpb", 'compose: "compose.yaml" test: "tests"')
        self.images()

    @testing.needs("docker-compose")
    def test_saved_files_have_no_secret(self):
        for file, flags, keys in (
                (".env", (), {"environment": ["T=$T"], "command": "sh -c 'sleep 999' $T"}),
                ("web.env", (), {"env_file": "web.env"}),
                ("unused", ("--env", "T"), {"environment": ["T"]})):
            with self.subTest(file):
                self.failing_project(**keys)
                self.write(file, "T=hunter2\n")
                said = self.sim("sweep", "--cluster", "cluster.txtpb", *flags, "--seeds", "1..1",
                                "--out", "found", "--shrink", "3s", codes=(1,),
                                env=os.environ | {"T": "hunter2"})
                (self.folder / file).unlink()
                saved = [path.read_text() for path in self.folder.glob("found/*.*")]
                self.assertIn("format_version", "".join(saved))
                self.assertNotIn("hunter2", said + "".join(saved))

    @testing.needs("docker-compose")
    def test_a_capsule_without_secrets_needs_no_compose(self):
        self.failing_project(environment=["A=$A"])
        self.sim("sweep", "--cluster", "cluster.txtpb", "--env", "A=b", "--seeds", "1..1", "--out",
                 "found", codes=(1,))
        self.assertNotIn("changed", self.sim("replay", "found/seed-1.capsule", codes=(1,),
                                             env=os.environ | self.NO_COMPOSE))

    @testing.needs("docker-compose")
    def test_the_override_file_is_merged(self):
        self.failing_project()
        run = "run", "--cluster", "cluster.txtpb", "--scenario", "no-faults"
        self.assertIn("exits with the code 1", self.sim(*run, codes=(1,)))
        self.write("compose.override.yaml", "services: {tests: {command: sh -c 'exit 7'}}")
        self.assertIn("exits with the code 7", self.sim(*run, codes=(1,)))
