"""Provides a volume that is backed by a real block device, so that a test can stall it."""

import os
from contextlib import contextmanager

from bench.systems.device import Device
from tests.kubernetes.rig.volumes import new_volume


@contextmanager
def device_volume(namespace, claim, directory, node="node1"):
    """Yield a new `Device` whose volume is reserved for a future claim with the given name."""
    rig = namespace.rig
    machine, volume = rig.machine(node), new_volume(rig, node)
    volume["spec"]["claimRef"] = {"namespace": namespace.name, "name": claim}
    path, special = volume["spec"]["local"]["path"], f"/dev/{volume['metadata']['name']}"
    with Device(directory) as device:
        # A simulated machine cannot see the host's devices or mounts.
        number = device.path.stat().st_dev
        machine.run("mknod", special, "b", os.major(number), os.minor(number))
        machine.run("mount", special, path)
        try:
            rig.apply(volume)
            yield device
        finally:
            device.heal()
            namespace.kubectl("delete", "statefulsets", "--all", "--cascade=foreground")
            machine.run("umount", "--lazy", path)
            machine.run("rm", special)
