"""Service discovery: instances register themselves, and clients maintain an up-to-date list of them.

python service_discovery.py register 10.0.0.7:80
python service_discovery.py list

In production, set CREDENTIALS to the directory from `zetcd grant web --prefix /services/web/`.
"""

import argparse
import asyncio
import contextlib
import os

from zetcd.client import AsyncClient

PREFIX = "/services/web/"


def connect():
    if "CREDENTIALS" in os.environ:
        return AsyncClient.from_directory(os.environ["CREDENTIALS"])
    return AsyncClient(os.environ.get("ENDPOINTS", "tcp://127.0.0.1:2382"))


async def register(client, address):
    async with await client.register(
        PREFIX + address,
        address,
        ttl=10,
        on_lost=lambda: print("lost", flush=True),
        on_restored=lambda: print("registered again", flush=True),
    ):
        print("registered", flush=True)
        await asyncio.Event().wait()  # A real service would handle requests here.


async def show_instances(client):
    async with await client.cache_prefix(PREFIX) as instances:
        shown = None
        while True:
            # This reads from the local cache, so a real program can afford to do it for every request that it sends.
            addresses = sorted(each.decode() for each in instances.values())
            if addresses != shown:
                print("instances:", *addresses, flush=True)
                shown = addresses
            await asyncio.sleep(0.1)


async def main(arguments):
    async with connect() as client:
        if arguments.command == "register":
            await register(client, arguments.address)
        else:
            await show_instances(client)


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description="Register an instance, or list all instances.")
    commands = parser.add_subparsers(dest="command", required=True)
    commands.add_parser("register").add_argument("address")
    commands.add_parser("list")
    with contextlib.suppress(KeyboardInterrupt):
        asyncio.run(main(parser.parse_args()))
