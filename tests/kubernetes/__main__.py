"""Manages a persistent test rig for manual experiments and fast test runs.

See ``python -m tests.kubernetes --help``.
"""

import os
import signal

import click

from tests.kubernetes.rig.cluster import NODES, Rig, obstacle
from tests.kubernetes.rig.images import RELEASE_NAME
from tests.kubernetes.rig.volumes import provide_volumes


@click.group()
def main():
    """Manage a local Kubernetes test rig.

    The rig is a real Kubernetes cluster that runs in Linux namespaces on this machine. Its files are stored in
    $ZETCD_RIG, or in build/rig by default.
    """
    if reason := obstacle():
        raise click.ClickException(reason)
    # Treat SIGTERM like Ctrl-C, so that an interrupted startup cleans up after itself.
    signal.signal(signal.SIGTERM, signal.default_int_handler)


@main.command()
def up():
    """Start the rig if necessary, and leave it running.

    This command also replaces any volumes that have been used up.
    """
    provide_volumes(_running())


@main.command()
def down():
    """Stop and remove the rig.

    Downloads, images and logs are preserved.
    """
    for name in ("cluster", "kubeadm"):
        Rig(name).remove()


@main.command()
def image():
    """Rebuild the image and load it onto the nodes.

    The image is given the name that the charts use.
    """
    _load_image(_running())


@main.command()
@click.argument("node", type=click.Choice(NODES))
def halt(node):
    """Cut the power to a node."""
    Rig().machine(node).halt()


@main.command()
@click.argument("node", type=click.Choice(NODES))
def boot(node):
    """Restart a node with its existing disk."""
    _running().restart_node(node)


@main.command(context_settings={"ignore_unknown_options": True, "allow_interspersed_args": False})
@click.argument("command", nargs=-1, required=True)
def run(command):
    """Run COMMAND in the rig's network.

    The command can use kubectl and helm. The rig is started first if it is not running.
    """
    _become(_running().inside(*command))


@main.command()
def shell():
    """Open a shell in the rig's network.

    kubectl and helm are available in the shell. The rig is started first if it is not running.
    """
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
