"""A server that speaks S3, with one bucket in memory. It checks signatures, and ignores If-None-Match as some servers do."""

import base64
import hashlib
import hmac
import sys
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import parse_qsl, quote, unquote, urlsplit
from xml.sax.saxutils import escape

BUCKET, SECRET = "backups", "secret"
files = {}
bucket_exists = True
# The next upload to a folder waits until the test releases it.
hold = {}
is_holding, is_released = threading.Event(), threading.Event()
# The answer to listings of a prefix during a prune.
bad_listings = {}
# The folders of all uploads, in order.
uploads = []


def mac(key, text):
    return hmac.new(key, text.encode(), hashlib.sha256).digest()


def is_pruning():
    """A prune takes its lock after the backup has written its snapshot and released its own."""
    return uploads[-2:] == ["snapshots", "locks"]


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def log_message(self, *_):
        pass

    def answer(self, status, content=b"", headers=()):
        self.send_response(status)
        for name, value in headers:
            self.send_header(name, value)
        self.send_header("Content-Length", str(len(content)))
        self.end_headers()
        if self.command != "HEAD":
            self.wfile.write(content)

    def refuse(self, status, code):
        text = f"<Error><Code>{code}</Code><Message>refused by the test</Message></Error>"
        self.answer(status, text.encode(), [("Content-Type", "application/xml")])

    def is_signed(self, url, content):
        """Version 4 of AWS's signatures: in a header as restic sends it, or in the query as skep does."""
        given = self.headers.get("Authorization", "")
        pairs = parse_qsl(url.query, True)
        if given.startswith("AWS4-HMAC-SHA256 "):
            parts = dict(part.strip().split("=", 1) for part in given.split(" ", 1)[1].split(","))
            parts["Date"], digest = self.headers["x-amz-date"], self.headers["x-amz-content-sha256"]
        elif ("X-Amz-Algorithm", "AWS4-HMAC-SHA256") in pairs:
            parts, digest = {k.removeprefix("X-Amz-"): v for k, v in pairs}, "UNSIGNED-PAYLOAD"
            # Only this header ties the body to the signature.
            if content and "content-md5" not in parts["SignedHeaders"].split(";"):
                return False
        else:
            return False
        _, day, region, service, end = parts["Credential"].split("/")
        if digest != "UNSIGNED-PAYLOAD" and digest != hashlib.sha256(content).hexdigest():
            return False
        md5 = base64.b64encode(hashlib.md5(content).digest()).decode()
        if self.headers.get("Content-MD5", md5) != md5:
            return False
        pairs = sorted((quote(k, "-_.~"), quote(v, "-_.~")) for k, v in pairs if k != "X-Amz-Signature")
        names = parts["SignedHeaders"].split(";")
        lines = "".join(f"{name}:{self.headers[name].strip()}\n" for name in names)
        query = "&".join(f"{k}={v}" for k, v in pairs)
        request = "\n".join([self.command, url.path, query, lines, parts["SignedHeaders"], digest])
        scope = "/".join([day, region, service, end])
        digest = hashlib.sha256(request.encode()).hexdigest()
        text = "\n".join(["AWS4-HMAC-SHA256", parts["Date"], scope, digest])
        key = ("AWS4" + SECRET).encode()
        for part in (day, region, service, end):
            key = mac(key, part)
        return hmac.compare_digest(mac(key, text).hex(), parts["Signature"])

    def list(self, query):
        prefix, after = query.get("prefix", ""), query.get("continuation-token", "")
        if prefix in bad_listings and is_pruning():
            return self.answer(200, bad_listings[prefix].encode())
        found = sorted(name for name in list(files) if name.startswith(prefix) and name > after)
        # Short pages, so that there are several.
        page, more = found[:50], len(found) > 50
        rows = "".join(
            f"<Contents><Key>{escape(name)}</Key><Size>{len(files[name])}</Size></Contents>" for name in page
        )
        token = f"<NextContinuationToken>{escape(page[-1])}</NextContinuationToken>" if more else ""
        text = f"<ListBucketResult><IsTruncated>{str(more).lower()}</IsTruncated>{token}{rows}</ListBucketResult>"
        self.answer(200, text.encode(), [("Content-Type", "application/xml")])

    def get(self, name):
        content = files.get(name)
        if content is None:
            return self.refuse(404, "NoSuchKey")
        headers = [("ETag", '"x"'), ("Last-Modified", "Fri, 01 May 2026 03:00:00 GMT")]
        part = self.headers.get("Range")
        if not part:
            return self.answer(200, content, headers)
        start, end = part.removeprefix("bytes=").split("-")
        end = min(int(end or len(content)), len(content) - 1)
        headers.append(("Content-Range", f"bytes {start}-{end}/{len(content)}"))
        self.answer(206, content[int(start) : end + 1], headers)

    def control(self, action, query):
        """Requests of the test itself."""
        global bucket_exists
        prefix = query.get("prefix", "")
        found = [name for name in list(files) if name.startswith(prefix)]
        if action == "remove":
            bucket_exists = False
        elif action == "delete":
            for name in found:
                del files[name]
        elif action == "hold":
            is_holding.clear()
            is_released.clear()
            hold[prefix] = True
        elif action == "holding":
            return self.answer(200, str(is_holding.is_set()).encode())
        elif action == "release":
            is_released.set()
        elif action == "listing":
            uploads.clear()
            bad_listings.clear()
            bad_listings[prefix] = bytes.fromhex(query["answer"]).decode()
        self.answer(200, "\n".join(sorted(found)).encode())

    def put(self, name, content):
        folder = name.partition("/")[0]
        if hold.pop(folder + "/", False):
            is_holding.set()
            is_released.wait()
        uploads.append(folder)
        files[name] = content
        self.answer(200, headers=[("ETag", '"x"')])

    def handle_request(self):
        content = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        url = urlsplit(self.path)
        if url.path.startswith("/test/"):
            return self.control(url.path.removeprefix("/test/"), dict(parse_qsl(url.query, True)))
        if not self.is_signed(url, content):
            return self.refuse(403, "SignatureDoesNotMatch")
        bucket, _, name = unquote(url.path).lstrip("/").partition("/")
        if bucket != BUCKET or not bucket_exists:
            return self.refuse(404, "NoSuchBucket")
        query = dict(parse_qsl(url.query, True))
        if "location" in query:
            self.answer(200, b"<LocationConstraint></LocationConstraint>")
        elif self.command == "PUT":
            self.put(name, content)
        elif self.command == "DELETE":
            files.pop(name, None)
            self.answer(204)
        elif name:
            self.get(name)
        else:
            self.list(query)

    do_GET = do_HEAD = do_PUT = do_DELETE = do_POST = handle_request


ThreadingHTTPServer((sys.argv[1], int(sys.argv[2])), Handler).serve_forever()
