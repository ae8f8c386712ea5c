"""Submits a batch with a callback, and verifies the signature of that callback."""
# cspell:ignore removeprefix isdecimal rfile
import base64, hmac, json, time
from http.server import BaseHTTPRequestHandler, HTTPServer
from sluice import declare, send

SECRET = base64.b64decode(open("callback-secret").read().removeprefix("whsec_"))

def is_genuine(headers, body):
    timestamp = headers.get("webhook-timestamp", "")
    if not timestamp.isdecimal() or abs(time.time() - float(timestamp)) > 300:
        return False
    signed = f"{headers.get('webhook-id')}.{timestamp}.".encode() + body
    expected = b"v1," + base64.b64encode(hmac.digest(SECRET, signed, "sha256"))
    return any(hmac.compare_digest(expected, each) for each in headers.get("webhook-signature", "").encode().split())

class Receiver(BaseHTTPRequestHandler):
    def do_POST(self):
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        genuine = is_genuine(self.headers, body)
        if genuine:
            event = json.loads(body)
            print(event["event"], event["status"])
        self.send_response_only(204 if genuine else 401)
        self.end_headers()

if __name__ == "__main__":
    server = HTTPServer(("127.0.0.1", 0), Receiver)
    declare("my-app", f"http://127.0.0.1:{server.server_port}", None)
    submitted = json.load(send("POST", "/v1/batches", {
        "callback": {"upstream": "my-app", "path": "/hooks/sluice"},
        "items": [{"upstream": "practice", "path": "/charges", "idempotency_key": "py-3"}],
    }))
    server.handle_request()
    batch = json.load(send("GET", "/v1/batches/" + submitted["batch_id"]))
    if batch["conclusion"] != "success":
        print(batch["condition"]["cause"] or "", batch.get("advice", ""))
