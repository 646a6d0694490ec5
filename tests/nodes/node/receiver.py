"""receiver.py ADDRESS CERTIFICATE KEY: an HTTPS receiver for notifications by Slack webhook, Slack bot and webhook.

Prints one line of JSON for each request.
"""

import itertools
import json
import ssl
import sys
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

MESSAGE_NUMBERS = itertools.count(1)


class Handler(BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        body = json.loads(self.rfile.read(int(self.headers["content-length"])))
        request = {"path": self.path, "body": body}
        response = "ok"
        if self.path.startswith("/bot/"):
            request["ts"] = body["ts"] if self.path == "/bot/chat.update" else f"{next(MESSAGE_NUMBERS)}.0"
            response = json.dumps({"ok": True, "channel": "C1", "ts": request["ts"]})
        sys.stdout.write(json.dumps(request) + "\n")
        sys.stdout.flush()
        self.send_response(200)
        self.send_header("content-length", str(len(response)))
        self.end_headers()
        self.wfile.write(response.encode())


def serve(address: str, certificate: str, key: str) -> None:
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(certificate, key)
    server = ThreadingHTTPServer((address, 8443), Handler)
    server.socket = tls.wrap_socket(server.socket, server_side=True, do_handshake_on_connect=False)
    server.serve_forever()


if __name__ == "__main__":
    serve(*sys.argv[1:])
