"""The rules. Each is a pure function of a `Cluster` that returns a step, or None if it does not apply.

    record         which spec counts, and what is remembered     pods      the seed, missing and stray pods
    members        refill, replace, grow, shrink, update         restore   archive, snapshot, kept volumes, survivor
    troubles       what is reported when nothing can be done     upkeep    services, labels, volumes, alarms
    certificates   renewal, and the change of an authority       founding  data of an earlier cluster
    volumes        what the claims say, and what is written on them
    diagnosis      whether a volume or a member is lost          advice    sentences and commands for people

`zetcd.operator.decide` has their order.
"""
