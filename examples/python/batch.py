"""Sends two charges to the practice API. docs/guides/other-languages.md has the steps."""
from sluice import declare, run

declare("practice", "http://127.0.0.1:4000", "Idempotency-Key", key_ttl_s=86400)
items = [{"idempotency_key": f"py-{n}", "body": {"amount": n}} for n in [1, 2]]
for answer in run(items, upstream="practice", path="/charges"):
    print(answer["idempotency_key"], answer["state"], answer["body"])
