# shellcheck shell=bash
# Commands that messages, the console and the text of pages name, and that no block of the manual has.
# Root types them on node1 of the cluster that zetcd init creates. Each must succeed.
# tests/tidy/test_commands.py says which are missing.

says() { local output; output=$(cat); grep -- "$1" <<<"$output" || { echo "no '$1' in: $output"; return 1; }; }

zetcd version
zetcd manual troubleshooting 'A full store' | says NOSPACE
zetcd etcd --version
zetcdutl version
zetcdctl version
zetcdctl options
zetcdctl help member add

zetcdctl role add greeters
zetcdctl role grant-permission greeters readwrite greeting --prefix
zetcdctl user add alice:change-me
zetcdctl user grant-role alice greeters

# A busy machine may have a slow disk, which is a warning.
zetcdctl status --wait 10s --check || [ $? = 20 ]
zetcdctl overview | says node3
zetcdctl endpoint status --cluster -w table | says node3
zetcdctl endpoint hashkv --cluster | says node3
zetcdctl member update node2 --peer-urls=https://node2:2380
zetcdctl move-leader node2
zetcdctl --endpoints https://node1:2379 defrag --command-timeout=10m
zetcdctl --endpoints https://node1:2379 snapshot save saved.db
zetcdutl hashkv saved.db

lease=$(zetcdctl lease grant 600 | cut -d' ' -f2)
revision=$(zetcdctl put /orders/1 book --lease "$lease" -w fields | sed -n 's/^"Revision" : //p')
zetcdctl lease timetolive --keys "$lease" | says /orders/1
(cd ann && ETCDCTL_PASSWORD=$(cat password) zetcdctl --endpoints tcp://node2:2382 --cacert members.pub --user ann put --ttl 600 /orders/2 pen)
zetcdctl children /orders/ | says /orders/2
zetcdctl get '' --prefix --consistency=s | says greeting
zetcdctl lease revoke "$lease"
zetcdctl history /orders/1 | says created
zetcdctl get --prefix /orders/ --rev "$revision" | says book
exec 3< <(exec zetcdctl watch --prefix /orders/ --rev "$revision")
head -3 <&3 | says book
kill $!
printf '\nput /orders/3 ink\n\n\n' | zetcdctl txn | says SUCCESS
zetcdctl lock nightly-job -- echo locked | says locked
zetcdctl lock nightly-job --keep-running -- echo fenced | says fenced
zetcdctl make-mirror --no-leases --merge --prefix /orders/3 --dest-prefix /copy https://node2:2379 \
  --dest-cacert /etc/zetcd/ca.crt --dest-cert /etc/zetcd/root.crt --dest-key /etc/zetcd/root.key &
until zetcdctl get /copy | says ink; do kill -0 $!; done
kill $!
zetcdctl get /copy --prefix --count-only -w fields | says '"Count" : 1'
zetcdctl lease list | says found

zetcdctl auth status | says true
zetcdctl user add robot --no-password
zetcdctl user grant-role robot greeters
zetcdctl user get robot --detail | says greeting
zetcdctl user revoke-role robot greeters
zetcdctl user list | says robot
zetcdctl user delete robot
echo change-me | zetcdctl user passwd alice --interactive=false
zetcdctl role grant-permission greeters read /orders/ --prefix
zetcdctl role revoke-permission greeters /orders/ --prefix
zetcdctl role list | says greeters
zetcdctl limit set prefix /orders/ --keys 1000 --bytes 10MiB --write-rate 100KiB
zetcdctl limit set user alice --requests 200 --watches 50 --leases 100 --request-keys 10000 --response-bytes 1MiB --connections 50
zetcdctl limit list | says alice
zetcdctl limit remove user alice
zetcdctl auth disable
zetcdctl auth enable

zetcdctl downgrade enable 0.14
zetcdctl downgrade cancel
