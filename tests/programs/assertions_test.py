"""Tests assertions in the format of Antithesis, through its library and through its file."""

import re

from simulated import ClusterTest

SOON = "starts_within_ms: 100 "
HEAD = """
import ctypes, json, os, sys, time
def send(message):
    line = message if isinstance(message, bytes) else json.dumps(message).encode()
    if sys.argv[1] == "library":
        library = ctypes.CDLL("/usr/lib/libvoidstar.so")
        library.fuzz_json_data(line, ctypes.c_size_t(len(line)))
        library.fuzz_flush()
        assert library.init_coverage_module(9, b"a") == library.notify_coverage(1) == 0
    else:
        # Like the SDKs, it empties the file.
        with open(os.environ["ANTITHESIS_OUTPUT_DIR"] + "/sdk.jsonl", "wb") as file:
            file.write(line + b"\\n")
def tell(kind, message, condition, hit=True, must_hit=True, **details):
    send({"antithesis_assert": {
        "assert_type": kind, "message": message, "id": message, "condition": condition, "hit": hit,
        "must_hit": must_hit, "details": details,
        "location": {"file": "store.py", "begin_line": 7, "function": "load", "class": ""}}})
"""
# It counts its starts without a sync.
FORGETFUL = """
is_new = not os.path.exists("/data/started")
os.close(os.open("/data/started", os.O_CREAT)), os.sync()
tell("always", "the disk: keeps its data", is_new or os.path.getsize("/data/started") > 0, size=0)
tell("sometimes", "starts again", not is_new)
tell("sometimes", "pigs fly", False)
tell("always", "dead code", False, hit=False)
tell("reachability", "starts", True)
tell("reachability", "panics", False, hit=False, must_hit=False)
open("/data/started", "a").write("yes")
"""


class AssertionsTest(ClusterTest):
    def cluster(self, code, way="library", more="", in_nodes=""):
        self.write("server.py", HEAD + code + "\ntime.sleep(1000)")
        return self.write("cluster.txtpb", f"""model: "none" election_timeout_ms: 100 {more}
            nodes {{ count: 1 run: "/usr/bin/python3 -S {{here}}/server.py {way}" {in_nodes} }}""")

    def calm(self, cluster, *more, codes=(0,)):
        return self.sim("run", "--cluster", cluster, "--scenario", "no-faults", "--trace", "text",
                        *more, codes=codes)

    def test_a_false_always_is_found_shrunk_and_told(self):
        for way in "library", "file":
            with self.subTest(way):
                cluster = self.cluster(FORGETFUL, way, SOON + "survives: [CRASH, PAUSE]")
                # Only a boot that does not end with its files written back can show this.
                story = self.shrunken_loss(cluster, "1m", "assertion: the disk: keeps its data")
                self.assertEqual(story.count("fault {"), 1)
                self.assertRegex(self.sim("explain", "story.txtpb", codes=(1,)),
                                 r'(?s)power loss.*false at store.py:7 in load, with {"size": 0}')

    def test_shards_merge_their_tables(self):
        cluster = self.cluster(FORGETFUL, more=SOON + "survives: [CRASH]")
        # The bug lies in what the boot leaves unsynced. Two in three seeds find it.
        sweep = "sweep", "--cluster", cluster, "--seeds", "1..12", "--set=disk.written_back=false"
        for shard in "1/2", "2/2":
            said = self.sim(*sweep, "--shard", shard, "--out", "found", "--verbose", codes=(0, 1))
        self.assertRegex(said, r"untested +0 +6  sometimes: pigs fly")
        merged = self.results("merge", "found", codes=(1,))[-1]
        whole = self.results(*sweep, codes=(1,))[-1]
        self.assertEqual(merged["properties"], whole["properties"])
        self.assertEqual({one["message"]: one["state"] for one in whole["properties"]}, {
            "the disk: keeps its data": "failed", "starts again": "held", "pigs fly": "untested",
            "dead code": "never reached", "starts": "held", "panics": "held"})

    def test_a_reached_unreachable_counts_in_any_form(self):
        for line in ['tell("reachability", "no", False, must_hit=False)',
                     'tell("always", "no", False, must_hit=False, value=float("nan"))',
                     'send({"antithesis_assert": {"assert_type": "unreachable", "id": "no"}})',
                     'send({"antithesis_assert": {"assert_type": "always", "message": "no", '
                     '"condition": False}})',
                     """send(b'{"antithesis_assert":{"assert_type":"always","condition":false,'
                             b'"message":"no","details":{"a":"\\n\\xff"}}}')"""]:
            self.assertRegex(self.calm(self.cluster(line), codes=(1,)),
                             r"VIOLATION of assertion at event \d+: no\n")

    def test_an_unreadable_assertion_is_no_success(self):
        said = self.calm(self.cluster('send({"antithesis_assert": {"message": "a"}})'), codes=(5,))
        self.assertIn("lacks a known assert_type", said)
        self.assertIn("no object of JSON", self.calm(self.cluster("""send(b'{"antithesis_a')""")))

    def test_random_numbers_follow_the_seed(self):
        cluster = self.cluster("""
draw = ctypes.CDLL("/usr/lib/libvoidstar.so").fuzz_get_random
draw.restype = ctypes.c_uint64
time.sleep(0.5)
print("drew", draw(), draw())""", more=SOON)
        first, again, other = (re.search(r"drew (\d+) (\d+)", self.calm(cluster, "--seed", seed))
                               .groups() for seed in (1, 1, 2))
        self.assertEqual(first, again)
        self.assertEqual(len({*first, *other}), 4)

    def test_setup_complete_counts_as_ready(self):
        late = """
send({"antithesis_sdk": {}}), time.sleep(2)
send({"antithesis_setup": {"status": "complete", "details": None}})"""
        for way, in_nodes in ("library", ""), ("file", ""), ("file", 'ready_when: "never"'):
            said = self.calm(self.cluster(late, way, in_nodes=in_nodes))
            self.assertRegex(said, r"(?s)set-up is complete.*\b20\d\d\.\d+ .*cluster is ready")
        self.assertIn("waited in vain", self.calm(self.cluster('send({"antithesis_sdk": {}})')))
