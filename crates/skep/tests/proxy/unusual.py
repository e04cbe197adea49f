"""A server on port 7000 whose responses no HTTP library would write. The path selects one."""

import socketserver
import sys
import time
import urllib.parse

OK = "HTTP/1.1 200 OK\r\nConnection: close\r\n"
BODY = "Content-Length: 5\r\n\r\nhello"
CHUNKS = "chunked\r\n\r\n5\r\nhello\r\n0\r\n\r\n"
RESPONSES = {
    "/folded": OK + "X-Answer: a\n  b\r\n" + BODY,
    "/many": OK + "".join(f"X-{it}: a\r\n" for it in range(300)) + BODY,
    "/large": OK + "X-Large: " + "a" * 70000 + "\r\n" + BODY,
    "/space": OK + "X-Space : a\r\n" + BODY,
    "/bare": "HTTP/1.1 200\nConnection: close\nContent-Length: 5\n\nhello",
    "/old": "HTTP/1.0 200 OK\r\n\r\nhello",
    "/repeated": OK + "Content-Length: 5\r\n" + BODY,
    "/both": OK + "Content-Length: 2\r\nTransfer-Encoding: " + CHUNKS,
    "/conflict": OK + "Content-Length: 2\r\n" + BODY,
    "/coding": OK + "Transfer-Encoding: gzip, " + CHUNKS,
    "/nothing": "",
    "/refused": "HTTP/1.1 401 Unauthorized\r\nConnection: close\r\n" + BODY,
}


class Handler(socketserver.StreamRequestHandler):
    def handle(self):
        head = ""
        while (line := self.rfile.readline()).strip():
            head += line.decode()
        if not head:
            return
        target = urllib.parse.unquote(head.split()[1])
        if target == "/slow":
            print("open", flush=True)
            sys.stdin.read()
            time.sleep(1)
        names = [it for it in ("Host:", "X-Forwarded-For:", "Sec-WebSocket-Key:") if it in head]
        self.wfile.write(RESPONSES.get(target, f"{OK}X-Answer: {target} {names}\r\n{BODY}").encode())


socketserver.ThreadingTCPServer(("", 7000), Handler).serve_forever()
