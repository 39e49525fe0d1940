"""What a large store costs beside etcd's: files, memory, and the CPU time of start, catch-up, snapshot and restore.

Files
    member       one process group of either system, and what it has used
    steps        the values, and what is done with one store
    __main__     the command, and the table with the targets
"""
