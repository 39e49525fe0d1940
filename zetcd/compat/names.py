"""Lists the module-level names of 0.4.0 and 0.5.0 that have been renamed, so that they can still be imported."""

#: For each module, its ``old=new`` pairs. They are kept as text because every program loads this table.
RENAMED: dict[str, str] = {}
