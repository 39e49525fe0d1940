"""A service that stays registered, caches its settings, and runs one scheduler among all of its instances.

python service.py DIRECTORY NAME               with a grant for services/, settings/ and scheduler/
python service.py tcp://127.0.0.1:2382 NAME    with a development cluster
"""

import asyncio
import contextlib
import signal
import sys

from zetcd.client import AsyncClient


async def main(cluster, name):
    asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, asyncio.current_task().cancel)
    async with (
        AsyncClient(cluster) if "://" in cluster else AsyncClient.from_directory(cluster) as client,
        await client.register(f"services/{name}", name, ttl=10),
        await client.cache_prefix("settings/") as settings,
    ):

        async def schedule(leadership):
            # Pass the token to whatever the scheduler writes to, so that it can refuse a former leader.
            print(name, "leads with token", leadership.fencing_token, flush=True)
            try:
                while True:
                    greeting = settings.get("settings/greeting", b"hello").decode()
                    print(name, "says", greeting, flush=True)
                    await asyncio.sleep(1)
            finally:
                print(name, "stopped leading", flush=True)

        await client.lead("scheduler", schedule, value=name, ttl=10)


if __name__ == "__main__":
    with contextlib.suppress(KeyboardInterrupt, asyncio.CancelledError):
        asyncio.run(main(*sys.argv[1:]))
