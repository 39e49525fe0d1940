"""A rig that stays, to try things by hand and to run stories quickly: ``python -m tests.kubernetes --help``."""

import os
import signal

import click

from tests.kubernetes.rig.cluster import NODES, Rig, obstacle
from tests.kubernetes.rig.images import RELEASE_NAME
from tests.kubernetes.rig.volumes import provide_volumes


@click.group()
def main():
    """A real Kubernetes in namespaces of this machine. Its files are in $ZETCD_RIG, or in build/rig."""
    if reason := obstacle():
        raise click.ClickException(reason)
    # So that a start that is interrupted cleans up.
    signal.signal(signal.SIGTERM, signal.default_int_handler)


@main.command()
def up():
    """Start it, unless it runs, and leave it running. Replaces the volumes that were used up."""
    provide_volumes(_running())


@main.command()
def down():
    """End it, and remove all but its downloads, images and logs."""
    for name in ("cluster", "kubeadm"):
        Rig(name).remove()


@main.command()
def image():
    """Build the image again, and give it to the nodes under the name that the charts use."""
    _load_image(_running())


@main.command()
@click.argument("node", type=click.Choice(NODES))
def halt(node):
    """Cut the power of a node."""
    Rig().machine(node).halt()


@main.command()
@click.argument("node", type=click.Choice(NODES))
def boot(node):
    """Start a node again, with its disk."""
    _running().restart_node(node)


@main.command(context_settings={"ignore_unknown_options": True, "allow_interspersed_args": False})
@click.argument("command", nargs=-1, required=True)
def run(command):
    """Run COMMAND in its network, with kubectl and helm. Starts it if need be."""
    _become(_running().inside(*command))


@main.command()
def shell():
    """Open a shell in its network, with kubectl and helm. Starts it if need be."""
    rig = _running()
    provide_volumes(rig)
    _become(rig.inside("env", r"PS1=rig \w\$ ", "bash", "--norc"))


def _running():
    rig = Rig()
    if not rig.machine("lan").pid():
        try:
            rig.start(is_kept=True)
            _load_image(rig)
        except BaseException:
            rig.remove()
            raise
    return rig


def _load_image(rig):
    name = rig.load_image()
    rig.tag_image(name)
    click.echo(f"rig: the nodes have {name}, also as {RELEASE_NAME}")


def _become(command):
    os.execvp(command[0], command)


if __name__ == "__main__":
    main()
