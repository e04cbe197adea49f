"""Answers every request with status 200 and a web page. Arguments: the port, and for TLS a certificate and its key."""

import http.server
import ssl
import sys


class Page(http.server.BaseHTTPRequestHandler):
    def answer(self) -> None:
        self.rfile.read(int(self.headers.get("content-length", 0)))
        self.send_response(200)
        self.end_headers()
        self.wfile.write(b"<html>Maintenance</html>")

    do_GET = do_HEAD = do_PUT = do_POST = do_DELETE = answer


server = http.server.ThreadingHTTPServer(("", int(sys.argv[1])), Page)
if len(sys.argv) > 2:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(sys.argv[2], sys.argv[3])
    server.socket = context.wrap_socket(server.socket, server_side=True)
server.serve_forever()
