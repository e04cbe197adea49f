"""A plugin of the tests: `plugin.py KIND SOCKET DIRECTORY`.

It answers as Docker's documents of the plugin API say, keeps what it has in DIRECTORY, and writes every call as a line of
JSON to DIRECTORY/calls. While DIRECTORY/hangs exists, it answers nothing but its activation.
"""

import base64
import http.server
import ipaddress
import json
import os
import socket
import socketserver
import subprocess
import sys
import threading
import time

KIND, SOCKET, DIRECTORY = sys.argv[1:]


def path(*parts):
    return os.path.join(DIRECTORY, *parts)


class Volumes:
    """Volumes are directories. `mounts` has the ids that each is mounted for."""

    implements = ["VolumeDriver"]

    def create(self, asked):
        if "refuse" in (asked["Opts"] or {}):
            raise ValueError("this volume is refused")
        os.makedirs(path("volumes", asked["Name"]), exist_ok=True)

    def remove(self, asked):
        if os.path.exists(path("keep")):
            raise ValueError("the storage keeps it")
        os.rename(path("volumes", asked["Name"]), path("removed-" + asked["Name"]))

    def get(self, asked):
        if not os.path.isdir(path("volumes", asked["Name"])):
            raise ValueError("no such volume")
        return {"Volume": self.view(asked["Name"])}

    def list(self, asked):
        return {"Volumes": [self.view(name) for name in sorted(os.listdir(path("volumes")))]}

    def view(self, name):
        return {"Name": name, "Mountpoint": path("volumes", name), "Status": {"disk": "fast"}}

    def mount(self, asked):
        place = path("mounts", asked["Name"])
        os.makedirs(place, exist_ok=True)
        open(os.path.join(place, asked["ID"]), "x").close()
        return {"Mountpoint": path("volumes", asked["Name"])}

    def unmount(self, asked):
        os.remove(path("mounts", asked["Name"], asked["ID"]))

    def path(self, asked):
        return {"Mountpoint": path("volumes", asked["Name"])}

    def capabilities(self, asked):
        return {"Capabilities": {"Scope": "global"}}


class Logs:
    """Reads each FIFO until it is asked to stop, and keeps the lines of a container in `logs`."""

    implements = ["LogDriver"]

    def __init__(self):
        self.readers = {}

    def startlogging(self, asked):
        name = asked["Info"]["ContainerName"].lstrip("/")
        with open(path("info"), "w") as info:
            json.dump(asked["Info"], info)
        # Within the call, as Loki's plugin does. It blocks until there is a writer.
        fifo = open(asked["File"], "rb")
        reader = threading.Thread(target=self.read, args=(fifo, name), daemon=True)
        self.readers[asked["File"]] = reader
        reader.start()

    def read(self, fifo, name):
        with fifo as entries, open(path("logs-" + name), "ab", buffering=0) as log:
            while head := entries.read(4):
                log.write(head + entries.read(int.from_bytes(head, "big")))

    def stoplogging(self, asked):
        self.readers.pop(asked["File"]).join(5)

    def capabilities(self, asked):
        return {"ReadLogs": os.path.exists(path("reads"))}

    def readlogs(self, asked):
        if asked["Config"]["Tail"] == 0:
            return b""
        with open(path("logs-" + asked["Info"]["ContainerName"].lstrip("/")), "rb") as log:
            return log.read()


class Networks:
    """A bridge for each network, and a veth pair for each endpoint. It runs in the host's network namespace."""

    implements = ["NetworkDriver"]

    def ip(self, *words):
        subprocess.run(["ip", *words], check=True, capture_output=True)

    def getcapabilities(self, asked):
        return {"Scope": "local"}

    def createnetwork(self, asked):
        bridge = "t" + asked["NetworkID"][:8]
        self.ip("link", "add", bridge, "type", "bridge")
        # Without a pool the plugin gives out addresses itself.
        self.gateway = asked["IPv4Data"][0]["Gateway"] or "10.98.0.1/24"
        self.ip("address", "add", self.gateway, "dev", bridge)
        self.ip("link", "set", bridge, "up")
        # Where bridged frames pass the firewall, it drops those of bridges that it does not know, as Docker's does.
        rule = ["nft", "insert", "rule", "ip", "filter", "FORWARD", "iifname", bridge, "accept"]
        subprocess.run(rule, capture_output=True)

    def deletenetwork(self, asked):
        self.ip("link", "delete", "t" + asked["NetworkID"][:8])

    def createendpoint(self, asked):
        given = asked["Interface"]["Address"]
        return {"Interface": {} if given else {"Address": "10.98.0.7/24"}}

    def join(self, asked):
        outer, inner = ["t%s%s" % (end, asked["EndpointID"][:8]) for end in "oi"]
        self.ip("link", "add", outer, "type", "veth", "peer", "name", inner)
        self.ip("link", "set", outer, "master", "t" + asked["NetworkID"][:8], "up")
        gateway = self.gateway.split("/")[0]
        routes = [
            {"Destination": "10.97.0.0/16", "RouteType": 0, "NextHop": "169.254.1.1"},
            {"Destination": "169.254.1.1/32", "RouteType": 1},
        ]
        return {"InterfaceName": {"SrcName": inner, "DstPrefix": "net"}, "Gateway": gateway, "StaticRoutes": routes}

    def leave(self, asked):
        pass

    def deleteendpoint(self, asked):
        if subprocess.run(["ip", "link", "delete", "to" + asked["EndpointID"][:8]], capture_output=True).returncode == 0:
            os.makedirs(path("returned", asked["EndpointID"]))


class WideNetworks(Networks):
    """Networks that span hosts: each bridge has a VXLAN port, whose number a manager's plugin chooses. Hosts find each other by
    the files in a directory that all share. While DIRECTORY/gateway exists, the bridge is the containers' way out."""

    def __init__(self):
        self.nodes = path("..", "..", "wide-nodes")
        self.gateways = {}
        os.makedirs(self.nodes, exist_ok=True)
        for folder in ["allocated", "made"]:
            os.makedirs(path(folder), exist_ok=True)

    def getcapabilities(self, asked):
        return {"Scope": "global", "ConnectivityScope": "global"}

    def allocatenetwork(self, asked):
        if "refuse" in (asked["Options"] or {}):
            raise ValueError("no number is free")
        open(path("allocated", asked["NetworkID"]), "w").close()
        return {"Options": {"number": str(6 + len(os.listdir(path("allocated")))), **(asked["Options"] or {})}}

    def freenetwork(self, asked):
        os.remove(path("allocated", asked["NetworkID"]))

    def discovernew(self, asked):
        self.own = asked["DiscoveryData"]["Address"]

    def createnetwork(self, asked):
        bridge, port = "t" + asked["NetworkID"][:8], "v" + asked["NetworkID"][:8]
        open(path("made", asked["NetworkID"]), "x").close()
        number = asked["Options"]["com.docker.network.generic"]["number"]
        self.gateways[asked["NetworkID"]] = asked["IPv4Data"][0]["Gateway"].split("/")[0]
        self.ip("link", "add", bridge, "up", "type", "bridge")
        self.ip("link", "add", port, "up", "master", bridge, "type", "vxlan", "id", number, "local", self.own, "dstport", "4790")
        for other in set(os.listdir(self.nodes)) - {self.own}:
            subprocess.run(["bridge", "fdb", "append", "00:00:00:00:00:00", "dev", port, "dst", other], check=True)
        rule = ["nft", "insert", "rule", "ip", "filter", "FORWARD", "iifname", bridge, "accept"]
        subprocess.run(rule, capture_output=True)

    def deletenetwork(self, asked):
        os.remove(path("made", asked["NetworkID"]))
        self.ip("link", "delete", "v" + asked["NetworkID"][:8])
        super().deletenetwork(asked)

    def join(self, asked):
        self.gateway = self.gateways[asked["NetworkID"]] if os.path.exists(path("gateway")) else ""
        return super().join(asked)


class Addresses:
    """Gives out the addresses of a pool from the highest down. What is given out is a file in `given`."""

    implements = ["IpamDriver"]

    def getdefaultaddressspaces(self, asked):
        return {"LocalDefaultAddressSpace": "here", "GlobalDefaultAddressSpace": "everywhere"}

    def getcapabilities(self, asked):
        return {"RequiresMACAddress": True}

    def requestpool(self, asked):
        if "refuse" in (asked["Options"] or {}):
            raise ValueError("all pools are in use")
        pool = asked["Pool"] or "10.97.0.0/24"
        os.makedirs(path("given", "pool"), exist_ok=True)
        return {"PoolID": asked["AddressSpace"] + "/" + pool, "Pool": pool}

    def releasepool(self, asked):
        os.rmdir(path("given", "pool"))

    def requestaddress(self, asked):
        subnet = ipaddress.ip_network(asked["PoolID"].split("/", 1)[1])
        hosts = [asked["Address"]] if asked["Address"] else map(str, reversed(list(subnet.hosts())))
        for host in hosts:
            try:
                open(path("given", "pool", host), "x").close()
                return {"Address": "%s/%s" % (host, subnet.prefixlen)}
            except FileExistsError:
                pass
        raise ValueError("no address is free")

    def releaseaddress(self, asked):
        os.remove(path("given", "pool", asked["Address"]))


class Metrics:
    """Reads the metrics once, when they are there."""

    implements = ["MetricsCollector"]

    def startmetrics(self, asked):
        with socket.socket(socket.AF_UNIX) as metrics, open(path("metrics"), "w") as read:
            metrics.connect(os.path.join(os.path.dirname(SOCKET), "..", "metrics.sock"))
            metrics.sendall(b"GET /metrics HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n")
            read.write(metrics.makefile().read())

    def stopmetrics(self, asked):
        pass


class Secrets:
    """The value of a secret has its name and that of the task."""

    implements = ["secretprovider"]

    def getsecret(self, asked):
        value = asked["SecretName"] + " of " + asked["TaskID"]
        return {"Value": base64.b64encode(value.encode()).decode()}


class Rights:
    """Denies what DIRECTORY/denied names: a text in the address or the body of a request."""

    implements = ["authz"]

    def authzreq(self, asked):
        body = base64.b64decode(asked.get("RequestBody", "")).decode()
        denied = open(path("denied")).read() if os.path.exists(path("denied")) else None
        if denied and denied in asked["RequestUri"] + body:
            return {"Allow": False, "Msg": "nobody may " + denied}
        return {"Allow": True}

    def authzres(self, asked):
        body = base64.b64decode(asked.get("ResponseBody", "")).decode()
        return {"Allow": "top-secret" not in body, "Msg": "that is secret"}


class Server(socketserver.ThreadingMixIn, socketserver.UnixStreamServer):
    daemon_threads = True


class Handler(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        method = self.path.rsplit(".", 1)[-1]
        asked = json.loads(body) if body else {}
        with open(path("calls"), "a") as calls:
            calls.write(json.dumps([self.path[1:], asked]) + "\n")
        while method != "Activate" and os.path.exists(path("hangs")):
            time.sleep(0.05)
        try:
            if method == "Activate":
                answer = {"Implements": PLUGIN.implements}
            else:
                answer = getattr(PLUGIN, method.lower())(asked) or {}
        except (ValueError, OSError) as error:
            answer = {"Err": str(error)}
        # Docker ignores what follows the first value.
        text = answer if isinstance(answer, bytes) else json.dumps(answer).encode() + b"\nmore"
        try:
            self.send_response(200)
            self.send_header("Content-Length", str(len(text)))
            self.end_headers()
            self.wfile.write(text)
        except BrokenPipeError:
            pass  # The daemon has waited long enough.

    def address_string(self):
        return "daemon"

    def log_message(self, *_):
        pass


KINDS = {"volumes": Volumes, "logs": Logs, "rights": Rights, "secrets": Secrets, "networks": Networks, "metrics": Metrics}
KINDS.update(addresses=Addresses, wide=WideNetworks)
PLUGIN = KINDS[KIND]()
os.makedirs(path("volumes"), exist_ok=True)
if os.path.exists(SOCKET):
    os.remove(SOCKET)
Server(SOCKET, Handler).serve_forever()
