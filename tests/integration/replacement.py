"""A cluster whose members are replaced while clients with default options follow it."""

import contextlib
import socket

from tests.certificates import Authority
from tests.integration.cluster import PATIENCE_SECONDS, Cluster, wait_until
from zetcd.client import Client, ClientOptions
from zetcd.client.curve import CurveOptions
from zetcd.common.keys.curve import write_keys
from zetcd.errors import ZetcdError

#: Clients ask for the members once a minute.
PAUSE_SECONDS = 65
#: The members advertise this machine's name, because clients do not follow loopback URLs by default.
HOST = socket.gethostname()


def advertised(node, url):
    return url.replace(node.host, HOST)


class Scene:
    """A cluster with a login, whose members are replaced."""

    def __init__(self, stack, directory, is_encrypted):
        self.keys, self.flags, self._settings = {}, ["--user=root:secret"], ""
        self._scheme = "https" if is_encrypted else "http"
        self.tls_flags = []
        if is_encrypted:
            write_keys(directory, "member")
            authority = Authority(directory)
            issued = authority.issue("member", hosts=(HOST,))
            self.keys = {"server_keys_file": f"{directory}/member.pub"}
            self.tls_flags = [f"--cacert={authority.file}"]
            self._settings = (
                f'native-key-file = "{directory}/member.key"\n[client-transport-security]\n'
                f'cert-file = "{issued.certificate}"\nkey-file = "{issued.key}"\n'
            )
        self.cluster = Cluster(directory, equip=self._equip)
        stack.push(self.cluster)
        self.cluster.start_missing()
        with self.client() as client:
            client.user_add("root", "secret")
            client.role_add("root")
            client.user_grant_role("root", "root")
            client.auth_enable()

    def _equip(self, node):
        node.host, node.client_scheme = socket.gethostbyname(HOST), self._scheme
        node.settings = self._settings
        node.parameters = (
            "bcrypt-cost = 4\nallow-clear-native-clients = true\n"
            f'advertise-client-urls = ["{advertised(node, node.client_url)}"]\n'
            f'advertise-native-client-urls = ["{advertised(node, node.endpoint)}"]\n'
        )

    def client(self):
        options = ClientOptions(curve=CurveOptions(**self.keys))
        endpoints = [each.endpoint for each in self.cluster.running]
        return Client(
            endpoints, options=options, timeout=PATIENCE_SECONDS, user="root", password="secret"
        )

    def insist(self, call):
        def attempt():
            with contextlib.suppress(ZetcdError), self.client() as client:
                return call(client)

        return wait_until(attempt, "the cluster accepts the change")

    def add(self):
        new = self.cluster.new_node()
        new.write_config(extra=f'join = ["{self.cluster.nodes[0].peer_url}"]')
        added = self.insist(lambda x: x.member_add([new.peer_url], is_learner=True)).member.id
        new.start()
        self.insist(lambda x: x.member_promote(added))

    def remove(self, old):
        def attempt(client):
            ids = [x.id for x in client.member_list().members if x.name == old.name]
            return not ids or client.member_remove(*ids)

        self.insist(attempt)
        old.kill()
        self.cluster.nodes.remove(old)
        old.close()
