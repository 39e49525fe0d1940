"""Applies a layout's fault to devices, on the same schedule for every system."""

from __future__ import annotations

import os
import random
import time
from concurrent.futures import ThreadPoolExecutor

from bench.systems.device import Device
from tests.layouts.layout import Layout

#: The neighbour shares a device that is as fast as an SD card.
_CARD = {"seconds": 0.005, "bytes_per_second": 8e6}
_LAYER_BYTES = 40 << 20
_DOWNLOAD_SECONDS = 2


def impair(layout: Layout, devices: list[Device]) -> None:
    """Start the fault."""
    for device in devices:
        if layout.fault == "slow":
            device.slow(layout.delay_seconds)
        elif layout.fault == "neighbour":
            device.slow(**_CARD)
        elif layout.freezes:
            device.freeze()
        else:
            device.stall()


def sustain(layout: Layout, devices: list[Device], began: float) -> None:
    """Continue the fault that started at the monotonic time ``began``, and heal the devices when it is over."""
    end = began + layout.seconds
    shared = devices if layout.fault == "neighbour" else []
    with ThreadPoolExecutor() as pool:
        neighbours = [pool.submit(_unpack, device, end) for device in shared]
        try:
            if layout.fault == "hiccups":
                _hiccups(layout, devices, began, end)
            _sleep_until(end)
        finally:
            _heal(devices)
    for each in neighbours:
        each.result()


def _hiccups(layout: Layout, devices: list[Device], at: float, end: float) -> None:
    lengths = random.Random(layout.seed)
    while True:
        at += lengths.uniform(2, 6)
        _sleep_until(min(at, end))
        _heal(devices)
        at += lengths.uniform(2, 5)
        if at >= end:
            return
        _sleep_until(at)
        impair(layout, devices)


def _unpack(device: Device, end: float) -> None:
    while time.monotonic() < end:
        with (device.path / f"layer-{time.monotonic_ns()}").open("wb") as layer:
            layer.write(bytes(_LAYER_BYTES))
            os.fsync(layer)
        _sleep_until(min(end, time.monotonic() + _DOWNLOAD_SECONDS))


def _heal(devices: list[Device]) -> None:
    for device in devices:
        device.heal()


def _sleep_until(moment: float) -> None:
    time.sleep(max(0, moment - time.monotonic()))
