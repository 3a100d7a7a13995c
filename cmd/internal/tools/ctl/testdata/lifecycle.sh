#!/bin/bash
# Runs the command lines of init scripts, Puppet, Ansible and the cluster operator's hooks, with all
# files in the directory $1.
set -eux
cd "$1"
export SYS_PREFIX=$1 UNDERSTUDY_DATA=$1/mnesia/understudy RABBITMQ_LOG_BASE=$1 RABBITMQ_NODENAME=rabbit@localhost
export RABBITMQ_CONFIG_FILE=$1/rabbitmq.conf RABBITMQ_CONFIG_FILES=$1/conf.d RABBITMQ_CONF_ENV_FILE=$1/env.conf
export RABBITMQ_ENABLED_PLUGINS_FILE=$1/plugins RABBITMQ_ADVANCED_CONFIG_FILE=$1/advanced.config
mkdir conf.d
touch rabbitmq.conf env.conf
echo '[].' >advanced.config
echo '[rabbitmq_management].' >plugins
pid=mnesia/rabbit@localhost.pid
trap 'rabbitmqctl stop --idempotent' EXIT

# expect CODE TEXT COMMAND... checks a command's exit code, and that its output contains the text.
expect() {
	local code=0 output
	output=$("${@:3}" 2>&1) || code=$?
	[[ $code = "$1" && $output = *"$2"* ]]
}

expect 64 Usage rabbitmq-server stop
expect 64 'argument --data is unknown' rabbitmq-server --data=elsewhere
expect 69 UNDERSTUDY_GROUPS env UNDERSTUDY_GROUPS=many rabbitmq-server -detached
expect 0 '"/some/path" is ignored' rabbitmq-server /some/path -detached
rabbitmqctl wait --timeout 120 $pid
expect 69 'already running' rabbitmq-server
expect 0 "OS PID: $(cat $pid)" rabbitmqctl status

# Puppet checks a password.
login='rabbit_access_control:check_user_pass_login(list_to_binary("app"), list_to_binary("a\"b")).'
expect 0 '{refused,<<"app">>,' rabbitmqctl eval "$login"
rabbitmqctl add_user app 'a"b'
expect 0 '{ok,{user,<<"app">>,' rabbitmqctl eval "$login"
expect 0 '{refused,<<"app">>,' rabbitmqctl eval 'rabbit_access_control:check_user_pass_login(<<"app">>, <<"a">>).'
expect 64 'HTTP API' rabbitmqctl eval "${login%.}, halt()."

# A probe in a read-only container finds the data that the entry point has put on RabbitMQ's volume.
UNDERSTUDY_DATA=$1/missing RABBITMQ_MNESIA_DIR=$1/mnesia rabbitmq-diagnostics check_running

# The cluster operator probes, configures and drains a node.
expect 0 true rabbitmqctl eval 'rabbit_nodes:reached_target_cluster_size().'
rabbitmq-plugins set rabbitmq_management rabbitmq_shovel
rabbitmq-queues rebalance all
rabbitmq-upgrade await_online_quorum_plus_one -t 604800
rabbitmq-upgrade await_online_synchronized_mirror -t 604800
rabbitmq-queues check_if_node_is_mirror_sync_critical
rabbitmq-upgrade has_reached_target_cluster_size
rabbitmq-upgrade drain -t 604800
expect 69 '' rabbitmq-upgrade has_reached_target_cluster_size
expect 0 false rabbitmqctl eval 'rabbit:is_serving().'
expect 0 true rabbitmqctl eval 'rabbit:is_running().'
expect 0 'booted and running' rabbitmq-diagnostics is_running
rabbitmq-diagnostics check_running

# Ansible revives a node.
expect 0 $'maintenance_mode_status\tenabled' rabbitmqctl list_feature_flags -q
expect 0 '"is_under_maintenance":true' rabbitmq-diagnostics --formatter json status -n rabbit
rabbitmq-upgrade revive -n rabbit
expect 0 '"is_under_maintenance":false' rabbitmq-diagnostics --formatter json status -n rabbit
rabbitmq-upgrade post_upgrade

# An init script stops the node that it has provisioned, and starts it in the foreground.
expect 69 'this is node' rabbitmqctl -n rabbit@elsewhere stop
expect 64 "node's host" env UNDERSTUDY_ADMIN_URL="http://$UNDERSTUDY_ADMIN" rabbitmqctl stop
rabbitmqctl stop $pid
[ ! -e $pid ]
expect 69 'no node is running' rabbitmqctl stop
rabbitmq-server --detached >output &
rabbitmqctl wait --timeout 120 --pid $!
rabbitmqctl authenticate_user app 'a"b'
until grep -q 'Server startup complete' output; do
	((SECONDS < 300))
	sleep 0.1
done
rabbitmqctl stop_app
expect 69 stop_app rabbitmqctl status
rabbitmqctl shutdown
wait $!
