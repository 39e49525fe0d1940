# A static pod that continuously backs up the member on a kubeadm node. See docs/kubeadm.md. Either mount storage
# from another machine at /var/backups/zetcd, or specify a bucket with --to and add the environment variables needed
# to access it.
apiVersion: v1
kind: Pod
metadata:
  name: etcd-backup
  namespace: kube-system
spec:
  hostNetwork: true
  containers:
  - name: backup
    image: localhost/etcd:3.6.14-zetcd.0.15.0
    command: [zetcd, backup, run, --data-dir=/var/lib/etcd, --to=/backups, --keep=7d, --keep-daily=30, --prove-every=24h]
    volumeMounts:
    - {name: data, mountPath: /var/lib/etcd}
    # zetcd looks for the member's sockets here if /var/lib/etcd/run has none, so it finds a member with or without the
    # patch that moves them. A mount over /var/lib/etcd/run would hide those of an unpatched member.
    - {name: sockets, mountPath: /tmp/zetcd-0-bb4ec503e63722cb}
    - {name: backups, mountPath: /backups}
  volumes:
  - {name: data, hostPath: {path: /var/lib/etcd, type: Directory}}
  - {name: sockets, hostPath: {path: /run/etcd-sockets, type: DirectoryOrCreate}}
  - {name: backups, hostPath: {path: /var/backups/zetcd, type: Directory}}
