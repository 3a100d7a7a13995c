# shellcheck shell=bash
# Runs a node as its systemd unit does: with the same command and user, and a notification socket.
start() {
	rm -f /run/notify
	python3 "$(dirname "$0")/notify.py" /run/notify >/tmp/notified &
	listener=$!
	while [ ! -S /run/notify ]; do sleep 0.1; done
	command=$(sed -n 's/^ExecStart=//p' /usr/lib/systemd/system/understudy.service)
	# shellcheck disable=SC2086 # the command is several words
	NOTIFY_SOCKET=/run/notify setpriv --reuid understudy --regid understudy --init-groups --no-new-privs $command >/tmp/log 2>&1 &
	node=$!
}

ready() {
	for _ in $(seq 600); do grep -q READY=1 /tmp/notified && break; kill -0 "$node" || { cat /tmp/log; exit 1; }; sleep 0.1; done
	grep -q READY=1 /tmp/notified
	understudy health ready
}

stop() {
	kill "$node"
	wait "$node"
	grep -q STOPPING=1 /tmp/notified
	kill "$listener"
}

# converse passes a message on as the user $1.
converse() {
	export UNDERSTUDY_USER=$1 UNDERSTUDY_AMQP_URL=amqp://$1@127.0.0.1:5672/
	understudy queues add hello
	understudy publish hello "Hello World!"
	[ "$(understudy get hello)" = "Hello World!" ]
}

# administer checks that rabbitmqctl finds the node, and serves only root and the node's user.
administer() {
	local tool=/usr/lib/understudy/bin/rabbitmqctl status=0
	$tool list_users | grep '^admin'
	setpriv --reuid understudy --regid understudy --init-groups $tool await_startup
	setpriv --reuid nobody --regid understudy --clear-groups $tool list_users 2>/tmp/refused || status=$?
	[ $status = 69 ]
	grep -q "permission denied" /tmp/refused
}

# set -e ignores the failure of a command after "!" or before "&&".
absent() { if [ -e "$1" ]; then echo "$1 is there"; exit 1; fi; }
unsaid() { if grep -rq "$@"; then echo "it says $1"; exit 1; fi; }
