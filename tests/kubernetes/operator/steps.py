"""Steps that the operator's tests share: starting, archiving and restoring a cluster."""

BACKUP = {"claim": "archive", "to": "prod", "every": "4s"}


def started(main, writer, **spec):
    main.create(**spec)
    main.await_ready()
    client = writer([*main.endpoints, main.service], main.tls())
    client.await_writes()
    return client


def archive_claim(**fields):
    spec = {"accessModes": ["ReadWriteMany"], "storageClassName": "shared"}
    spec |= {"resources": {"requests": {"storage": "1Gi"}}} | fields
    return {
        "apiVersion": "v1",
        "kind": "PersistentVolumeClaim",
        "metadata": {"name": "archive"},
        "spec": spec,
    }


def restored(main, order):
    with main.witness.pods_may_stop():
        order()
        return main.await_ready()


def value(main, key):
    return main.zetcdctl("get", key, "--print-value-only").strip()
