# One member, with its store in memory. `make image` builds the image. See docs/compose.md.
services:
  etcd:
    image: ${ZETCD_IMAGE:-localhost/etcd:3.6.14-zetcd.0.15.0}
    environment:
      ETCD_DATA_DIR: /var/lib/etcd
      ETCD_LISTEN_CLIENT_URLS: http://0.0.0.0:2379
      ETCD_ADVERTISE_CLIENT_URLS: http://etcd:2379
    ports: ["127.0.0.1:2379:2379"]
    volumes: ["data:/var/lib/etcd"]
    # Twice the default quota. Only the space that the store uses takes memory.
    shm_size: 4g
    # A stop saves the store to disk, so that the next start does not have to rebuild it.
    stop_grace_period: 1m
    restart: unless-stopped
    healthcheck:
      test: [CMD, etcdctl, endpoint, health]
      interval: 10s
      start_period: 1m

volumes:
  data:
