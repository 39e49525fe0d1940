# The ways in which people commonly run etcd's own image and Bitnami's. Each test starts one of these services.
x-etcd: &etcd
  image: ${ZETCD_IMAGE}
  healthcheck: {test: [CMD, etcdctl, endpoint, health]}

services:
  # A command that names the program, as beside Milvus.
  command:
    <<: *etcd
    command: etcd -listen-client-urls http://0.0.0.0:2379 -advertise-client-urls=http://command:2379 --data-dir /etcd
    environment: [ETCD_AUTO_COMPACTION_MODE=revision, ETCD_AUTO_COMPACTION_RETENTION=500]
    volumes: ["data:/etcd"]
  # The program's path, and the working directory of etcd's image.
  path:
    <<: *etcd
    command: [/usr/local/bin/etcd, --name, solo]
    healthcheck: {test: [CMD, /usr/local/bin/etcdctl, "--endpoints=localhost:2379", endpoint, health]}
    volumes: ["data:/var/lib/etcd"]
  # Only flags, as with zetcd 0.5.0.
  flags:
    <<: *etcd
    command: [--data-dir, /data]
    healthcheck: {test: "ETCDCTL_API=3 etcdctl --endpoints http://127.0.0.1:2379 endpoint health"}
    volumes: ["data:/data"]
  # The program as the entry point, as under kubeadm.
  entrypoint:
    <<: *etcd
    entrypoint: [etcd, --data-dir=/var/lib/etcd]
    read_only: true
    volumes: ["data:/var/lib/etcd"]
  # Bitnami's variables and volume, as beside APISIX.
  variables:
    <<: *etcd
    environment: {ALLOW_NONE_AUTHENTICATION: "yes", ETCD_ENABLE_V2: "true", ETCD_ADVERTISE_CLIENT_URLS: "http://variables:2379"}
    volumes: ["data:/bitnami/etcd"]
  # Bitnami's user, scripts and password.
  password:
    <<: *etcd
    user: "1001"
    read_only: true
    command: [/opt/bitnami/scripts/etcd/run.sh]
    environment: {ETCD_ROOT_PASSWORD: open sesame, ETCD_ADVERTISE_CLIENT_URLS: "http://password:2379"}
    healthcheck: {test: [CMD, /opt/bitnami/scripts/etcd/healthcheck.sh]}
    volumes: ["data:/bitnami/etcd"]

volumes:
  data:
