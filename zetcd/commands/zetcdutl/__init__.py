"""zetcdutl is zetcd's equivalent of etcdutl. It operates on the files of a stopped member.

How it works
    ``snapshot status`` and ``hashkv`` read an etcd or zetcd snapshot file and print the same output as etcdutl.
    ``snapshot restore`` converts a snapshot file into a data directory for one member of a new cluster. The directory
    contains a store, a checkpoint, and a log that starts at that checkpoint. Every member is restored from the same
    file, using its own name and the same ``--initial-cluster``. ``import`` works the same way, but reads the
    ``member/snap/db`` file of a stopped etcd member. ``export`` saves a stopped member's store as a snapshot file,
    ``defrag`` shrinks the store file, and ``force-new-cluster`` removes all other members from the cluster. These
    operations are implemented in `zetcd.offline`.

Worked example: moving a single-member cluster to etcd and back

    ::

        zetcdctl snapshot save backup.db
        etcdutl snapshot restore backup.db --data-dir etcd.data           and back:
        etcdctl snapshot save backup.db
        zetcdutl snapshot restore backup.db --data-dir member.data
        zetcd supervise config.toml                                       with data-dir = "member.data"

Limits
    There is no ``migrate`` command, because each member converts its store automatically.
"""
