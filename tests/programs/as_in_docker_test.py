"""A service lives, dies and restarts as its container does in Docker."""

import itertools
import re

from projects import ProjectTest, after, once, staying
from toys import fault

ASKS = "exec 3<>/dev/tcp/%s/6379"
REDIS = {"command": ["redis-server", "--protected-mode", "no", "--logfile", "/dev/null"]}


class AsInDocker(ProjectTest):
    def times_of(self, text):
        return [float(at) for at in re.findall(rf"(?m)^ *([\d.]+) ms  n\d+ +\| {text}$", self.text)]

    def test_the_command_is_process_1(self):
        self.project(app=once("""
            trap 'echo reloads' HUP
            echo $$ $PPID; (sleep 0.2 & echo $! >/orphan)
            read -r _ _ _ parent _ </proc/$(</orphan)/stat
            echo $parent; kill -TERM 1; kill -KILL 1; kill -HUP 1; echo lives; exec sleep 999"""))
        self.assertEqual(self.said(), ["1 0", "1", "reloads", "lives"])

    def test_only_an_init_lets_sigterm_end_a_command_without_a_handler(self):
        for has_init in False, True:
            self.project(app=staying("echo $$", init=has_init, stop_grace_period="1s"))
            self.assertEqual(self.said(fault("STOP", 100))[0] == "1", not has_init)
            self.assertEqual("does not end within stop_grace_period" in self.text, not has_init)

    def test_an_init_passes_signals_on(self):
        self.project(app=staying("trap 'echo reloads' HUP; kill -HUP 1", init=True))
        self.assertEqual(self.said(), ["reloads"])

    def test_a_service_gets_no_variables_of_the_simulator(self):
        self.project(app=staying('echo "<$PYTHONUNBUFFERED$NO_COLOR$LANG$TZ$ASAN_OPTIONS>"'))
        self.assertEqual(self.said(), ["<>"])

    def test_a_connection_to_a_dead_container_hangs(self):
        asks = ASKS % "172.18.0.3"
        self.project(db=REDIS, app=staying(f"sleep 4; echo asks; ({asks}); echo ends"))
        said = self.said(fault("KILL", 100, 2, "duration_ms: 9000"), "--set", "duration_ms=10000")
        self.assertIn("No route to host", "".join(said))
        self.assertAlmostEqual(self.times_of("ends")[0] - self.times_of("asks")[0], 3000, delta=50)

    def test_restarts_slow_down_and_get_their_time_after_healing(self):
        script = f"echo starts; while ({ASKS % 'db'}) 2>/dev/null; do sleep 1; done; exit 1"
        self.project("recovers_within_ms: 6000", db=REDIS,
                     app=once(script, restart="always", depends_on=after(db="started")))
        self.said(fault("KILL", 100, 2, "duration_ms: 30000"), "--set", "duration_ms=31000")
        pauses = [late - early for early, late in itertools.pairwise(self.times_of("starts")[1:])]
        self.assertEqual([round(pause, -2) for pause in pauses], [200 << n for n in range(8)])

    def test_a_service_that_never_recovers_still_fails(self):
        self.project("recovers_within_ms: 6000", app=staying(
            "[ -e /mark ] && exit 1; : >/mark", restart="always"))
        self.said(fault("KILL", 100), codes=(1,))
        self.assertIn("and one more restart) after the last fault", " ".join(self.text.split()))

    def test_without_other_signs_a_restart_must_last_ten_seconds(self):
        self.project(app=staying("[ -e /mark ] && sleep 6 && exit 1; : >/mark", restart="always"))
        self.said(fault("KILL", 100), codes=(1,))

    def test_what_post_start_leaves_goes_on(self):
        hook = once("(sleep 1; echo late >/proc/1/fd/1) &")
        self.project(app=staying(post_start=[hook]))
        self.assertEqual(self.said(), ["late"])
