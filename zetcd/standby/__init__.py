"""A standby: a cluster that follows an etcd or a zetcd revision for revision, and can take its place.

Files
    source       calls of the etcd API at the source
"""
