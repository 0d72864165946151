"""Tests that tallyctl tells the truth about a cluster in trouble, and leaves a way out."""

import json
import os
import shutil
import signal
import subprocess

from cluster import Cluster, expect, free_ports, wait_for
from identity_test import BIN, FAST, identity_of, wipe
from log_end_test import flip_a_bit, overwrite
from tls_test import certificates
import testing

PROCESSES = 2
GROUPS = (*FAST, "--groups", "counter,hosts=records")
NOBODY = 65534


def tallyctl(*arguments, code=0, **variables):
    """Runs tallyctl without the flags that Cluster.ctl() adds, and returns both outputs."""
    done = subprocess.run([BIN / "tallyctl", *map(str, arguments)], capture_output=True, text=True,
                          env=dict(os.environ, **variables), timeout=60, check=False)
    expect(done.returncode == code, done)
    return done.stdout + done.stderr


def expect_in(text, *parts):
    expect(all(part in text for part in parts), f"{parts} are not all in: {text}")


def put(cluster, record, code=0):
    """Changes a record, and returns its version."""
    done = cluster.ctl("--group", "hosts", "--json", "put", "hosts", record, "a=b", code=code)
    return json.loads(done.stdout).get("version")


def recover(cluster, *flags):
    return cluster.ctl("unsafe-recover", str(cluster.data(1)), "--accept-data-loss", *flags)


def lose_log(cluster, node):
    for file in cluster.data(node).glob("wal-*"):
        file.unlink()


def test_one_word_keeps_clients_of_all_groups_from_another_cluster():
    with Cluster(BIN, nodes=1, flags=GROUPS) as cluster:
        word = cluster.ctl("identity").stdout.strip()
        expect_in(cluster.ctl("status").stdout, f"identity: {word}\n")
        commands = (("inc", "hits"), ("--group", "hosts", "put", "hosts", "a"), ("snapshot",),
                    ("counters",), ("members",), ("backup", cluster.home / "file"), ("rebalance",),
                    ("transfer", "1"), ("bench", "--operations", "1"))
        for command in commands:
            tallyctl("--peers", cluster.peers(), "--identity", word, *command)
        wipe(cluster, 1)
        cluster.start(1)
        expect(cluster.ctl("identity").stdout.strip() != word, "a new cluster")
        for command in commands:
            said = tallyctl("--peers", cluster.peers(), *command, code=2, TALLY_IDENTITY=word)
            expect_in(said, "another cluster")
        cluster.ctl("--identity", word, "status", code=1)
        expect(cluster.ctl("counters").stdout == "", "nothing was counted")
        for wrong in ("", "abc", word + "."):
            expect_in(cluster.ctl("--identity", wrong, "get", "a", code=2).stderr, "no identity")


def test_a_client_that_reaches_one_node_through_a_tunnel_lists_it_or_gives_the_identity():
    with Cluster(BIN, flags=FAST) as cluster:
        word = identity_of(cluster)
        leader = cluster.wait_leader()
        peers = ",".join(f"{node}=127.0.0.1:{cluster.ports[node] if node == leader else port}"
                         for node, port in zip(cluster.ids, free_ports(3)))
        expect_in(tallyctl("--peers", peers, "--timeout-ms", "1000", "inc", "hits", code=3),
                  "only 1 of the 3", "--peers", "--identity")
        only = f"{leader}={cluster.address(leader)}"
        expect(tallyctl("--peers", only, "inc", "hits") == "1\n", "only its address")
        expect(tallyctl("--peers", peers, "inc", "hits", TALLY_IDENTITY=word) == "2\n", "the word")


def test_no_version_is_given_out_again_after_restores_and_a_recovery():
    with Cluster(BIN, flags=GROUPS) as cluster:
        file = str(cluster.home / "file")
        put(cluster, "web")
        cluster.ctl("backup", file)
        lost = put(cluster, "web")

        def check():
            version = put(cluster, "web")
            expect(lost < version < 2**53, f"version {version} after {lost}")
            put(cluster, f"web@{lost}", code=5)
            return put(cluster, f"web@{version}")

        for _ in range(2):
            wipe(cluster, 1, 2, 3)
            for node in cluster.ids:
                cluster.start(node, "--restore", file)
            lost = check()
            wait_for(lambda: len({node.get("state_hash") for node in
                                  cluster.status("--group", "hosts")}) == 1, "equal states")
        cluster.stop(1)
        lost = put(cluster, "web")
        wipe(cluster, 2, 3)
        recover(cluster, "--group", "hosts")
        cluster.start(1)
        cluster.starts = 1  # the clients list only the survivor
        check()


def test_status_fails_for_a_dead_group_and_the_others_can_be_saved():
    with Cluster(BIN, nodes=2, flags=GROUPS) as cluster:
        file = str(cluster.home / "file")
        put(cluster, "web")
        cluster.stop(2)
        cluster.flags = list(FAST)
        cluster.start(2)
        cluster.ctl("inc", "hits")
        expect_in(cluster.ctl("status", code=3).stderr, "group 'hosts'")
        said = cluster.ctl("--timeout-ms", "1500", "--group", "counter", "backup", file, code=3)
        expect_in(said.stderr, "whatever --group says", "--only counter")
        expect_in(cluster.ctl("backup", "--only", "counter", file).stdout, "counters: 1")
        cluster.ctl("backup", file, "--only", "counter,typo", code=2)


def test_a_new_leader_that_learns_the_identity_last_is_not_foreign():
    # The follower knows the identity one message before the leader, so slow links widen the gap.
    with Cluster(BIN, nodes=2, proxied=True, flags=FAST) as cluster:
        cluster.proxy("delay 1-2 100")
        cluster.proxy("delay 2-1 100")

        def has_identity():
            done = cluster.ctl("--json", "status", code=None)
            expect(done.returncode != 1, done.stderr)
            return all(node.get("identity") for node in json.loads(done.stdout)["nodes"])

        wait_for(has_identity, "an identity")


def test_status_fails_for_two_working_leaders():
    with Cluster(BIN, flags=FAST, starts=1) as cluster:
        identity_of(cluster)
        cluster.stop(1)
        shutil.copytree(cluster.data(1), cluster.home / "copy")
        cluster.start(1)
        cluster.wait_leader()
        for node in (2, 3):
            cluster.join(node)
            cluster.ctl("members", "add", f"{node}={cluster.address(node)}")
        wipe(cluster, 1)
        (cluster.home / "copy").rename(cluster.data(1))
        cluster.ports[1] = free_ports(1)[0]  # where no peer can expose the copy
        cluster.start(1)
        cluster.starts = 3
        wait_for(lambda: "at the same time" in cluster.ctl("status", code=None).stderr, "a split")
        cluster.ctl("status", code=1)


def test_no_flag_is_passed_over_and_no_false_cause_is_named():
    with Cluster(BIN, nodes=1, flags=FAST) as cluster:
        cluster.ctl("inc", "hits")
        expect_in(cluster.ctl("--no-forward", "status").stderr, "--no-forward has no effect")
        peers = f"{cluster.peers()},2=127.0.0.1:{free_ports(1)[0]}"
        for command in (("get", "hits"), ("members",)):
            said = cluster.ctl("--cluster", "other", "--timeout-ms", "900", *command, peers=peers,
                               code=3).stderr
            expect_in(said, "no node serves this client", "check --cluster")
        cluster.stop(1)
        expect_in(cluster.ctl("get", "a", "--node", "2", code=2).stderr, "no node that could know")
        said = tallyctl("--json", "--group", "x", "log", "dump", cluster.data(1), TALLY_PEERS=peers)
        expect_in(said, "--json has no effect", "--group has no effect")
        expect("--peers" not in said, said)
        for flag in ("--group", "--cluster", "--peers", "--tls", "--identity"):
            expect_in(tallyctl(flag, 16 * "a", "unsafe-recover", cluster.data(1), code=2), flag)
        tallyctl("unsafe-recover", cluster.home / "typo", code=2)
        expect(not (cluster.home / "typo").exists(), "the command has made a directory")


def test_unsafe_recover_refuses_if_it_cannot_ask_the_others():
    with certificates() as home, Cluster(BIN, flags=FAST, tls=home) as cluster:
        cluster.ctl("inc", "hits")
        cluster.wait_equal()
        cluster.stop(1)
        command = ("unsafe-recover", cluster.data(1))
        expect_in(tallyctl(*command, "--accept-data-loss", code=3),
                  f"node 2 could not be asked at {cluster.address(2)}", "certificate")
        expect_in(tallyctl(*command, "--assume-lost", "2,3"), "Nothing was changed")
        command = ("--tls", home / "admin", *command)
        expect_in(tallyctl(*command, "--assume-lost", "2,3", code=3), "has not lost its majority")
        cluster.kill(2)
        cluster.pause(3)
        expect_in(tallyctl("--timeout-ms", "500", *command, code=3), "node 3 could not be asked")
        cluster.kill(3)
        expect_in(tallyctl(*command), "node 3 does not answer", "Nothing was changed")


def test_unsafe_recover_does_not_take_a_short_list_for_the_founders():
    with Cluster(BIN, flags=FAST) as cluster:
        cluster.ctl("inc", "hits")
        cluster.wait_equal()
        cluster.stop(1)
        overwrite(cluster.data(1) / "NODE", 30, lambda old: bytes([old[0] ^ 1]), 1)
        said = tallyctl("--peers", f"1={cluster.address(1)}", "unsafe-recover", cluster.data(1),
                        "--accept-data-loss", code=3)
        expect_in(said, "members that --peers does not list")


def test_unsafe_recover_points_to_a_learner_that_has_more():
    with Cluster(BIN, starts=1, flags=FAST) as cluster:
        cluster.ctl("inc", "hits")
        cluster.join(2)
        cluster.ctl("members", "add", f"2={cluster.address(2)}", "--learner")
        cluster.ctl("inc", "the-last-counter")
        cluster.ctl("get", "the-last-counter", "--node", "2")
        cluster.stop(1)
        log = next(cluster.data(1).glob("wal-*1"))
        log.write_bytes(log.read_bytes().replace(b"the-last-counter", b"?he-last-counter"))
        expect_in(tallyctl("unsafe-recover", cluster.data(1), code=3), "that node 2 still has")
        cluster.stop(2)
        tallyctl("unsafe-recover", cluster.data(2), "--accept-data-loss")
        cluster.start(2)
        value = cluster.ctl("get", "the-last-counter", peers=f"2={cluster.address(2)}").stdout
        expect(value == "1\n", f"the learner counts {value}")


def test_unsafe_recover_refuses_beside_an_earlier_survivor():
    with Cluster(BIN, nodes=5, flags=FAST) as cluster:
        cluster.ctl("inc", "hits")
        identity_of(cluster)
        cluster.wait_equal()
        wait_for(lambda: "settled" in (cluster.data(3) / "NODE").read_text(), "an identity")
        for node in range(1, 6):
            cluster.kill(node)
        recover(cluster)
        cluster.start(1)
        cluster.ctl("inc", "hits", peers=f"1={cluster.address(1)}")
        command = ("unsafe-recover", cluster.data(3))
        expect_in(tallyctl(*command, code=3), "may have been recovered already")
        expect_in(tallyctl(*command, "--assume-lost", "1"), "Nothing was changed")


def test_a_single_node_outlives_its_file_node():
    with Cluster(BIN, nodes=1, flags=FAST) as cluster:
        file = cluster.data(1) / "NODE"
        for damage in (lambda: overwrite(file, 30, lambda old: bytes([old[0] ^ 1]), 1),
                       file.unlink):
            cluster.ctl("inc", "hits")
            cluster.stop(1)
            damage()
            said = subprocess.run(cluster.command(1), capture_output=True, text=True, timeout=30,
                                  check=False)
            expect_in(said.stderr, "unsafe-recover")
            recover(cluster)
            cluster.start(1)
        expect(cluster.ctl("inc", "hits").stdout == "3\n", "nothing is lost")


def test_a_file_node_that_was_written_again_names_no_false_founders():
    with Cluster(BIN, starts=1, flags=FAST) as cluster:
        cluster.ctl("inc", "hits")
        cluster.join(2)
        cluster.ctl("members", "add", f"2={cluster.address(2)}")
        wipe(cluster, 2)
        cluster.kill(1)
        (cluster.data(1) / "NODE").unlink()
        cluster.starts = 2
        recover(cluster)
        cluster.start(1)
        cluster.join(3)
        cluster.starts = 1  # the clients list only the survivor
        cluster.wait_leader()
        cluster.ctl("members", "add", f"3={cluster.address(3)}")
        cluster.kill(1)
        cluster.starts = 2
        lose_log(cluster, 1)  # it must now accept the first change of the members again
        cluster.start(1)
        cluster.starts = 1
        expect(cluster.ctl("inc", "hits").stdout == "2\n", "nothing is lost")


def test_one_of_two_voters_repairs_the_other():
    with Cluster(BIN, nodes=2, flags=FAST) as cluster:
        for damage in (flip_a_bit, lose_log):
            cluster.ctl("inc", "hits")
            leader = cluster.wait_leader()
            cluster.kill(leader)
            damage(cluster, leader)
            cluster.start(leader)
        expect(cluster.ctl("inc", "hits").stdout == "3\n", "nothing is lost")


def test_root_leaves_no_files_of_its_own():
    if os.geteuid() != 0:
        testing.skip("only root can give files away")
    with Cluster(BIN, nodes=1, flags=FAST, privileged=True) as cluster:
        for _ in range(2):
            cluster.ctl("inc", "hits")
        cluster.stop(1)
        flip_a_bit(cluster, 1)
        data = cluster.data(1)
        (data / "LOCK").unlink()
        for path in (data, *data.iterdir()):
            os.chown(path, NOBODY, NOBODY)
        recover(cluster)
        cluster.start(1)
        cluster.ctl("inc", "hits")
        cluster.ctl("snapshot")
        cluster.ctl("backup", str(data / "file"))
        cluster.stop(1)
        owners = {path.name: path.stat().st_uid for path in data.iterdir()}
        expect(set(owners.values()) == {NOBODY}, owners)


def test_a_certificate_that_peers_would_refuse_is_refused_at_once():
    with certificates() as home, Cluster(BIN, nodes=1, flags=FAST, tls=home) as cluster:
        cluster.wait_leader()
        for curve, uses, why in (("P-256", "serverAuth", "valid for clientAuth"),
                                 ("P-256", "clientAuth", "valid for serverAuth"),
                                 ("secp256k1", "serverAuth,clientAuth", "TLS 1.3 fails")):
            subprocess.run(["openssl", "req", "-x509", "-newkey", "ec", "-nodes", "-subj", "/CN=1",
                            "-pkeyopt", f"ec_paramgen_curve:{curve}", "-CA", "ca/ca.crt",
                            "-CAkey", "ca/ca.key", "-keyout", "node1/tls.key",
                            "-out", "node1/tls.crt", "-addext", f"extendedKeyUsage={uses}",
                            "-addext", "subjectAltName=URI:tally://tally/node/1"],
                           cwd=home, check=True, capture_output=True)
            cluster.processes[1].send_signal(signal.SIGHUP)
            wait_for(lambda why=why: why in cluster.log(1), why)
            cluster.ctl("inc", "hits")
            expect_in(subprocess.run(cluster.command(1), capture_output=True, text=True, timeout=30,
                                     check=False).stderr, why)


def test_status_says_how_many_more_nodes_may_fail_and_what_to_do():
    with Cluster(BIN, flags=FAST) as cluster:
        def says(words):
            return wait_for(lambda: words in cluster.ctl("status", code=None).stdout, words)
        says("voters 1, 2, 3: a majority is 2, so 1 more may fail")
        said = cluster.ctl("status", code=None).stdout
        expect("ignores node" not in said and "its entries do not" not in said, said)
        cluster.kill(3)
        says("and node 3 cannot take part, so no more may fail")
        says("node 3: start it again, or check its computer and the network. If it is lost")
