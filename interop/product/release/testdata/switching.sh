# shellcheck shell=bash
# Runs the switching image $1 as an engine does, in the ways in which projects run RabbitMQ's image.
cd "$(mktemp -d)" || exit
tar -xf "$1"
field() { python3 -c 'import json, sys; print(*eval("json.load(open(sys.argv[1]))" + sys.argv[2]), sep="\n")' "$@"; }
mkdir root
for layer in $(field manifest.json '[0]["Layers"]'); do tar -xf "$layer" --numeric-owner -C root; done
mapfile -t variables < <(field sha256:* '["config"]["Env"]')
entrypoint=$(field sha256:* '["config"]["Entrypoint"]')
command=$(field sha256:* '["config"]["Cmd"]')
mount -t proc proc root/proc
mount --rbind /dev root/dev
echo '127.0.0.1 localhost' >root/etc/hosts
outside=192.0.2.1 # an address of this namespace that does not count as loopback
ip address add $outside dev lo

user=0:0
inside() { env -i "${variables[@]}" /usr/sbin/chroot --userspec=$user root "$@"; }
get() { python3 -c 'import sys, urllib.request as u; sys.stdout.buffer.write(u.urlopen(sys.argv[1]).read())' "http://$outside:$1"; }

# start runs the container's command, and waits as Testcontainers does.
start() {
	: >output
	inside "$entrypoint" "$@" >output 2>log &
	node=$!
	for _ in {1..600}; do
		if grep -q 'Server startup complete' output; then return; fi
		kill -0 $node || break
		sleep 0.2
	done
	cat output log
	return 1
}

# stop ends the container and removes its data.
stop() {
	inside rabbitmqctl stop
	wait $node
	rm -r root/var/lib/rabbitmq/*
}

# Every package has its licence, and the tools of Dockerfiles work.
while read -r package; do
	inside test -s "/usr/share/doc/$package/copyright"
done < <(sed -n 's/^Package: //p' root/var/lib/dpkg/status)
inside sh -ec 'apt-get check; useradd other; su rabbitmq -c "rabbitmqctl version"; which awk pgrep curl; getent hosts localhost'
for name in rabbitmq-env rabbitmq-defaults vmware-rabbitmq; do
	inside sh -c "$name; test \$? = 64"
done
inside sh -c '! apk add curl' 2>&1 | grep 'apt-get install'
inside rabbitmq-plugins enable --offline rabbitmq_shovel
grep -Fx '[rabbitmq_management,rabbitmq_prometheus,rabbitmq_shovel].' root/etc/rabbitmq/enabled_plugins

# Without settings: the node runs as rabbitmq in a volume of root's, and guest is open, with a warning.
install -d -m 700 root/var/lib/rabbitmq/mnesia
start "$command"
[ "$(stat -c %u "/proc/$(cat root/var/lib/rabbitmq/mnesia/rabbit@*.pid)")" = 999 ]
inside rabbitmqadmin declare queue name=orders
[ "$(inside env -i /usr/sbin/rabbitmqctl -s list_queues name)" = orders ]
get 15672/cli/rabbitmqadmin | cmp - root/usr/share/understudy/rabbitmqadmin
inside rabbitmqadmin -H $outside list queues
grep 'WARN.*guest' log

# The node continues with data that the minimal image has left in either of its volumes.
for earlier in root/var/lib/{rabbitmq/understudy,understudy/data}; do
	inside rabbitmqctl stop
	wait $node
	mkdir -p "${earlier%/*}"
	mv "root$(inside realpath /var/lib/rabbitmq/mnesia/understudy)" "$earlier"
	rm -r root/var/lib/rabbitmq/mnesia
	chown -R 10001:10001 "$earlier"
	start "$command"
	[ "$(inside rabbitmqctl -s list_queues name)" = orders ]
done
stop
rm -r root/var/lib/understudy

# With a default user, a shell command and an arbitrary user ID: metrics are on RabbitMQ's port.
user=1234:0
start env RABBITMQ_DEFAULT_USER=app RABBITMQ_DEFAULT_PASS=secret sh -c 'rabbitmq-plugins enable rabbitmq_management && rabbitmq-server'
inside rabbitmqctl authenticate_user app secret
get 15692/metrics | grep '^rabbitmq_identity_info'
stop
user=0:0

# An init script provisions a detached node as root, and then hands over to the entry point.
cat >root/init.sh <<'END'
#!/bin/bash
set -e
rabbitmq-server -detached
rabbitmqctl wait --timeout 120 "/var/lib/rabbitmq/mnesia/rabbit@$HOSTNAME.pid"
rabbitmqctl add_vhost shop
rabbitmqctl stop
exec docker-entrypoint.sh rabbitmq-server -rabbit tcp_listeners '[5673]'
END
chmod +x root/init.sh
start /init.sh
inside rabbitmqctl list_permissions -p shop
inside rabbitmq-diagnostics check_port_listener 5673
stop

# Bitnami's deployments mount their configuration and their volume below /bitnami.
inside bash -ec '. /opt/bitnami/scripts/liblog.sh; info copying; cp -r /opt/bitnami/rabbitmq/plugins/ /tmp/plugins'
mkdir root/bitnami
mount -t tmpfs none root/bitnami
mkdir -p root/bitnami/rabbitmq/conf
echo 'listeners.tcp.default = 5674' >root/bitnami/rabbitmq/conf/rabbitmq.conf
start "$command"
inside rabbitmq-diagnostics check_port_listener 5674
inside rabbitmqctl add_vhost kept
stop
start "$command"
inside rabbitmqctl list_permissions -p kept
[ -d root/bitnami/rabbitmq/mnesia/understudy ]
stop
umount root/bitnami

# With TLS, the Go module of Testcontainers waits for one more line.
inside gosu rabbitmq openssl req -x509 -newkey ed25519 -nodes -subj /CN=localhost -keyout /tmp/key.pem -out /tmp/cert.pem
printf '%s\n' 'listeners.ssl.default = 5671' 'ssl_options.certfile = /tmp/cert.pem' 'ssl_options.keyfile = /tmp/key.pem' >root/tmp/tls.conf
variables+=(RABBITMQ_CONFIG_FILE=/tmp/tls.conf)
start "$command"
grep -F 'started TLS (SSL) listener on [::]:5671' output
stop
