#!/usr/bin/env python3
"""Makes certificates for a cluster that uses TLS.

    ./dev certs                                       for a cluster on this computer
    ./dev certs /etc/tally --nodes 1=10.0.0.1,2=10.0.0.2,3=10.0.0.3
    ./dev certs /etc/tally --clients shop=count       one more client for the same cluster
    ./dev certs /etc/tally                            renews all certificates in this directory

DIR gets one directory for each node and for each client, with the three files that the --tls option
of tallyd and tallyctl needs. Copy each directory to the computer that uses it. DIR/client is for
programs that read and change counters, and DIR/admin is for the people who administer the cluster.
DIR/ca contains the private key that signs all certificates. Anyone who has this key can act as any
node, so keep it in a safe place.

If DIR already has certificates, --nodes and --clients make only the certificates that they name.
All others stay as they are. Without these flags, all certificates in DIR are renewed.
"""

import argparse
import contextlib
import ipaddress
import os
import pathlib
import re
import subprocess
import sys
import tempfile
import urllib.parse

# A minimal configuration file for openssl. Without it, openssl would read the system-wide
# configuration, which can add unwanted X.509 extensions to the certificates.
CONFIGURATION = "[req]\ndistinguished_name=name\n[name]\n"
KEY = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes"]
AUTHORITY_DAYS = 3650
PERMISSIONS = ("read", "count", "administer")
# The defaults for --nodes (ID=HOST,...) and --clients (NAME=PERMISSION,...). They say which
# certificates to create in a new directory.
NEW_NODES = "1=localhost,2=localhost,3=localhost"
NEW_CLIENTS = "client=count,admin=administer"


def run(*command):
    done = subprocess.run(["openssl", *map(str, command)], capture_output=True, text=True,
                          check=False)
    if done.returncode != 0:
        sys.exit(f"certs: openssl {command[0]} failed: {done.stderr.strip()}")
    return done.stdout


def make_authority(home, configuration):
    home.mkdir(parents=True, exist_ok=True)
    run("req", "-config", configuration, "-x509", *KEY, "-keyout", home / "ca.key",
        "-out", home / "ca.crt", "-days", AUTHORITY_DAYS, "-subj", "/CN=Tally",
        "-addext", "basicConstraints=critical,CA:TRUE",
        "-addext", "keyUsage=critical,keyCertSign,cRLSign")


def make_certificate(home, authority, names, days, configuration):
    """Creates a private key, and a certificate that `authority` has signed. Writes them to `home`,
    as the files that the option --tls reads. `names` are the subject alternative names.
    """
    home.mkdir(parents=True, exist_ok=True)
    uses = "serverAuth,clientAuth" if "/node/" in names[0] else "clientAuth"
    with tempfile.TemporaryDirectory() as folder:
        fresh = pathlib.Path(folder)
        run("req", "-config", configuration, "-new", *KEY, "-keyout", fresh / "tls.key",
            "-out", fresh / "request", "-subj", f"/CN={home.name}",
            "-addext", f"subjectAltName={','.join(names)}",
            "-addext", "basicConstraints=critical,CA:FALSE", "-addext", f"extendedKeyUsage={uses}")
        run("x509", "-req", "-in", fresh / "request", "-CA", authority / "ca.crt", "-CAkey",
            authority / "ca.key", "-days", days, "-copy_extensions", "copyall",
            "-out", fresh / "tls.crt")
        for file in (fresh / "tls.key", fresh / "tls.crt", authority / "ca.crt"):
            replace_file(home / file.name, file.read_bytes())


def replace_file(path: pathlib.Path, content: bytes) -> None:
    """Keeps the file's owner, group and mode, so that the node that has read it still can. A new
    file gets the owner of its directory.
    """
    old = path.lstat() if path.is_file() and not path.is_symlink() else None
    owner = old or path.parent.stat()
    with tempfile.NamedTemporaryFile(dir=path.parent, delete=False) as file:
        file.write(content)
        with contextlib.suppress(PermissionError):
            os.fchown(file.fileno(), owner.st_uid, owner.st_gid)
        if old:
            os.fchmod(file.fileno(), old.st_mode & 0o777)
    os.replace(file.name, path)


def names_in(certificate):
    """Returns the subject alternative names of a certificate, such as URI:tally://tally/node/1."""
    text = run("x509", "-in", certificate, "-noout", "-ext", "subjectAltName")
    return text.splitlines()[-1].strip().replace("IP Address:", "IP:").split(", ")


def cluster_in(names):
    """Returns the name of the cluster in the names of a certificate, or None."""
    found = re.match("URI:tally://([^/]*)/", names[0])
    return found and urllib.parse.unquote(found.group(1))


def node_names(cluster, node, host):
    # Nodes check the URI in a certificate, and Redis clients check the host names. So the
    # certificate contains both.
    hosts = dict.fromkeys([host_name(host), "DNS:localhost", "IP:127.0.0.1", "IP:::1"])
    return [f"URI:tally://{cluster}/node/{node}", *hosts]


def host_name(host):
    try:
        return f"IP:{ipaddress.ip_address(host.strip('[]'))}"
    except ValueError:
        return f"DNS:{host}"


def parse_pairs(text, flag, form):
    pairs = [each.split("=", 1) for each in text.split(",") if each]
    if not all(len(pair) == 2 and all(pair) for pair in pairs):
        sys.exit(f"certs: {flag} {text}: give {form}")
    return pairs


def main():
    script = pathlib.Path(__file__).resolve()
    # This script is also installed as a program, which has no checkout.
    is_installed = script.suffix != ".py"
    name = script.name if is_installed else "./dev certs"
    default = "certs" if is_installed else "build/certs"
    parser = argparse.ArgumentParser(prog=name, description=__doc__.replace("./dev certs", name),
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("directory", nargs="?", type=pathlib.Path, metavar="DIR",
                        default=(pathlib.Path() if is_installed else script.parents[2]) / default,
                        help=f"where to write them [{default}]")
    parser.add_argument("--cluster", metavar="NAME",
                        help="the name of the cluster, as in tallyd --cluster [the name in the "
                             "other certificates in DIR, or tally]")
    parser.add_argument("--nodes", metavar="ID=HOST,...",
                        help="the nodes, and the hosts at which Redis clients reach them [in a new "
                             f"DIR: {NEW_NODES}]")
    parser.add_argument("--clients", metavar="NAME=PERMISSION,...",
                        help="clients and what they may do: read, count (which includes read), or "
                             f"administer (which includes both) [in a new DIR: {NEW_CLIENTS}]")
    parser.add_argument("--days", type=int, default=365,
                        help="how many days the certificates are valid [365]")
    arguments = parser.parse_args()
    home = arguments.directory
    existing = {each.parent.name: names_in(each) for each in sorted(home.glob("*/tls.crt"))}
    has_authority = (home / "ca" / "ca.key").exists()
    if existing and not has_authority:
        sys.exit(f"certs: {home}/ca is missing. Its key signed the certificates in {home}, and you "
                 "need it to renew them or to make more. Restore it, or make new certificates "
                 "for all nodes and clients in another directory")
    clusters = {cluster_in(names) for names in existing.values()}
    cluster = arguments.cluster or min(clusters, default="tally")
    if clusters - {cluster}:
        sys.exit(f"certs: --cluster {cluster}: the certificates in {home} are for the cluster "
                 f"{min(clusters - {cluster})}. Give another directory")
    cluster = urllib.parse.quote(cluster, safe="")

    new_nodes, new_clients = ("", "") if existing else (NEW_NODES, NEW_CLIENTS)
    nodes = parse_pairs(arguments.nodes or new_nodes, "--nodes", "ID=HOST,ID=HOST,...")
    clients = parse_pairs(arguments.clients or new_clients, "--clients", "NAME=PERMISSION,...")
    for node, _ in nodes:
        if not node.isascii() or not node.isdigit() or node.startswith("0"):
            sys.exit(f"certs: --nodes: '{node}' is not a valid node id")
    for name, permission in clients:
        if permission not in PERMISSIONS:
            sys.exit(f"certs: --clients: {name} has the unknown permission '{permission}'. "
                     f"Give one of {', '.join(PERMISSIONS)}")
        if re.fullmatch(r"ca|node\d+", name):
            sys.exit(f"certs: --clients: a client cannot have the name '{name}', because {home}/"
                     f"{name} is reserved for the certificate authority or a node")
    wanted = {f"node{node}": node_names(cluster, node, host) for node, host in nodes}
    for name, permission in clients:
        wanted[name] = [f"URI:tally://{cluster}/client/{permission}"]

    os.umask(0o077)
    with tempfile.NamedTemporaryFile("w", suffix=".cnf") as configuration:
        configuration.write(CONFIGURATION)
        configuration.flush()
        if not has_authority:
            make_authority(home / "ca", configuration.name)
        for name, names in (wanted or existing).items():
            make_certificate(home / name, home / "ca", names, arguments.days, configuration.name)
    print(f"{home}: certificates for {', '.join(wanted or existing)}, valid for {arguments.days} "
          "days")


if __name__ == "__main__":
    main()
