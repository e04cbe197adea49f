"""Real servers and clients for both sides of the reverse proxy: `programs.py ROLE FOLDER`.

FOLDER has `edge.pem`, the certificate that the nodes show, and `own.pem` with `own.key`, that of a server which ends TLS itself.
"""

import asyncio
import hashlib
import http.server
import json
import queue
import socket
import socketserver
import ssl
import sys
import threading
from concurrent.futures import ThreadPoolExecutor

import grpc

ROLE, FOLDER = sys.argv[1:]
# Python's servers ask the machine's name servers for their own name, which cannot be reached from here.
socket.getfqdn = lambda name="": name


class Pages(http.server.BaseHTTPRequestHandler):
    """Shows what it is asked. `/events` never ends."""

    protocol_version = "HTTP/1.1"

    def answer(self, kind, text):
        self.send_response(200)
        self.send_header("Content-Type", kind)
        self.send_header("Content-Length", str(len(text)))
        self.end_headers()
        self.wfile.write(text.encode())

    def do_GET(self):
        if self.path != "/events":
            return self.answer("text/plain", json.dumps({name.lower(): value for name, value in self.headers.items()}))
        self.send_response(200)
        self.send_header("Content-Type", "text/event-stream")
        self.end_headers()
        self.wfile.write(b"data: first event\n\n")
        self.rfile.read()

    def do_PUT(self):
        left, digest = int(self.headers["Content-Length"]), hashlib.sha256()
        while left and (part := self.rfile.read(min(left, 1 << 16))):
            digest.update(part)
            left -= len(part)
        self.answer("text/plain", digest.hexdigest())

    def log_message(self, *_):
        pass


class Lines(socketserver.StreamRequestHandler):
    """Speaks first, as mail servers do, and then says one line again."""

    def handle(self):
        self.wfile.write(b"ready\n")
        self.wfile.write(self.rfile.readline().upper())


def serve():
    from websockets.sync.server import serve as serve_sockets

    def refuse(_, call):
        call.abort(grpc.StatusCode.NOT_FOUND, "no such bee")

    calls = {
        "Once": grpc.unary_unary_rpc_method_handler(lambda said, _: said[::-1]),
        "Talk": grpc.stream_stream_rpc_method_handler(lambda said, _: (word.upper() for word in said)),
        "Refuse": grpc.unary_unary_rpc_method_handler(refuse),
    }
    calls = grpc.server(ThreadPoolExecutor(4), [grpc.method_handlers_generic_handler("Bees", calls)])
    calls.add_insecure_port("0.0.0.0:50051")
    calls.start()

    def echo(client):
        for message in client:
            client.send(message)

    own = http.server.ThreadingHTTPServer(("", 8443), Pages)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(f"{FOLDER}/own.pem", f"{FOLDER}/own.key")
    own.socket = context.wrap_socket(own.socket, server_side=True)
    servers = [
        own,
        http.server.ThreadingHTTPServer(("", 8080), Pages),
        socketserver.ThreadingTCPServer(("", 7000), Lines),
        serve_sockets(echo, "0.0.0.0", 8081, max_size=None),
    ]
    for server in servers:
        threading.Thread(target=server.serve_forever).start()
    print("ready", flush=True)
    calls.wait_for_termination()


def call_grpc():
    with open(f"{FOLDER}/edge.pem", "rb") as root:
        trust = grpc.ssl_channel_credentials(root.read())
    options = [("grpc.ssl_target_name_override", "grpc.real.localhost"), ("grpc.enable_http_proxy", 0)]
    with grpc.secure_channel("ipv4:127.0.0.1:443", trust, options) as channel:
        large = bytes(range(256)) * 8192
        assert channel.unary_unary("/Bees/Once")(large, timeout=60) == large[::-1]
        # Each word is said only when the one before has come back.
        words = queue.Queue()
        talk = channel.stream_stream("/Bees/Talk")(iter(words.get, None), timeout=60)
        for word in [b"one", b"two", b"three"]:
            words.put(word)
            assert next(talk) == word.upper()
        words.put(None)
        assert list(talk) == [] and talk.code() == grpc.StatusCode.OK
        try:
            channel.unary_unary("/Bees/Refuse")(b"", timeout=60)
        except grpc.RpcError as error:
            print(error.code().name, error.details())


def use_websocket():
    # The threaded client reads and writes one TLS socket from two threads, which Python's `ssl` does not support.
    from websockets.asyncio.client import connect

    async def talk():
        trust = ssl.create_default_context(cafile=f"{FOLDER}/edge.pem")
        node = socket.create_connection(("127.0.0.1", 443))
        async with connect("wss://app.real.localhost/socket", sock=node, ssl=trust, max_size=None, open_timeout=60, close_timeout=60) as server:
            for message in ["hello", bytes(range(256)) * 8192]:
                await server.send(message)
                assert await asyncio.wait_for(server.recv(), 60) == message
            await asyncio.wait_for(await server.ping(), 60)
        print("closed with", server.close_code)

    asyncio.run(talk())


{"serve": serve, "grpc": call_grpc, "websocket": use_websocket}[ROLE]()
