# shellcheck shell=bash disable=SC2086 # commands in variables are several words
# Runs the image $1 as an engine does: its layers as the root, which is read-only but for the volume, and its user.
root=/tmp/image
mkdir -p $root /tmp/parts
tar -xf "$1" -C /tmp/parts
field() { python3 -c 'import json, sys; print(eval("json.load(open(sys.argv[1]))" + sys.argv[2]))' "$@"; }
config=/tmp/parts/$(field /tmp/parts/manifest.json '[0]["Config"]')
for layer in $(field /tmp/parts/manifest.json '[0]["Layers"]' | tr -d "[],'"); do tar -xf "/tmp/parts/$layer" -C $root; done
user=$(field "$config" '["config"]["User"]')
[ "$user" = 10001:10001 ]
[ "$(find $root -type f | wc -l)" = 4 ]

cp -a $root/var/lib/understudy /tmp/volume
mkdir $root/proc
mount --bind $root $root
mount -t proc proc $root/proc
mount --bind /tmp/volume $root/var/lib/understudy
mount -o remount,bind,ro $root
variables=$(field "$config" '["config"]["Env"]' | tr -d "[],'")
program=$(field "$config" '["config"]["Entrypoint"][0]')
health=$(field "$config" '["config"]["Healthcheck"]["Test"][1:]' | tr -d "[],'")
as="env -i $variables /usr/sbin/chroot --userspec=$user --groups= $root"

$as $program serve >/tmp/log 2>&1 &
node=$!
for _ in $(seq 300); do $as $health 2>/dev/null && break; kill -0 $node || { cat /tmp/log; exit 1; }; sleep 0.2; done
$as $health
$as $program queues add hello
$as $program publish hello "Hello World!"
[ "$($as $program get hello)" = "Hello World!" ]
[ "$(stat -c %u /proc/$node)" = 10001 ]
[ -d /tmp/volume/data ]
kill $node
wait $node

# A compose file for RabbitMQ's image: its variables, its volume and its health check as one string.
rm -r /tmp/volume/data
cp -a $root/var/lib/rabbitmq /tmp/rabbitmq
mount --bind /tmp/rabbitmq $root/var/lib/rabbitmq
as="env -i $variables RABBITMQ_DEFAULT_USER=app RABBITMQ_DEFAULT_PASS=secret RABBITMQ_DEFAULT_VHOST=shop /usr/sbin/chroot --userspec=$user --groups= $root"
check='rabbitmq-diagnostics -q check_running && rabbitmq-diagnostics -q check_port_connectivity >/dev/null || exit 1'
status=0
$as /bin/sh -c "$check" || status=$?
[ $status = 1 ]
$as $program serve >/tmp/log 2>&1 &
node=$!
$as rabbitmqctl wait --pid $node --timeout 120
$as /bin/sh -c "$check"
$as $health
$as rabbitmq-plugins enable rabbitmq_management
$as rabbitmqctl authenticate_user app secret
[ "$($as rabbitmqctl -s list_vhosts)" = shop ]
[ "$($as rabbitmqctl -s list_permissions -p shop)" = "$(printf 'app\t.*\t.*\t.*')" ]
[ -d /tmp/rabbitmq/understudy/log ]
[ ! -e /tmp/volume/data ]
kill $node
wait $node

# The node continues with data that the switching image has left in the volume.
mv /tmp/rabbitmq/understudy /tmp/rabbitmq/mnesia
$as $program serve --print-config | grep '^data: /var/lib/rabbitmq/mnesia/understudy'

# A directory that the node's user cannot read is reported.
chown 999:999 /tmp/rabbitmq/mnesia
chmod 700 /tmp/rabbitmq/mnesia
$as $program serve >/tmp/log 2>&1 &
node=$!
$as rabbitmqctl wait --pid $node --timeout 120
grep 'WARN.*mnesia.*cannot read' /tmp/log
kill $node
wait $node
