"""Implements ``zetcd standby prepare``, which sets up a standby member alongside a running etcd member.

The standby member's settings are derived from etcd's.

The standby is bootstrapped from a snapshot on the machine whose etcd member name sorts first, and the other machines
then join it. The command can safely be killed and rerun, because it determines its next step from the files on disk,
the member lists of both clusters and the ports that etcd is listening on. It reads etcd's files but never modifies
them.

`region` covers the other use of a standby: a second region for a cluster that was created by ``zetcd init``.
"""
