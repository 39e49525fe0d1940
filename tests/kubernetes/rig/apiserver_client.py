"""The apiserver version of `writing_client.py`. Keys are ConfigMaps and revisions are resourceVersions."""

import http.client
import itertools
import json
import select
import ssl
import sys
import time
import urllib.request

_PATH = "/api/v1/namespaces/default/configmaps"


def ask(tls, endpoint, seconds, content=None):
    context = ssl.create_default_context(cafile=f"{tls}/ca.crt")
    context.load_cert_chain(f"{tls}/tls.crt", f"{tls}/tls.key")
    body = content and json.dumps(content).encode()
    request = urllib.request.Request(endpoint + _PATH, body, {"Content-Type": "application/json"})
    with urllib.request.urlopen(request, timeout=seconds, context=context) as answer:
        return json.load(answer)


def write(prefix, tls, endpoints):
    for number, endpoint in enumerate(itertools.cycle(endpoints)):
        key = f"{prefix}{number}"
        try:
            made = ask(tls, endpoint, 5, {"metadata": {"name": key}})
        except OSError, http.client.HTTPException:
            pass
        else:
            print(
                json.dumps([key, int(made["metadata"]["resourceVersion"]), time.time()]), flush=True
            )
        if select.select([sys.stdin], [], [], 0.5)[0]:
            return


def read(_prefix, tls, endpoints):
    for endpoint in endpoints:
        found = [each["metadata"] for each in ask(tls, endpoint, 120)["items"]]
        keys = {each["name"]: int(each["resourceVersion"]) for each in found}
        print(json.dumps({"keys": keys, "hash": 0}))


if __name__ == "__main__":
    command, prefix, tls, *endpoints = sys.argv[1:]
    {"write": write, "read": read}[command](prefix, tls, endpoints)
