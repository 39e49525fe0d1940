"""The snapshot actor's jobs: checkpoints, checkpoint transfers, client snapshots, auto-compaction and quota.

`parts` connects these jobs to the actor. The jobs that detect damage are in `zetcd.actors.repair`.
"""
