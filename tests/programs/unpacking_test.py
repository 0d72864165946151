"""Tests the formats of container images, their layers, and the cache."""

import concurrent.futures
import gzip
import json
import os
import resource
import shutil
import subprocess
import tarfile

from containers import ContainerTest
from images import add_blob, digest_of, folder, layout, link, programs, tar_of
from simulated import testing

BASE = programs("sh", "cat", "find", "sleep")
DISK = {"Volumes": {"/disk": {}}}


def manifests_of(members):
    return json.loads(members["index.json"])["manifests"]


def blob(descriptor):
    return "blobs/" + descriptor["digest"].replace(":", "/")


class UnpackingTest(ContainerTest):
    def pack(self, members):
        (self.folder / "image.tar").write_bytes(tar_of(members))

    def check_file(self, name="image.tar"):
        shutil.rmtree(self.cache, ignore_errors=True)
        self.assertEqual(self.script("cat /a", source=f'image: "{name}"'), ["new"])

    @testing.needs("skopeo")
    def test_what_skopeo_writes(self):
        self.image(BASE, {"a": "new\n"}, {"a": "old\n"}, {"a": "new\n"})
        # Without root, some versions of skopeo cannot unpack the files of root.
        subprocess.run(["tar", "-xf", "image.tar", "--one-top-level"], cwd=self.folder, check=True)
        for number, (kind, *flags) in enumerate([
                ["docker-archive"], ["oci-archive"], ["dir", "--format=v2s2"],
                ["oci", "--dest-compress-format=zstd"]]):
            subprocess.run(["skopeo", "--insecure-policy", "copy", "-q", *flags,
                            "oci:image", f"{kind}:copy {number}"],
                           cwd=self.folder, check=True)
            self.check_file(f"copy {number}")
        (self.folder / "a.tgz").write_bytes(gzip.compress((self.folder / "copy 0").read_bytes(), 1))
        self.check_file("{here}/a.tgz")

    def test_what_old_and_new_dockers_write(self):
        layers = BASE, {"a": "new\n"}, {"a": "old\n"}, {"a": "new\n"}
        new = layout(*layers, **DISK, Entrypoint=None)
        manifest = json.loads(new[blob(manifests_of(new)[0])])
        config = manifest["config"]["digest"][7:] + ".json"
        old = {f"{number}/layer.tar": tar_of(one) for number, one in enumerate(layers)}
        self.pack(old | {"3/layer.tar": link("../1/layer.tar"),
                         config: new[blob(manifest["config"])],
                         "manifest.json": json.dumps([{"Config": config, "Layers": list(old)}])})
        self.check_file()
        self.pack(new | {"manifest.json": json.dumps([{
            "Config": blob(manifest["config"]), "Layers": list(map(blob, manifest["layers"]))}])})
        self.check_file()
        other = layout({}, architecture="arm64")
        absent = {"digest": digest_of(b""), "platform": {"architecture": "s390x"}}
        index = add_blob(new, "index.v1+json",
                         {"manifests": [absent, *manifests_of(other), *manifests_of(new)]})
        self.pack(other | new | {"index.json": json.dumps({"manifests": [index]})})
        self.check_file()

    def test_layers_hide_and_replace(self):
        self.image(BASE, {
            "t/gone/a": "", "t/opaque/old": "", "t/kept/a": "", "t/file/a": "", "t/folder": "",
            "t/link": link("/t/kept"), "t/was-link": link("kept"), "t/one": "1\n",
            "t/hard": link("t/one", tarfile.LNKTYPE), "t/device": {"type": tarfile.CHRTYPE}}, b"", {
            "t/.wh.gone": "", "t/opaque/new": "", "t/opaque/.wh..wh..opq": "",
            "./t/kept/": folder(),
            "t/file": "", "t/folder": folder(mode=0), "t/folder/ä b": {"mode": 0}, "t/link/b": "",
            "t/was-link": folder(), "t/was-link/.wh..wh..opq": "", "/t/one": "2\n"})
        self.assertCountEqual(self.script("cd /t; find * ! -type d; cat hard one folder/*"), [
            "opaque/new", "kept/a", "kept/b", "file", "folder/ä b", "link", "one", "hard",
            "1", "2"])

    def test_whiteouts_follow_links(self):
        self.image(BASE, {
            "t/a/old": "", "t/a/kept": "", "t/b/old": "", "t/b/deep/old": "", "t/c/old": "",
            "a": link("../../t/a"), "b": link("/t/b"), "loop": link("loop")}, {
            "a/new": "", "a/.wh.new": "", "a/.wh.old": "", "a/.wh.": "", "a/.wh...": "",
            "t/b/deep/new": "", "b/.wh..wh..opq": "", "c": link("t"), "c/c/.wh.old": "",
            "loop/.wh.t": ""})
        self.assertCountEqual(self.script("cd /t; find * ! -type d"),
                              ["a/kept", "a/new", "b/deep/new"])

    def test_a_layer_may_lack_padding_but_no_content(self):
        layer = tar_of({"b": "", "a": "new\n"})
        for size in 1028, 1100, 1536, 1600:
            self.image(BASE, layer[:size])
            self.check_file()
        for size in 400, 600, 1024, 1027:
            self.image(layer[:size])
            self.refused('image: "image.tar"', "layer .* is cut")

    def test_the_highest_variant_up_to_v3_runs(self):
        def pack(variants, best, has_tags=False):
            members, manifests = {}, []
            for one in variants:
                members |= layout(BASE, {"a": "new\n" if one == best else one}, **DISK)
                manifests.append(manifests_of(members)[0] | {
                    "platform": {"variant": one},
                    "annotations": {"org.opencontainers.image.ref.name": one * has_tags}})
            self.pack(members | {"index.json": json.dumps({"manifests": manifests})})

        for variants, best in (["", "v3", "v4", "v2"], "v3"), (["v4", ""], ""), (["v4"], "v4"):
            pack(variants, best)
            self.check_file()
        pack(["v2", "v3"], "v3", has_tags=True)
        self.refused('image: "image.tar"', "has 2 images")

    def test_no_entry_leads_out(self):
        secret = self.write("outside/secret", "real\n")
        outside = secret.parent
        self.image(BASE, {"a": link(outside), "b": link("../" * 20 + str(outside)),
                          "c": link(secret)}, {
            "a/.wh.secret": "", "b/.wh..wh..opq": "", "a/one": "1\n", "b/two": "2\n"})
        self.assertEqual(self.script(f"cat {outside}/*; cat /c 2>&- || echo none"),
                         ["1", "2", "none"])
        for path in self.cache.rglob("*"):
            self.assertIn(self.cache, path.resolve().parents)
        for entry, words in [({"../" * 20 + str(secret): ""}, "leads out of the image"),
                             ({"a": link("../../x", tarfile.LNKTYPE)}, "leads out of the image"),
                             ({"a": link(secret, tarfile.LNKTYPE)}, "hard link to no file"),
                             ({"a": link("a"), "a/b": ""}, "is no directory"),
                             ({"a/" * 600: ""}, "more than 1,024 bytes"),
                             ({"a" * 300: ""}, "more than 255 bytes"),
                             ({"a": {"size": 17 << 30}}, "limit of 16 GiB")]:
            self.image(entry)
            self.refused('image: "image.tar"', words)
        self.assertEqual((list(outside.iterdir()), secret.read_text()), ([secret], "real\n"))

    def test_bad_images_get_clear_errors(self):
        good = layout({"a": "x" * 9000}, **DISK)
        _, layer, config, manifest, _ = good
        second = layout({}, **DISK)
        both = json.dumps({"manifests": manifests_of(good) + manifests_of(second)})
        for members, words in [
                (good | {layer: gzip.compress(tar_of({"a": "y"}))}, "layer .* has the digest"),
                (good | {layer: good[layer][:5000]}, "layer .* is cut"),
                (good | {config: good[config] + b" "}, f"{config} is damaged"),
                (good | {manifest: good[manifest] + b" "}, f"{manifest} is damaged"),
                (layout({}, diff_ids=[digest_of(b"")]), "layer .* has the digest"),
                ({name: one for name, one in good.items() if name != layer}, f"lacks {layer}"),
                (good | {"index.json": '{"manifests": 1}'}, "malformed"),
                (good | second | {"index.json": both}, "has 2 images"),
                (layout({}, architecture="arm64"), "'linux/arm64', and only linux/amd64"),
                ({"bin/sh": ""}, "unpacked folder as `root`")]:
            self.pack(members)
            self.refused('image: "image.tar"', words)
        for size in 0, 100, 1024, 5000:
            (self.folder / "image.tar").write_bytes(tar_of(good)[:size])
            self.refused('image: "image.tar"', "it is cut")
        self.assertEqual([one for one in self.cache.glob("tally/images/*") if one.is_dir()], [])

    def test_jobs_share_the_cache_and_an_interruption_does_not_spoil_it(self):
        self.image(BASE, {f"many/{number}": "" for number in range(2000)}, {"a": "new\n"})
        self.check_file()
        shutil.rmtree(self.cache)
        self.sim("run", "--cluster", "cluster.txtpb", codes=(-25, 3), preexec_fn=lambda:
                 resource.setrlimit(resource.RLIMIT_FSIZE, (500_000, 500_000)))
        with concurrent.futures.ThreadPoolExecutor() as pool:
            self.assertEqual(list(pool.map(lambda _: self.printed(), range(4))), [["new"]] * 4)
        (unpacked,) = [one for one in self.cache.glob("tally/images/*") if one.is_dir()]
        (unpacked / "root/a").unlink()
        self.assertIn(f"to unpack it again, remove {unpacked}", self.trace(codes=(5,)))
        (unpacked / "index").write_text("tree-2\n16877 0")
        self.assertEqual(self.printed(), ["new"])
        os.environ["XDG_CACHE_HOME"] = "/dev/null"
        self.assertIn("XDG_CACHE_HOME moves the cache", self.trace(codes=(3,)))

    def test_only_a_terminal_shows_progress(self):
        self.image(BASE, {"a": "new\n"})
        self.check_file()
        shutil.rmtree(self.cache)
        self.assertNotIn("unpacking", self.trace())
        shutil.rmtree(self.cache)
        ours, theirs = os.openpty()
        self.trace(preexec_fn=lambda: os.dup2(theirs, 2))
        os.close(theirs)
        self.assertIn(b"unpacking 'image.tar': ", os.read(ours, 100))
        os.close(ours)
