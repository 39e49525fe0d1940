"""A standby: a cluster that follows an etcd or a zetcd revision for revision, and can take its place.

Files
    cutover      the steps of a cutover, and what is left to do after one; pure
    source       calls of the etcd API at the source
"""
