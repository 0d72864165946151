"""Keeps the two promises to users, with what record.py has recorded: what they have stored with
any release opens, whole, and what they have written against the last one keeps working.
"""

import json
import os
import pathlib
import re
import shutil
import socket
import tarfile
import tempfile
from xml.etree import ElementTree

from release import (NET_HEADER_BYTES, RUNS_PROGRAMS, RecordedCluster, add_compose_images,
                     add_images, all_flags, expect, facts_of, last_release, make_root, net_frame,
                     releases, run, simulator_json_keys, unpack, with_enough_seeds)
from cluster import Cluster, wait_for
from native_client import fields
import testing

BINARIES = testing.BIN
PATIENT = ("--timeout-ms", "60000")
BEFORE_0_4 = ("a6ac1cb", "1d7198a1", "75526544")
COMPLETE = "the sweep is complete"
RARE_SERVERS = ("consul", "counter_server", "dqlite-demo", "etcd-3.4.16", "kvrocks", "minio",
                "nomad", "redis-server-6.2.5", "redis-server-8.8.0", "weed")
IN_DEBIAN = ("initdb", "java", "pg_basebackup", "postgres", "redis-cli", "redis-server")
IN_UNSTABLE = ("bash", "curl", "env", "etcd", "etcdctl", "nats-server", "ovs-appctl",
               "ovsdb-client", "ovsdb-server", "ovsdb-tool", "psql", "setpriv", "sh", "valkey-cli",
               "valkey-server")


def expect_all_kept(release, recorded, present):
    """Checks that `present` has all the names that `recorded` has, for each command."""
    for command in recorded.keys() & present.keys():
        lost = sorted(set(recorded[command]) - set(present[command]))
        expect(not lost, f"{command} of {release.name} had {lost}")


def check_data(cluster, facts):
    """Checks that the cluster has all that was recorded, and that nothing counts again."""
    cluster.ctl(*PATIENT, "get", "both")
    for command, reply in (facts["sessions"] | facts["keys"]).items():
        repeated = cluster.redis(command)
        # A session whose id was a number could be guessed, and counts as expired.
        is_guessable = "SESSION" in command and command.split()[4].isdigit()
        expect(repeated.startswith("-EXPIRED") if is_guessable else repeated == reply,
               f"{command} was answered with {reply}, and its repetition with {repeated}")
    for name, value in facts["counters"].items():
        found = int(cluster.ctl(*PATIENT, "get", name).stdout)
        expect(found == value, f"{name} is {found}, and was {value}")
    for name, seconds in facts.get("lifetimes", {}).items():
        # Time does not count while the whole cluster is down.
        left = int(cluster.redis(f"TTL {name}"))
        expect(seconds - 3600 < left <= seconds, f"{name} has {left} s left, and had {seconds}")
    if "records" in facts:
        found = cluster.ctl(*PATIENT, "--group", "metadata", "select", "hosts").stdout.strip()
        expect(found == facts["records"], f"the records are {found}")
    members = json.loads(cluster.ctl(*PATIENT, "--json", "members").stdout)["members"]
    expect([member["id"] for member in members] == facts["members"], f"the members are {members}")
    cluster.wait_equal()


def test_data_directories_and_configurations_open_whole():
    for release in releases():
        facts = facts_of(release)
        with RecordedCluster(BINARIES, facts["members"]) as cluster:
            unpack(release / "data.tar.xz", cluster.home)
            for node in cluster.members:
                shutil.copy(release / f"node{node}.conf", cluster.home)
                cluster.start(node)
            check_data(cluster, facts)
            if release == last_release():
                expect_all_kept(release, facts["json_keys"], cluster.json_keys())
                expect_all_kept(release, {"/metrics": facts["metrics"]},
                                {"/metrics": cluster.metric_names()})
            # What today's programs have made of the directories must open, too.
            for node in cluster.members:
                cluster.kill(node)
                cluster.start(node)
            check_data(cluster, facts)
            if "identity" in facts:
                expect(cluster.identity() == facts["identity"], "the identity has changed")


def test_backups_are_restored_whole():
    for release in releases_with("tally.backup"):
        facts = facts_of(release)
        with RecordedCluster(BINARIES, facts["members"]) as cluster:
            for node in cluster.members:
                shutil.copy(release / f"node{node}.conf", cluster.home)
                cluster.start(node, "--bootstrap", "--peers", cluster.peers(), "--restore",
                              str(release / "tally.backup"))
            check_data(cluster, facts)
            expect(wait_for(cluster.identity, "an identity") != facts["identity"],
                   "a restored cluster has the old identity")


def test_an_old_tallyctl_is_accepted_or_told_why_not():
    hello_reply, refusal, error = 2, 1, 2  # the numbers of the fields
    with Cluster(BINARIES, nodes=1) as cluster:
        cluster.wait_leader()
        for release in releases():
            with socket.create_connection(("127.0.0.1", cluster.ports[1]), 30) as connection:
                connection.sendall(bytes.fromhex(facts_of(release)["greeting"]))
                reply = fields(fields(net_frame(connection)[NET_HEADER_BYTES:])[hello_reply])
            is_told = re.search(b"Use the tallyctl|protocol versions", reply.get(error, b""))
            expect(is_told if release.name in BEFORE_0_4 else refusal not in reply,
                   f"the tallyctl of {release.name} is answered with {reply}")


def test_labels_of_metrics_count():
    with Cluster(BINARIES, nodes=1) as cluster:
        def count(note):
            return cluster.metric(f'tally_notes_total{{note="{note}"')
        cluster.ctl(*PATIENT, "inc", "a", "5", "--max", "1", code=5)
        expect((count("rejected_bounds"), count("rejected_overflow")) == (1, 0), "bounds")
        cluster.ctl(*PATIENT, "inc", "a", str(2**63 - 1))
        cluster.ctl(*PATIENT, "inc", "a", code=5)
        expect((count("rejected_bounds"), count("rejected_overflow")) == (1, 1), "overflow")


def test_a_cluster_without_a_leader_has_the_reason_not_leader():
    with Cluster(BINARIES, flags=("--election-timeout-ms", "100", "--heartbeat-ms", "20")) as nodes:
        nodes.kill(2)
        nodes.kill(3)

        def long_without_leader():
            said = json.loads(nodes.ctl("--timeout-ms", "1s", "--json", "get", "a", code=3).stdout)
            return said if "no_majority" in said["trouble"] else None
        said = wait_for(long_without_leader, "node 1 misses a majority", limit=60)
        expect(said["reason"] == "not_leader", said)


def test_commands_and_flags_are_kept():
    present = all_flags(BINARIES)
    recorded = facts_of(last_release())["flags"]
    expect(recorded.keys() <= present.keys(), f"lost: {recorded.keys() - present.keys()}")
    expect_all_kept(last_release(), recorded, present)


def without_log_words(keys):
    """What a server prints is its own data, and no key that Tally has promised. Which
    step meets which fault is up to the seeds."""
    name = r"(?<=^\.work\.steps\.print) [^.]*|(?<=^\.work\.steps\.).*(?=\.faults\.)"
    return {command: [re.sub(name, "", key) for key in some]
            for command, some in keys.items()}


@testing.needs("redis-server")
def test_json_keys_of_the_simulator_are_kept():
    release = last_release()
    expect_all_kept(release, without_log_words(facts_of(release)["json_keys"]),
                    without_log_words(simulator_json_keys(BINARIES, release)))


def test_scenarios_run():
    known = set()  # most scenarios are the same in several releases
    for release in releases():
        with tempfile.TemporaryDirectory() as folder:
            unpack(release / "scenarios.tar.xz", folder)
            scenarios = sorted(pathlib.Path(folder).iterdir())
            expect(len(scenarios) > 50, f"{release.name} has only {len(scenarios)} scenarios")
            for scenario in scenarios:
                if (text := scenario.read_bytes()) in known:
                    continue
                known.add(text)
                done = run(BINARIES / "tallysim", "run", "--scenario", scenario, "--json",
                           codes=(0, 1, 4))
                # The run of a seed may change, so a scenario may miss the events that it expects.
                violation = json.loads(done.stdout.splitlines()[-1])["violation"]
                expect(not violation or violation["oracle"] == "expectation",
                       f"{scenario.name} of {release.name}: {violation}")


def test_scenarios_are_found_by_name():
    with tarfile.open(last_release() / "scenarios.tar.xz") as packed:
        names = {pathlib.Path(name).stem for name in packed.getnames()}
    listed = run(BINARIES / "tallysim", "list", "--json").stdout.splitlines()
    for name in names - {json.loads(line)["name"] for line in listed}:
        run(BINARIES / "tallysim", "run", "--scenario", name)


def test_notes_and_clauses_can_be_expected():
    for release in releases():
        facts = facts_of(release)
        with tempfile.NamedTemporaryFile("w") as scenario:
            print("params { duration_ms: 1 }", file=scenario)
            for note in facts["notes"]:
                print(f'expect {{ seen: "{note}" }}', file=scenario)
            for oracle, clauses in facts["clauses"].items():
                for clause in clauses:
                    print(f'expect {{ violation: "{oracle}" clause: "{clause}" }}', file=scenario)
            scenario.flush()
            run(BINARIES / "tallysim", "run", "--scenario", scenario.name, codes=(1,))


def test_capsules_are_reproduced():
    for release in releases():
        capsules = sorted((release / "capsules").iterdir())
        expect(len(capsules) >= 8, f"{release.name} has only {capsules}")
        for capsule in capsules:
            said = run(BINARIES / "tallysim", "replay", capsule, "--json", codes=(1,)).stdout
            expect(json.loads(said.splitlines()[-1])["outcome"] == "reproduced", said)


def releases_with(folder):
    found = [release for release in releases() if (release / folder).exists()]
    expect(found, f"no release has {folder}")
    return found


def releases_with_cluster_files(folder="programs"):
    if not RUNS_PROGRAMS:
        testing.skip("real programs need x86-64")
    return releases_with(folder)


def last_result(verb, *words, cwd=None, prefix=()):
    said = run(*prefix, BINARIES / "tallysim", verb, "--json", *words, codes=(0, 1, 4),
               cwd=cwd).stdout
    return json.loads(said.splitlines()[-1])


@testing.needs("redis-server")
def test_capsules_and_scenarios_of_cluster_files_run():
    for release in releases_with_cluster_files():
        home = release / "programs"
        replayed = last_result("replay", home / "refuses.capsule")
        expect(replayed["outcome"] == "reproduced", replayed)
        result = last_result("run", "--scenario", home / "refuses-shrunken.txtpb")
        expect(result["verdict"] == "ok" and "as expected" in result["reason"], result)
        with tempfile.TemporaryDirectory() as folder:
            run(BINARIES / "tallysim", "shrink", home / "refuses.capsule", "--out",
                pathlib.Path(folder) / "story.txtpb")
        # The run of a seed may change, and a write is lost only if it comes before the kill.
        replayed = last_result("replay", home / "forgets.capsule")
        expect(replayed["outcome"] == "reproduced" or replayed["fingerprint"] == "ok", replayed)
        result = last_result("run", "--scenario", home / "forgets-shrunken.txtpb")
        expect(result["verdict"] == "ok" or result["violation"]["oracle"] == "expectation", result)


def check_advice(capsule):
    """Checks that a capsule with an old name for its failure is told the line that repairs it."""
    with tempfile.TemporaryDirectory() as folder:
        copy = shutil.copytree(capsule.parent, pathlib.Path(folder, "copy")) / capsule.name
        said = run(BINARIES / "tallysim", "replay", copy, codes=(4,)).stdout
        line = re.search(r'in the file: (clause: ".*?")', " ".join(said.split()))[1]
        copy.write_text(re.sub(r"(?m)^clause: .*", line, copy.read_text("utf-8")), "utf-8")
        expect(last_result("replay", copy)["outcome"] == "reproduced", line)


@testing.needs("redis-server")
def test_cluster_files_with_other_promises_fail_before_the_same_judge():
    for release in releases_with_cluster_files("promises"):
        for name, oracle in (("life", "process"), ("rule", "rule"), ("log", "log"),
                             ("eventual", "eventual consistency")):
            replayed = last_result("replay", release / f"promises/{name}.capsule")
            expect(replayed["fingerprint"].startswith(f"{oracle}: "), replayed)
            # The run of a seed may change, so that an operation misses the kill.
            result = last_result("run", "--scenario", release / f"promises/{name}-shrunken.txtpb")
            if release != last_release() and "write: expect" in str(result["violation"]):
                check_advice(release / f"promises/{name}.capsule")
                continue
            expect(f"as expected: {oracle}: " in result["reason"] if result["verdict"] == "ok"
                   else name != "life" and result["violation"]["oracle"] == "expectation", result)


@testing.needs("redis-server", "redis-cli", "redis-check-aof")
def test_known_and_expect_lines_still_name_their_failures():
    for release in releases_with_cluster_files("failures"):
        with tempfile.TemporaryDirectory() as folder:
            home = shutil.copytree(release / "failures", pathlib.Path(folder, "failures"))
            add_images(home)
            names = sorted(capsule.with_suffix("") for capsule in home.glob("*.capsule"))
            expect(len(names) >= 11, f"{release.name} has only {names}")
            for name in names:
                replayed = last_result("replay", f"{name}.capsule")
                expect(replayed["outcome"] == "reproduced", replayed)
                result = last_result("run", "--scenario", f"{name}-shrunken.txtpb")
                expect(result["verdict"] == "ok" and "as expected" in result["reason"], result)
                summary = last_result("sweep", "--cluster", f"{name}-known.txtpb", "--scenario",
                                      f"{name}-plan.txtpb", "--seeds", "1..1")
                expect(any(summary["known"].values()) and not summary["violations"], summary)


def includes(present, recorded):
    """Returns whether two values of JSON are equal, except that objects may have gained keys."""
    if isinstance(recorded, dict):
        return isinstance(present, dict) and all(
            key in present and includes(present[key], value) for key, value in recorded.items())
    if isinstance(recorded, list):
        return (isinstance(present, list) and len(present) == len(recorded)
                and all(map(includes, present, recorded)))
    return present == recorded


def junit_cases(path):
    """Returns the outcome of each case, by the names with which a CI system follows it."""
    return {(case.get("classname"), case.get("name")): case[0].tag
            for case in ElementTree.parse(path).iter("testcase")}


def check_merge(home, code):
    with tempfile.TemporaryDirectory() as folder:
        said = run(BINARIES / "tallysim", "merge", home, "--json", "--junit", "junit.xml",
                   codes=(code,), cwd=folder).stdout
        cases = junit_cases(pathlib.Path(folder, "junit.xml"))
    expect(cases == junit_cases(home / "junit.xml"), f"{home} has the cases {cases}")
    present, recorded = ([json.loads(line) for line in text.splitlines()]
                         for text in (said, (home / "merged.jsonl").read_text("utf-8")))
    for summary in present[-1], recorded[-1]:
        summary["never_seen"] = []  # there may be new notes
    expect(includes(present, recorded), f"{home} is merged into {said}")


def test_results_of_sweeps_are_merged_as_before():
    for release in releases_with("sweeps"):
        for name, sweep in facts_of(release)["sweeps"].items():
            check_merge(release / "sweeps" / name, sweep["code"])


def test_a_sweep_keeps_the_names_in_its_junit_report():
    for release in releases_with_cluster_files("sweeps"):
        for name, sweep in facts_of(release)["sweeps"].items():
            with tempfile.TemporaryDirectory() as folder:
                report = pathlib.Path(folder, "junit.xml")
                run(BINARIES / "tallysim", "sweep", *with_enough_seeds(sweep["arguments"]),
                    "--stop-at-first", "--junit", report, codes=(sweep["code"],),
                    cwd=release / "sweeps")
                cases = junit_cases(report)
            # The last case is left out if no run is ok, and the runs of seeds may change.
            lost = {case for case in junit_cases(release / "sweeps" / name / "junit.xml")
                    if case not in cases and not (sweep["code"] and case[1] == COMPLETE)}
            expect(not lost, f"the report of {name} of {release.name} had {lost}, and has {cases}")


def check_project(name):
    """Uses all that a sweep of the project has stored, and sweeps the project again."""
    for release in releases_with_cluster_files("projects"):
        with tempfile.TemporaryDirectory() as folder:
            home = shutil.copytree(release / "projects" / name, pathlib.Path(folder, name))
            alone = ()
            if (home / "compose.yaml").exists():
                add_compose_images(home)
                alone = testing.without_network()
            replayed = last_result("replay", home / "found/seed-1.capsule", prefix=alone)
            expect(replayed["outcome"] == "reproduced", replayed)
            result = last_result("run", home / "found/story-1.txtpb", prefix=alone)
            expect(result["verdict"] == "ok" and "as expected" in result["reason"], result)
            check_merge(home / "found", 1)
            arguments = facts_of(release)["projects"][name]
            run(*alone, BINARIES / "tallysim", "sweep", "--junit", "junit.xml", *arguments,
                codes=(1,), cwd=home)
            cases = junit_cases(home / "junit.xml")
            expect(includes(cases, junit_cases(home / "found/junit.xml")), cases)
            if arguments[-1] == "cluster.txtpb":
                summary = last_result("sweep", *arguments[:-1], "known.txtpb", cwd=home,
                                      prefix=alone)
                expect(any(summary["known"].values()) and not summary["violations"], summary)


def test_a_swept_command_keeps_its_failure():
    check_project("command")


@testing.needs("redis-server", "redis-cli")
def test_a_test_node_keeps_its_failure():
    check_project("test-node")


@testing.needs("redis-server", "redis-cli")
def test_a_compose_file_keeps_its_failure():
    check_project("compose")  # without docker-compose, this uses the saved output


@testing.needs("redis-server", "redis-cli")
def test_the_saved_output_of_compose_keeps_the_failure_of_its_template():
    check_project("template")


def test_cluster_files_of_the_examples_open():
    for release in releases_with_cluster_files("servers.tar.xz"):
        with tempfile.TemporaryDirectory() as folder:
            unpack(release / "servers.tar.xz", pathlib.Path(folder, "examples/servers"))
            files = [path for path in pathlib.Path(folder).glob("examples/servers/*/*.txtpb")
                     if "\nnodes {" in path.read_text(encoding="utf-8")]
            expect(len(files) >= 6, f"{release.name} has only {files}")
            # A file opens only if its programs exist, although none is run.
            stand_ins = pathlib.Path(folder, "build/unstable/usr/bin")
            stand_ins.mkdir(parents=True)
            make_root(stand_ins.parents[1], "true")
            for program in RARE_SERVERS + IN_DEBIAN + IN_UNSTABLE:
                shutil.copy(shutil.which("true"), stand_ins / program)
            for path in files:
                text = path.read_text(encoding="utf-8")
                path.write_text(text.replace("/usr/lib/postgresql/15/bin/psql", "psql"), "utf-8")
                run("env", f"PATH={os.environ['PATH']}:{stand_ins}", BINARIES / "tallysim", "list",
                    "--cluster", path)


def test_histories_are_checked():
    for release in releases():
        result = json.loads(run(BINARIES / "tallysim", "check", release / "history.jsonl",
                                "--json").stdout)
        expect((result["verdict"], result["ops"]) == ("ok", 40), f"{release.name}: {result}")
