"""The ``zetcd standby`` command-line interface. The underlying logic is in `zetcd.standby`.

`commands` defines the command group, and `options` defines the shared options. `running` implements ``run``,
`taking_over` implements ``cutover`` and ``promote``, and `preparing` implements ``prepare`` on top of
`zetcd.setup.standby`. `etcd_process` reads the settings of a running etcd process.
"""
