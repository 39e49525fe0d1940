"""The functions that rewrote command lines for click until 0.11.0. The commands now take the lines as they are.

This module can be removed when the names of 0.11.0 no longer have to be importable.
"""


def with_flag_values(command: object, context: object, args: list[str]) -> list[str]:  # noqa: ARG001
    """Return ``args`` unchanged."""
    return args


def normalize_arguments(root: object, arguments: list[str]) -> list[str]:  # noqa: ARG001
    """Return ``arguments`` unchanged."""
    return arguments


as_click_wants = normalize_arguments
