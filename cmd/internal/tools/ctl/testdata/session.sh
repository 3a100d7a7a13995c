#!/bin/bash
# Prints the transcript of a session with RabbitMQ's tools: each command line, its standard output
# and its exit code. rabbitmq.txt is the transcript of RabbitMQ 4.2.5.
#
# It needs a new node, named $NODE and with the AMQP port $PORT. The node has one connection, named
# "worker", with the consumer "tag" on the durable queue "live". Filters remove what depends on the
# broker: the order of rows, versions and sizes.
set -u -f -o pipefail
export LC_ALL=C.UTF-8

cat >definitions.json <<'END'
{"queues": [{"vhost": "shop", "name": "orders", "durable": true, "auto_delete": false,
             "arguments": {"x-max-length": 10, "x-dead-letter-exchange": "dlx", "x-queue-type": "classic"}}],
 "exchanges": [{"vhost": "shop", "name": "events", "type": "topic", "durable": true, "auto_delete": false, "arguments": {}}],
 "bindings": [{"vhost": "shop", "source": "events", "destination": "orders", "destination_type": "queue",
               "routing_key": "a.#", "arguments": {"k": ["é", 1.5, true, {"a": "b"}]}}]}
END

# eventually repeats a command until it succeeds: RabbitMQ imports and closes in the background.
eventually() {
	for _ in {1..600}; do eval "$1" >/dev/null && return; sleep 0.1; done
	return 1
}

while IFS= read -r -u 3 line; do
	[ -n "$line" ] || continue
	echo "\$ $line"
	eval "$line" 2>>errors </dev/null || echo "exit $?"
done 3<<'END' | sed -E "s/<${NODE}[.0-9]+>/<PID>/g; s/$NODE/NODE/g; s/\b$PORT\b/PORT/g"
rabbitmqctl add_user ann secret
rabbitmqctl add_user ann other
rabbitmqctl -q add_user bob ''
rabbitmqctl add_user cy --pre-hashed-password kI3GCqW5JLMJa4iX1lo7X4D6XbYqlLgxIs30+P6tENUV2POR --formatter json
rabbitmqctl authenticate_user cy test12
rabbitmqctl authenticate_user ann other
rabbitmqctl set_user_tags ann administrator monitoring
echo from:stdin | rabbitmqctl change_password ann
rabbitmqctl -q authenticate_user -- ann from:stdin
rabbitmqctl clear_password cy
rabbitmqctl authenticate_user cy test12
rabbitmqctl change_password nobody x
rabbitmqctl set_user_tags nobody x
rabbitmqctl list_users
rabbitmqctl --formatter=json list_users
rabbitmqctl list_users -s
rabbitmqctl --no-table-headers -n "$NODE" list_users -t 30
rabbitmqctl delete_user cy --formatter json
rabbitmqctl delete_user cy

rabbitmqctl add_vhost shop --description 'the shop' --tags a,b --default-queue-type quorum
rabbitmqctl add_vhost shop
rabbitmqctl add_vhost 'a/b c%'
rabbitmqctl set_vhost_tags 'a/b c%' x y
rabbitmqctl update_vhost_metadata 'a/b c%' -d odd --default-queue-type classic
rabbitmqctl update_vhost_metadata nope --description x
rabbitmqctl enable_vhost_deletion_protection shop
rabbitmqctl delete_vhost shop
rabbitmqctl -q list_vhosts name description tags default_queue_type protected_from_deletion cluster_state | grep -v ^/ | sort
rabbitmqctl disable_vhost_deletion_protection shop
rabbitmqctl list_vhosts name tracing --formatter csv | sort
rabbitmqctl list_vhosts nope
rabbitmqctl delete_vhost 'a/b c%'
rabbitmqctl delete_vhost nope

rabbitmqctl list_permissions -p shop
rabbitmqctl list_permissions -p shop --formatter json
rabbitmqctl set_permissions -p shop ann '^a\.' .* ''
rabbitmqctl set_permissions -p nope ann a b c
rabbitmqctl set_permissions --vhost shop nobody a b c
rabbitmqctl set_permissions -p shop ann '(' b c
rabbitmqctl set_permissions_globally bob a b c
rabbitmqctl list_permissions --vhost=shop
rabbitmqctl list_permissions -p nope
rabbitmqctl clear_permissions -p shop bob
rabbitmqctl clear_permissions nobody
rabbitmqctl list_user_permissions bob
rabbitmqctl list_user_permissions nobody
rabbitmqctl set_topic_permissions -p shop ann amq.topic a b
rabbitmqctl list_topic_permissions -p shop
rabbitmqctl list_user_topic_permissions ann
rabbitmqctl clear_topic_permissions -p shop ann amq.topic
rabbitmqctl list_user_topic_permissions ann --formatter json

rabbitmqctl list_user_limits --user ann
rabbitmqctl set_user_limits ann '{"max-connections":5,"max-channels":7}'
rabbitmqctl set_user_limits ann '{"max-channels":1,"x":5}'
rabbitmqctl set_user_limits nobody '{"max-channels":5}'
rabbitmqctl list_user_limits --global
rabbitmqctl clear_user_limits ann max-channels
rabbitmqctl list_user_limits --user ann
rabbitmqctl clear_user_limits ann all
rabbitmqctl list_vhost_limits -p shop
rabbitmqctl set_vhost_limits -p shop '{"max-connections":5,"max-queues":-1}'
rabbitmqctl -q -p shop list_vhost_limits
rabbitmqctl set_vhost_limits -p shop '{"max-queues":9}'
rabbitmqctl set_vhost_limits -p shop '{"x":9}'
rabbitmqctl list_vhost_limits --global
rabbitmqctl clear_vhost_limits -p shop

rabbitmqctl set_parameter -p shop federation-upstream up '{"uri":"amqp://unused.invalid","expires":1000}'
rabbitmqctl set_parameter -p shop nope up '{}'
rabbitmqctl list_parameters -p shop
rabbitmqctl list_parameters
rabbitmqctl clear_parameter -p shop federation-upstream up
rabbitmqctl clear_parameter -p shop federation-upstream up
rabbitmqctl set_global_parameter g '{"b":1,"a":[1,"<x>"]}'
rabbitmqctl set_cluster_name prod
rabbitmqctl list_global_parameters | grep -v 'cluster_id\|cluster_tags' | sort
rabbitmqctl clear_global_parameter g
rabbitmqctl clear_global_parameter g
rabbitmqctl --priority -2 set_policy -p shop ttl '^o\.?' '{"message-ttl":1000,"max-length":5}' --apply-to queues
rabbitmqctl set_policy -p shop bad . '{"nope":1}'
rabbitmqctl set_policy -p shop bad . '{'
rabbitmqctl set_policy -p nope bad . '{"max-length":1}'
rabbitmqctl list_policies -p shop
rabbitmqctl list_policies -p shop --formatter json
rabbitmqctl clear_policy -p shop nope
rabbitmqctl set_operator_policy -p shop op . '{"max-length":1}'
rabbitmqctl list_operator_policies -p shop

rabbitmqctl import_definitions definitions.json
eventually 'rabbitmqctl -q list_bindings -p shop | grep events'
rabbitmqctl import_definitions nope.json
rabbitmqctl export_definitions out.json && grep -c '"routing_key":"a.#"' out.json
rabbitmqctl export_definitions - | cut -c1
rabbitmqctl list_queues -p shop
rabbitmqctl list_queues -p shop -t 5 name durable auto_delete arguments policy operator_policy effective_policy_definition pid exclusive messages_ready consumers state type
rabbitmqctl list_queues -p shop name,arguments,policy,effective_policy_definition,exclusive_consumer_tag --formatter json
rabbitmqctl list_queues -qs --local name messages_unacknowledged consumers policy
rabbitmqctl list_queues -p nope --formatter json
rabbitmqctl list_exchanges -p shop name type durable auto_delete internal arguments policy | grep -v 'amq\.[fqsr]' | sort
rabbitmqctl list_bindings -p shop
rabbitmqctl purge_queue -p shop orders
rabbitmqctl purge_queue -p shop nope
rabbitmqctl delete_queue live --if-unused
rabbitmqctl delete_queue -p shop orders -e -u
rabbitmqctl delete_queue -p shop orders
rabbitmqctl clear_policy -p shop ttl
rabbitmqctl clear_operator_policy -p shop op

rabbitmqctl list_connections pid user vhost peer_host port ssl state channels protocol auth_mechanism
rabbitmqctl list_connections peer_host protocol --formatter json
rabbitmqctl list_connections -q client_properties | grep -o '{"connection_name","[a-z]*"}'
rabbitmqctl list_channels
rabbitmqctl list_channels connection number vhost transactional confirm prefetch_count
rabbitmqctl list_consumers
rabbitmqctl close_all_connections -p shop why
rabbitmqctl close_all_user_connections ann why
rabbitmqctl close_connection "$(rabbitmqctl -s list_channels connection)" why
eventually '! rabbitmqctl -s list_connections | grep guest'
rabbitmqctl list_connections
rabbitmqctl close_all_connections --global why

rabbitmqctl status | grep -oE '^(Status of.*|Runtime|OS PID:|OS: .*|Is under.*|RabbitMQ version: 4|Node name.*|Alarms|Total memory used:|Free disk space:|.* count: .*|.*protocol: amqp.*)'
rabbitmq-diagnostics status --formatter json | grep -oE '"(rabbitmq_version":"4|is_under_maintenance":false|alarms":\[\]|queue_count":1)' | sort
rabbitmqctl cluster_status | sed -n '1,4p; /^Disk Nodes/,/^Versions/p; /^Maintenance/,/^Listeners/p'
rabbitmqctl cluster_status --formatter json | grep -oE '"(running_nodes|disk_nodes|partitions)":[^,]*' | sort
rabbitmqctl version | cut -c1-2
rabbitmqctl await_startup
rabbitmqctl wait -q --pid $$
rabbitmqctl await_online_nodes 1
rabbitmqctl list_feature_flags | grep -E '^(List|name|user_limits)'
rabbitmqctl enable_feature_flag quorum_queue
rabbitmqctl enable_feature_flag all
rabbitmqctl enable_feature_flag nope
rabbitmqctl node_health_check
rabbitmq-diagnostics ping
rabbitmq-diagnostics -q ping
rabbitmq-diagnostics check_running
rabbitmq-diagnostics check_running --formatter json
rabbitmq-diagnostics is_running
rabbitmq-diagnostics is_booting --formatter json
rabbitmq-diagnostics check_local_alarms
rabbitmq-diagnostics check_alarms -s
rabbitmq-diagnostics alarms
rabbitmq-diagnostics check_port_connectivity | grep -oE '^(Testing.*|Successfully connected to ports)'
rabbitmq-diagnostics check_port_listener "$PORT"
rabbitmq-diagnostics check_port_listener 1
rabbitmq-diagnostics check_protocol_listener amqp
rabbitmq-diagnostics check_protocol_listener mqtt
rabbitmq-diagnostics check_virtual_hosts
rabbitmq-diagnostics check_certificate_expiration --within 2 --unit days
rabbitmq-diagnostics check_if_metadata_store_is_initialized
rabbitmq-diagnostics listeners | grep 'Asking\|amqp'
rabbitmq-diagnostics server_version | cut -d. -f1

rabbitmq-plugins list -E -m 'management$'
rabbitmq-plugins list 'rabbitmq_management$' | sed 's/ 4\..*//'
rabbitmq-plugins enable rabbitmq_management | grep -v '^  '
rabbitmq-plugins enable nope
rabbitmq-plugins disable rabbitmq_mqtt | grep -v '^  '
rabbitmq-plugins is_enabled rabbitmq_management rabbitmq_federation
rabbitmq-plugins is_enabled rabbitmq_mqtt

rabbitmqctl
rabbitmqctl frobnicate
rabbitmqctl add_user
rabbitmqctl delete_user ann bob
rabbitmqctl list_users --nope
rabbitmqctl list_queues -t soon
rabbitmqctl -n other delete_user ann
rabbitmqctl --dry-run delete_user ann
rabbitmqctl list_users -s

rabbitmqctl set_vm_memory_high_watermark 0
eventually '! rabbitmq-diagnostics check_local_alarms'
rabbitmqctl set_vm_memory_high_watermark absolute 64GB
eventually 'rabbitmq-diagnostics check_local_alarms'
rabbitmqctl set_vm_memory_high_watermark 1.5
rabbitmqctl set_vm_memory_high_watermark absolute
rabbitmqctl set_vm_memory_high_watermark absolute lots
rabbitmqctl set_vm_memory_high_watermark 0.5 0.6
rabbitmqctl set_disk_free_limit 1000000GB
eventually '! rabbitmq-diagnostics check_local_alarms'
rabbitmqctl set_disk_free_limit mem_relative 0.0
eventually 'rabbitmq-diagnostics check_local_alarms'
rabbitmqctl set_disk_free_limit much
rabbitmqctl set_log_level warning
rabbitmqctl set_log_level loud
rabbitmqctl stop_app
rabbitmqctl stop_app
rabbitmq-diagnostics -q ping
rabbitmq-diagnostics check_running
rabbitmq-diagnostics is_running
rabbitmqctl -n "$NODE" start_app
rabbitmqctl start_app
END
