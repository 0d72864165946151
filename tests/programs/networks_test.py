"""Tests the names and addresses in compose projects."""

from projects import REDIS, ProjectTest, after, once, staying
from simulated import ENOUGH_SEEDS
from toys import fault

# `ip NAME` prints the first address of a name, or "none".
IP = "ip() { getent ahostsv4 $1 | (read a b; echo ${a:-none}); }\n"
MOVE = fault("MOVE_ADDRESS", 0, more="")
# Prints what the name server answers, from its flags on, in hexadecimal.
QUERY = r"""query() { exec 3<>/dev/udp/127.0.0.11/53
    printf "\0\7\1\0\0\1\0\0\0\0\0\0$1\0\0$2\0\1" >/q; cat /q >&3
    echo $(dd bs=512 count=1 status=none <&3 | od -An -v -tx1 -j2); }
"""


def on(*networks):
    return {"networks": dict.fromkeys(networks)}


class NamesTest(ProjectTest):
    def test_all_names_lead_to_their_service(self):
        names = "db box host alias db.shop_net LINKED. client0 web-2 shop-web-1 extra nothing"
        self.project(
            client0=once(f"{IP} for n in {names}; do ip $n; done; getent hosts 172.18.0.2",
                         links=["db:linked"], extra_hosts=["extra=127.0.0.9"], **on("net")),
            db=staying("sleep 1; echo $HOSTNAME", container_name="box", hostname="host",
                       networks={"net": {"aliases": ["alias"]}}),
            web=staying(scale=2, **on("net")))
        self.assertEqual([line.split()[-1] for line in self.said()],
                         ["172.18.0.3"] * 6 + ["172.18.0.2", "172.18.0.5", "172.18.0.4",
                                               "127.0.0.9", "none", "client0", "host"])

    def test_a_name_means_the_nearest_service(self):
        def asks(**keys):
            return once(IP + "echo $HOSTNAME $(ip db)", **keys)
        self.project(a=staying(networks={"one": {"aliases": ["db"]}}),
                     b=staying(networks={"two": {"aliases": ["db"]}}),
                     c=asks(**on("one")), d=asks(**on("two")),
                     e=asks(links=["b:db"], **on("one", "two")),
                     f=asks(extra_hosts=["db=127.0.0.9"], **on("one")), g=asks())
        self.assertCountEqual(self.said(), ["c 172.18.0.2", "d 172.19.0.2", "e 172.19.0.2",
                                            "f 127.0.0.9", "g none"])

    def test_the_name_server_answers_each_kind_of_question(self):
        web = r"'\3web'"
        reverse = r"'\0013\0010\00218\003172\7in-addr\4arpa'".replace("\\00", "\\x0")
        self.project(a=once(QUERY + rf"query {web} '\1'; query {web} '\1'; query {web} '\x1c';"
                            rf"query '\2no' '\1'; query {reverse} '\x0c'"), web=staying(scale=2))
        first, second, of_ipv6, unknown, name = self.said()
        self.assertRegex(first, "^81 80 00 01 00 02 .* 02 58 00 04 ac 12 00 03 .* ac 12 00 04$")
        self.assertRegex(second, "ac 12 00 04 .* ac 12 00 03$")
        self.assertRegex(of_ipv6, "^81 80 00 01 00 00 ")
        self.assertRegex(unknown, "^81 83 00 01 00 00 ")
        self.assertIn(b"shop-web-1\x0cshop_default\0", bytes.fromhex(name))

    def test_replicas_take_turns_in_getaddrinfo(self):
        self.project(a=once(IP + "for n in 1 2 3; do ip web; done"), web=staying(scale=3))
        self.assertCountEqual(self.said(), ["172.18.0.3", "172.18.0.4", "172.18.0.5"])

    def test_only_a_running_service_has_its_name(self):
        self.project(a=staying(), b=staying(IP + "while sleep 0.5; do ip a; done"))
        for kind, answers in ("KILL", {"none", "172.18.0.2"}), ("PAUSE", {"172.18.0.2"}):
            lines = self.said(fault(kind, 9, more="duration_ms: 1000"))
            self.assertEqual(set(lines), answers)
            self.assertEqual(lines[-1], "172.18.0.2")

    def test_the_world_outside_is_a_lack(self):
        for script, lack in [("getent hosts example.invalid", '"the host example.invalid"'),
                             (":<>/dev/tcp/example.invalid/80; sleep 2; false",
                              '"the host example.invalid"'),
                             (":<>/dev/tcp/192.0.2.1/80", '"the host 192.0.2.1"'),
                             (":<>/dev/tcp/127.0.0.11/53", '"DNS over TCP"')]:
            self.project(a=once(script))
            self.assertIn("the simulator lacks " + lack, self.error(5))
        self.project(a=once("getent hosts misspelt"))
        self.error(1)
        self.project(a=staying("getent hosts example.invalid; :<>/dev/udp/192.0.2.1/80"))
        self.assertEqual(self.said(), [])


class AddressesTest(ProjectTest):
    def test_a_service_gets_an_address_of_its_network(self):
        ranges = {"one": {"subnet": "10.7.0.0/16", "gateway": "10.7.0.2"},
                  "two": {"subnet": "10.8.0.0/16", "ip_range": "10.8.5.0/24"}}
        self.project(top={"networks": {n: {"ipam": {"config": [c]}} for n, c in ranges.items()}},
                     **{n: once(IP + "ip $HOSTNAME", **on(n)) for n in ranges})
        self.assertCountEqual(self.said(), ["10.7.0.3", "10.8.5.2"])

    def test_fixed_addresses(self):
        self.project(a=REDIS | {"networks": {"n": {"ipv4_address": "10.0.1.2"}}},
                     b=once("sleep 1; exec <>/dev/tcp/10.0.1.2/6379; echo client info >&0; cat",
                            **on("n")))
        self.assertRegex("\n".join(self.said()), r"addr=10.0.1.3:\d+ laddr=10.0.1.2:6379")

    def test_separate_networks_do_not_reach_each_other(self):
        def asks(*networks):
            return staying("sleep 1; :<>/dev/tcp/172.18.0.2/6379 && echo $HOSTNAME reaches it",
                           **on(*networks))
        self.project(a=REDIS | on("back"), b=asks("front"), c=asks("front", "back"))
        self.assertEqual([line for line in self.said() if "reaches" in line], ["c reaches it"])

    def test_a_service_has_an_interface_in_each_network(self):
        subnets = {name: {"ipam": {"config": [{"subnet": subnet}]}}
                   for name, subnet in [("back", "10.1.0.0/24"), ("front", "10.2.0.0/20")]}
        ask = "exec <>/dev/tcp/{}/6379; echo client info >&0; read; read a b c d; echo $b $c"
        self.project(a=REDIS | on("back"), b=REDIS | on("front"), top={"networks": subnets},
                     c=once(f"sleep 1; {ask.format('a')}; {ask.format('b')}; cat /proc/net/route",
                            **on("back", "front")))
        back, front, _, *routes = self.said()[-6:]
        self.assertRegex(back, r"^addr=10.1.0.3:\d+ laddr=10.1.0.2:6379")
        self.assertRegex(front, r"^addr=10.2.0.3:\d+ laddr=10.2.0.2:6379")
        self.assertEqual([[one.split()[at] for at in (0, 1, 2, 7)] for one in routes],
                         [["eth0", "00000000", "0100010A", "00000000"],
                          ["eth0", "0000010A", "00000000", "00FFFFFF"],
                          ["eth1", "0000020A", "00000000", "00F0FFFF"]])

    def test_a_service_moves_only_when_it_restarts(self):
        watcher = staying(IP + "sleep 3.5; ip a; :<>/dev/tcp/172.18.0.2/1")
        kills = fault("KILL", 9) + fault("STOP", 200)
        self.project(a=staying(IP + "ip a", init=True), b=watcher)
        self.assertEqual(self.said(MOVE)[:2], ["172.18.0.2"] * 2)
        self.assertEqual(self.said(kills)[:4], ["172.18.0.2"] * 4)
        first, second, third, seen, *_ = self.said(MOVE + kills, "--set", "duration_ms=5000")
        self.assertEqual((len({first, second, third}), seen), (3, third))
        self.assertRegex(self.text, r" 650\d\.\d+ ms  n2 +\| .*No route to host")
        for fields, keys in [("", {"networks": {"default": {"ipv4_address": "172.18.0.2"}}}),
                             ('action { name: "a" run: "ls {ip1}" }', {})]:
            self.project(fields, a=staying(IP + "ip a", init=True, **keys), b=watcher)
            self.assertEqual(self.said(MOVE + kills)[:4], ["172.18.0.2"] * 4)

    def test_a_move_in_a_full_subnet_counts_as_no_effect(self):
        small = {"ipam": {"config": [{"subnet": "10.0.0.0/30"}]}}
        self.project(a=staying(), b=staying(), top={"networks": {"default": small}})
        self.said(MOVE + fault("KILL", 9))
        self.assertIn("no effect: 1 of 1 x new address", self.text)

    def test_sweeps_move_services_unless_the_file_forbids_it(self):
        keeps = once(IP + """first=$(ip a)
            while sleep 0.5; do
              :<>/dev/tcp/$first/1
              [[ $(ip a) =~ ^(none|$first)$ ]] || { echo error: moved; exit 1; }
            done 2>/dev/null""", depends_on=after(a="started"))
        self.project("survives: [KILL, MOVE_ADDRESS]", a=staying(), b=keeps)
        text = self.sweep(ENOUGH_SEEDS, "--stop-at-first", "--out", "found", code=1)
        self.assertIn("moved", text)
        self.project("does_not_survive: MOVE_ADDRESS", a=staying(), b=staying())
        faults = self.results("sweep", "--cluster", "cluster.txtpb", "--seeds", "1..30",
                              codes=(0, 4))[-1]["work"]["faults"]
        self.assertEqual(("kill" in faults, "move_address" in faults), (True, False))
        self.nodes('run: "sleep 9"', top="also_survives: MOVE_ADDRESS", count=2)
        self.assertIn("needs a `compose` project", self.trace(codes=(2,)))

    def test_32_nodes_talk_to_listeners_at_any_ipv6_address(self):
        self.python("""
            listener = socket.create_server(("::", 7000), family=socket.AF_INET6,
                                            dualstack_ipv6=True)
            print("is up")
            while True:
                time.sleep(0.4)
                print("goes on")
                if ID % 2:
                    ask(IPS[ID], "hello")
                else:
                    peer, address = listener.accept()
                    print("hears", address[0])
                    peer.close()
            """, "")
        self.nodes('run: "/usr/bin/python3 -S {here}/node.py {id} {ips}"', count=32,
                   top='model: "none" survives: [KILL, PARTITION]')
        self.assertRegex(self.trace(), r"n32 +\| hears ::ffff:127.1.0.31\n")
        self.check_sharing("cluster.txtpb", range(1, 4))
