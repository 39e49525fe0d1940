"""A member's startup probe. Usage: started.py METRICS-ADDRESS.

The script has no dependencies beyond those in every zetcd image.

Until this probe has passed once, the pod receives no client traffic and a rollout does not proceed to the next pod. If
the probe fails, `kubectl describe pod` shows the reason.
"""

import http.client
import json
import os
import sys
import time
from contextlib import suppress
from itertools import takewhile

#: The probe's periodSeconds.
PERIOD_SECONDS = 2


def page(address, path, *, must_succeed=False):
    connection = http.client.HTTPConnection(address, timeout=10)
    try:
        connection.request("GET", path)
        response = connection.getresponse()
        text = response.read().decode(errors="replace")
    except (OSError, http.client.HTTPException) as error:
        sys.exit(f"The member is not responding yet: {error}")
    finally:
        connection.close()
    if must_succeed and response.status != 200:
        sys.exit(
            "The member is not serving yet. If this persists, run `zetcdctl status` in this pod, "
            f'and see "A stalled rollout" in `zetcd manual kubernetes`.\n{text}'
        )
    return text


def require_service(address):
    """Poll /readyz until the next probe is due, so that the pod becomes ready as soon as its member does."""
    deadline = time.monotonic() + PERIOD_SECONDS
    while time.monotonic() < deadline:
        with suppress(SystemExit):
            page(address, "/readyz", must_succeed=True)
            return
        time.sleep(0.1)
    page(address, "/readyz", must_succeed=True)


def require_spare(verdict):
    """Fail the probe if the rollout would go on to restart a sound member beside a stalled one.

    A stalled member stays ready as long as it serves. Pods restart in descending order, so the sound pod with the
    lowest number never waits here, and clients always have a member to use.
    """
    voters = [each for each in verdict["members"] if not each["is_learner"]]
    stalled = [each["name"] for each in voters if each["state"] in ("slow", "behind")]
    later = takewhile(lambda each: each["id"] != verdict["seen_by"], voters)
    if (
        stalled
        and not verdict["failures_tolerated"]
        and any(each["state"] == "ok" for each in later)
    ):
        sys.exit(f"The rollout will continue once these members keep up: {', '.join(stalled)}.")


def require_authentication(password):
    """Enable authentication with the given root password. Do nothing if it is already enabled."""
    # These imports take longer than the rest of the probe, so they are only done if a password is configured.
    from zetcd.client import Client, ClientOptions
    from zetcd.client.web import TlsOptions
    from zetcd.errors import ZetcdError

    names = {"ca_file": "ETCDCTL_CACERT", "cert_file": "ETCDCTL_CERT", "key_file": "ETCDCTL_KEY"}
    tls = TlsOptions(**{key: os.environ[name] for key, name in names.items() if name in os.environ})
    options = ClientOptions(endpoints=(os.environ["ETCDCTL_ENDPOINTS"],), tls=tls, timeout=20)
    try:
        with Client(options=options) as client:
            if not client.auth_status().is_enabled:
                enable_authentication(client, password)
    except ZetcdError as error:
        # If another pod enabled authentication first, the next probe will find that it is already enabled.
        sys.exit(f"auth.rootPassword could not be applied yet: {error}")


def enable_authentication(client, password):
    if not password or password != password.rstrip("\r\n"):
        sys.exit(
            "The password in the auth.rootPassword Secret is empty or ends with a line break. "
            "Correct the Secret, and delete this pod."
        )
    if "root" in client.user_list().users:
        client.user_change_password("root", password)
    else:
        client.user_add("root", password)
    client.user_grant_role("root", "root")
    client.auth_enable()


if __name__ == "__main__":
    require_service(sys.argv[1])
    cluster = json.loads(page(sys.argv[1], "/health/cluster"))
    require_spare(cluster)
    if "ZETCD_ROOT_PASSWORD" in os.environ:
        require_authentication(os.environ["ZETCD_ROOT_PASSWORD"])
