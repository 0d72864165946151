"""What the slow checks take to another system, and what they expect of it there."""

import os
import shutil
import subprocess
import tempfile
from unittest import mock

import images
from simulated import TOP, ClusterTest, testing

REDIS = """nodes { count: 1 image: "redis.tar" run: "--protected-mode no --appendonly yes" }
model: "kv" election_timeout_ms: 100"""
CURIOUS = """nodes { count: 1 image: "curious.tar" ready_when: "random" }
model: "none" election_timeout_ms: 100 survives: [KILL, PAUSE]"""
REPLAY = "replay redis.capsule"
# These seeds share a boot.
SWEEP = "sweep --cluster curious.txtpb --seeds 16..19 --set faults.first_start=0 --jobs 1"
NOBODY = 65534


@testing.needs("redis-server", "redis-check-aof")
class LuggageTest(ClusterTest):
    """`root` becomes the other system's root. REPLAY and SWEEP run in its folder /luggage."""

    def setUp(self):
        super().setUp()
        self.root, self.folder = self.folder, self.folder / "luggage"
        for name in "luggage", "proc", "tmp":
            (self.root / name).mkdir()
        (self.root / "tmp").chmod(0o1777)
        cache = self.enterContext(tempfile.TemporaryDirectory())
        self.enterContext(mock.patch.dict(os.environ, XDG_CACHE_HOME=cache))

        images.save_redis(self.folder / "redis.tar")
        self.write("redis.txtpb", REDIS)
        shutil.copy(self.first_loss("redis.txtpb"), self.folder / "redis.capsule")

        self.compile_server(self.folder / "curious")
        images.save(self.folder / "curious.tar", images.programs(self.folder / "curious"),
                    Cmd=["curious"], Volumes={"/data": {}})
        self.write("curious.txtpb", CURIOUS)

    def compile_server(self, path, *flags):
        subprocess.run(["g++", "-pthread", *flags, "-o", path,
                        TOP / "tests/programs/curious_server.cpp"], check=True)

    def let_all_read(self):
        subprocess.run(["chmod", "-R", "a+rX", self.root], check=True)

    def check_replay(self, there):
        self.assertEqual((there["outcome"], there["differs_at"], there["changed_inputs"]),
                         ("reproduced", None, []), there)
        print(f"Redis replays in all {there['events']} events")

    def check_sweep(self, there, command=SWEEP):
        here = self.results(*command.split())[-1]
        self.assertNotIn("boots anew", str(there.get("remarks")))
        self.assertEqual((there["ok"], there["digest"]), (here["seeds"], here["digest"]))
        print(f"{there['ok']} seeds have the digest {there['digest']} here and there")
