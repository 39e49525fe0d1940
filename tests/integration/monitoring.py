"""Reads a member's health and metrics over HTTP."""

from __future__ import annotations

import urllib.error
import urllib.request

from tests.integration.cluster import PATIENCE_SECONDS, Node, wait_until


def web(node):
    return f"http://{node.host}:{node.client_port}"


def get(node, path):
    try:
        with urllib.request.urlopen(web(node) + path, timeout=PATIENCE_SECONDS) as answer:
            return answer.status, answer.read().decode()
    except urllib.error.HTTPError as error:
        with error:
            return error.code, error.read().decode()


def eventually(run, holds):
    """Retry until a result meets the condition, since a member may briefly seem absent on a busy machine."""
    results = []
    wait_until(lambda: results.append(run()) or holds(results[-1]), "the verdict")
    return results[-1]


def metrics(node: Node) -> str:
    with urllib.request.urlopen(f"{web(node)}/metrics") as answer:
        return str(answer.read(), "utf-8")
