"""Servers in C and Go, for the tests that look inside a process."""

import os
import subprocess

from simulated import testing
from toys import FAST, ToyTest

HEADERS = "".join(f"#include <{name}.h>\n" for name in (
    "netinet/in", "pthread", "signal", "stdio", "stdlib", "string", "sys/mman", "sys/wait",
    "unistd"))


class CompiledTest(ToyTest):
    def compile(self, source, *flags):
        self.write("server.c", HEADERS + source)
        subprocess.run(["gcc", "-g", "-w", "-pthread", "-D_GNU_SOURCE", "server.c", "-o", "server",
                        *flags], cwd=self.folder, check=True)

    def compile_go(self, source):
        testing.require("go")
        self.write("server.go", source)
        subprocess.run(["go", "build", "-ldflags=-s -w", "-o", "server", "server.go"],
                       cwd=self.folder, check=True,
                       env={**os.environ, "CGO_ENABLED": "0", "GOCACHE": str(testing.BUILD / "go")})

    def line_of(self, text):
        source = (self.folder / "server.c").read_text()
        return source[:source.index(text)].count("\n") + 1

    def alone(self, run="{here}/server", count=1):
        """Writes story.txtpb, in which nodes have neither clients nor faults."""
        self.write("cluster.txtpb", f'nodes {{ count: {count} run: "{run}" ready_when: "is up" }} '
                                    f'model: "none" {FAST}')
        self.story('cluster: "cluster.txtpb"', 2000)

    def gdb(self, run, *commands, flags=(), **how):
        testing.require("gdb")
        return self.sim("debug", run, *flags, "--", "-nx", "-batch",
                        *(word for one in commands for word in ("-ex", one)), timeout=200, **how)
