"""What client and server both know of each call, said once.

Files
    calls      one row for each call: its messages, its paths, and the rules that apply to it
    fields     the number that each field of a struct has in protobuf
    protobuf   writes and reads our structs by these numbers
    sizes      adds up the pages of the sizes of a prefix

`zetcdctl` loads this package, so nothing here imports protobuf's library.
"""
