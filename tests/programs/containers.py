"""What the tests of container images share."""

import os
import pathlib
import re
import tempfile
import unittest.mock

import images
from compiled import CompiledTest
from toys import FAST


class ContainerTest(CompiledTest):
    def setUp(self):
        super().setUp()
        self.cache = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory())) / "cache"
        self.enterContext(unittest.mock.patch.dict(os.environ, XDG_CACHE_HOME=str(self.cache)))

    def image(self, *layers, name="image.tar", **config):
        images.save(self.folder / name, *layers, **{"Volumes": {"/disk": {}}, **config})

    def nodes(self, fields, faults="", top='model: "none"', count=1):
        self.write("cluster.txtpb", f"nodes {{ count: {count} {fields} }} {FAST} {top}")
        self.story('cluster: "cluster.txtpb"\n' + faults, 2000)

    def trace(self, *flags, **how):
        return self.sim("run", "--scenario", "story.txtpb", "--trace", "text", *flags, **how)

    def printed(self, *flags, **how):
        return re.findall(r" ms  n1 +\| (.*)", self.trace(*flags, **how))

    def script(self, text, fields="", source='image: "image.tar"', **more):
        """Returns the lines that the first node prints."""
        self.write("node.sh", text + "\nexec sleep 1000\n")
        self.nodes(f'{source} run: "sh {{here}}/node.sh" {fields}', **more)
        return self.printed()

    def refused(self, fields, words, **more):
        self.nodes(fields, **more)
        self.assertRegex(self.trace(codes=(2,)), r"cluster.txtpb:\d+:\d+: (?s:.*)" + words)
