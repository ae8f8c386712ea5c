"""with-requests.py BASE_URL KEY: makes one call of each kind, and prints one line for each response."""
import sys

import requests

base, key = sys.argv[1:]
session = requests.Session()
session.headers["Authorization"] = f"Bearer {key}"


def show(response):
    print(response.status_code, response.headers["Content-Type"], list(response.iter_lines()))
    return response


show(session.post(f"{base}/charges", json={"note": "Zoë"}, params={"q": "a b/ë"}))
show(session.get(f"{base}/missing"))
show(session.get(f"{base}/stream", stream=True))
show(session.post(f"{base}/files", files={"file": ("a.png", bytes(range(256)), "image/png")}))
show(session.put(f"{base}/pieces", data=iter([b"one", b"two"])))
first_page = show(session.get(f"{base}/pages"))
show(session.get(first_page.links["next"]["url"]))
