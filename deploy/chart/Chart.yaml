apiVersion: v2
name: understudy
description: A replicated AMQP message broker with resumable sessions and a standby cluster
type: application
version: 0.1.0
kubeVersion: ">=1.28.0-0"
home: https://github.com/understudy-mq/understudy
