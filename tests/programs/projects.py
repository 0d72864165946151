"""What the tests of compose projects share. They write what compose would print."""

import functools
import json
import re

from containers import ContainerTest
from images import USERS, programs, save_tagged
from simulated import testing

REDIS = {"command": ["redis-server", "--protected-mode", "no"]}
COMPLETE = """echo '{"antithesis_setup": {"status": "complete"}}' >$ANTITHESIS_SDK_LOCAL_OUTPUT"""


@functools.cache
def base():
    return USERS | programs("bash", "sh", "sleep", "cat", "id", "getent", "flock", "mv", "sync",
                            "ls", "redis-server", "tail", "dd", "od")


def once(script, **keys):
    return {"command": ["bash", "-c", script.replace("$", "$$")], **keys}


def staying(script=":", **keys):
    return once(script + "\nexec sleep 9999", **keys)


def after(**conditions):
    return {name: {"condition": "service_" + word} for name, word in conditions.items()}


def mount(source, target, **keys):
    return {"type": "bind" if "/" in source else "volume", "source": source, "target": target,
            **keys}


@testing.needs("redis-server")
class ProjectTest(ContainerTest):
    def setUp(self):
        super().setUp()
        self.prefix = testing.without_network()

    def images(self, files=None, **config):
        save_tagged(self.folder / "images.tar", {"app:latest": (base() | (files or {}), config)})

    def project(self, fields="", top=None, **services):
        if not (self.folder / "images.tar").exists():
            self.images()
        services = {name: {"image": "app"} | keys for name, keys in services.items()}
        self.write("compose.json", json.dumps({"name": "shop", "services": services} | (top or {})))
        self.write("cluster.txtpb", f'compose: "compose.json" {fields}')

    def said(self, plan="", *flags, **how):
        """Returns the lines that all services print, and keeps the whole trace."""
        self.story('cluster: "cluster.txtpb"\n' + plan, 2000)
        self.text = self.trace(*flags, **how)
        return re.findall(r" ms  n\d+ +\| (.*)", self.text)

    def error(self, code=2):
        self.said(codes=(code,))
        return " ".join(self.text.split())
