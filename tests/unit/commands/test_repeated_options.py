"""Tests that no command drops a value of a repeated option that its user would expect to count."""

import click
import pytest

from zetcd.commands.main import main
from zetcd.commands.repeated_options import SINGLE_OPTIONS, refuse_repeats


@pytest.mark.parametrize(
    ("name", "option"), [(name, each) for name, row in SINGLE_OPTIONS.items() for each in row]
)
def test_a_second_value_is_refused(name, option):
    context = click.Context(main)
    command = main.get_command(context, name)
    leaves = command.commands.values() if isinstance(command, click.Group) else [command]
    found = [each for leaf in leaves for each in leaf.params if option in each.opts]
    assert found
    assert not any(each.multiple for each in found)
    with pytest.raises(click.UsageError, match=f"{option} .*'a'.*'b'"):
        main.resolve_command(context, [name, option, "a", f"{option}=b"])


def test_only_a_value_that_would_be_lost_is_refused():
    for line in ("--to a --to=a", "--keep 1d --keep 2d", "--to a -- --to b"):
        refuse_repeats("backup", line.split())
    with pytest.raises(click.UsageError):
        refuse_repeats("backup", ["run", "--to", "a", "--to", "b"])
