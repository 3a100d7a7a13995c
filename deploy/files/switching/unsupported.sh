#!/bin/sh
# Stands in for the scripts of RabbitMQ that have no equivalent, whether they are run or included.
echo 'Understudy has no rabbitmq-env, rabbitmq-defaults or vmware-rabbitmq:' \
	'"understudy serve --print-config" prints the settings, and "understudy help" lists the commands' >&2
exit 64
