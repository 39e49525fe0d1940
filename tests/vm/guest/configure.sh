#!/bin/sh
# Turns a new Debian system into the virtual machine's. This script runs in a chroot on the host.
# It must leave Debian's defaults for memory, /run, logind and Docker unchanged.

echo node1 >/etc/hostname
echo '127.0.0.1 localhost node1' >/etc/hosts
: >/etc/resolv.conf
mkdir -p /software /var/lib/docker /opt/zetcd /srv/archive
ln -sf /opt/zetcd/bin/zetcd /opt/zetcd/bin/zetcdctl /opt/zetcd/bin/zetcdutl /usr/local/bin/

cat >/etc/fstab <<END
/dev/vdb          /software        ext4 defaults
/software/docker  /var/lib/docker  none bind
/software/current /opt/zetcd       none bind
END

# Without a network device, the loopback interface holds the machine's address.
cat >/etc/systemd/system/agent.service <<END
[Unit]
Before=zetcd.service docker.service
[Service]
User=root
WorkingDirectory=/root
ExecStartPre=ip address add 192.0.2.1/32 dev lo
ExecStart=/usr/local/bin/python3 -I /usr/local/lib/agent.py
[Install]
WantedBy=multi-user.target
END
systemctl enable agent
systemctl mask apt-daily.timer apt-daily-upgrade.timer
