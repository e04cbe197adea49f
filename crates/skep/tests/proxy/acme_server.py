"""An ACME CA that validates challenges (acme2certifier), the name server that it queries, and a hook that sets records
there.

Arguments: a folder, the address to serve on, and the addresses that all domains resolve to, with commas.

Domains that begin with "brief." get only TLS-ALPN-01. The CA asks by ARI for their first certificate to be renewed after a few
seconds. Orders for "limited." are refused with Retry-After. The file `requests` has the payloads of all requests.
"""

import base64
import datetime
import http.server
import io
import json
import os
import socket
import sys
import threading
from wsgiref.simple_server import make_server

import dns.message
import dns.rrset
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import rsa

folder, own, nodes = sys.argv[1], sys.argv[2], sys.argv[3].split(",")
texts, cached = {}, {}
# Python's servers ask the machine's name servers for their own name, which cannot be reached from here.
socket.getfqdn = lambda name="": name


def serve_names():
    """Every name resolves to the nodes; TXT records are those that were set, cached until one is removed."""
    server = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
    server.bind((own, 53))
    while True:
        packet, client = server.recvfrom(4096)
        question = dns.message.from_wire(packet)
        asked = question.question[0]
        kind = asked.rdtype.name
        name = asked.name.to_text().lower()
        if kind == "TXT" and texts.get(name):
            cached.setdefault(name, list(texts[name]))
        found = {"A": nodes, "TXT": [f'"{text}"' for text in cached.get(name, [])]}.get(kind, [])
        answer = dns.message.make_response(question, recursion_available=True)
        if found:
            answer.answer.append(dns.rrset.from_text_list(asked.name, 1, "IN", kind, found))
        server.sendto(answer.to_wire(), client)


class Hook(http.server.BaseHTTPRequestHandler):
    """Sets records as the client lego asks for it."""

    def do_POST(self):
        record = json.loads(self.rfile.read(int(self.headers["content-length"])))
        known = texts.setdefault(record["fqdn"].lower(), [])
        if self.path == "/present":
            known.append(record["value"])
        else:
            known.remove(record["value"])
            cached.pop(record["fqdn"].lower(), None)
        print("record", self.path, record["fqdn"], flush=True)
        self.send_response(200)
        self.end_headers()


def make_root():
    """The CA's own certificate and key, as files."""
    key = rsa.generate_private_key(public_exponent=65537, key_size=2048)
    name = x509.Name([x509.NameAttribute(x509.NameOID.COMMON_NAME, "Test Authority")])
    now = datetime.datetime.now(datetime.timezone.utc)
    year = datetime.timedelta(days=365)
    root = x509.CertificateBuilder().subject_name(name).issuer_name(name).public_key(key.public_key())
    root = root.serial_number(1).not_valid_before(now - year).not_valid_after(now + year)
    root = root.add_extension(x509.BasicConstraints(ca=True, path_length=None), critical=True)
    root = root.sign(key, hashes.SHA256())
    pem = serialization.Encoding.PEM
    form = serialization.PrivateFormat.PKCS8
    with open(f"{folder}/key.pem", "wb") as file:
        file.write(key.private_bytes(pem, form, serialization.NoEncryption()))
    with open(f"{folder}/root.pem", "wb") as file:
        file.write(root.public_bytes(pem))


SETTINGS = f"""
[DEFAULT]
debug: False
[CAhandler]
handler_module: acme2certifier.cahandlers.openssl_ca_handler
issuing_ca_key: {folder}/key.pem
issuing_ca_cert: {folder}/root.pem
issuing_ca_crl: {folder}/crl.pem
cert_save_path: {folder}/certificates
cert_validity_days: 30
[DBhandler]
handler: wsgi
dbfile: {folder}/authority.db
[Challenge]
challenge_validation_disable: False
challenge_validation_timeout: 5
dns_server_list: ["{own}"]
[EABhandler]
eab_handler_module: acme2certifier.eabhandlers.json_handler
key_file: {folder}/customers.json
[Order]
tnauthlist_support: False
profiles: {{"shortlived": "For a few days"}}
"""

make_root()
os.mkdir(f"{folder}/certificates")
with open(f"{folder}/acme_srv.cfg", "w") as file:
    file.write(SETTINGS)
with open(f"{folder}/customers.json", "w") as file:
    json.dump({"kid-1": "YSBrZXkgdGhhdCB0aGUgYXV0aG9yaXR5IGtub3dzIHVzIGJ5"}, file)
os.environ["ACME_SRV_CONFIGFILE"] = f"{folder}/acme_srv.cfg"
from acme2certifier.share.acme2certifier_wsgi import application, get_handler_cls  # noqa: E402

sign, briefs = x509.CertificateBuilder.sign, []


def note_brief(builder, *arguments, **named):
    """Remembers the serial number of the first brief certificate."""
    if not briefs and any("brief." in str(extension.value) for extension in builder._extensions):
        briefs.append(builder._serial_number)
    return sign(builder, *arguments, **named)


def decode(text: str) -> bytes:
    return base64.urlsafe_b64decode(text + "==")


def with_one_way(request, begin):
    """Answers for brief and limited domains as described above."""
    path, content = request["PATH_INFO"], request["wsgi.input"].read(int(request.get("CONTENT_LENGTH") or 0))
    request["wsgi.input"] = io.BytesIO(content)
    payload = decode(json.loads(content)["payload"]) if content else b""
    with open(f"{folder}/requests", "ab") as file:
        file.write(payload + b"\n")
    if b'"limited.' in payload:
        begin("429 Too Many Requests", [("Retry-After", "7200")])
        return [b'{"type": "urn:ietf:params:acme:error:rateLimited", "status": 429}']
    if "renewal-info" in path and int.from_bytes(decode(path.rsplit(".", 1)[1]), "big") in briefs:
        now = datetime.datetime.now(datetime.timezone.utc)
        start, end = ((now + datetime.timedelta(seconds=it)).isoformat() for it in (15, 16))
        begin("200 OK", [])
        return [json.dumps({"suggestedWindow": {"start": start, "end": end}}).encode()]
    head = []
    body = b"".join(application(request, lambda *said: head.extend(said)))
    if b'"challenges"' in body and b'"brief.' in body:
        asked = json.loads(body)
        asked["challenges"] = [way for way in asked["challenges"] if way["type"] == "tls-alpn-01"]
        body = json.dumps(asked).encode()
    begin(head[0], [line for line in head[1] if line[0].lower() != "content-length"])
    return [body]


x509.CertificateBuilder.sign = note_brief
threading.Thread(target=serve_names, daemon=True).start()
hook = http.server.ThreadingHTTPServer((own, 8053), Hook)
threading.Thread(target=hook.serve_forever, daemon=True).start()
authority = make_server(own, 14000, with_one_way, handler_class=get_handler_cls())
print("ready", flush=True)
authority.serve_forever()
