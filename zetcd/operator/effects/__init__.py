"""The part of the operator that waits: it talks to the apiserver and to the members, and decides nothing.

loop      one task for each resource, woken by watches     lease    which of several operators works
observe   reads a world                                    facts    Kubernetes' objects as parts of a world
act       carries out actions, writes status and events    pki      makes and reads certificates
kube      the apiserver; the only user of lightkube        members  the members, through zetcd's client
"""
