- hosts: localhost
  gather_facts: false
  collections: [community.rabbitmq]
  tasks:
    - rabbitmq_vhost: {name: shop}
    - rabbitmq_vhost: {name: small}
    - rabbitmq_user:
        user: ann
        password: secret
        update_password: always
        tags: administrator,monitoring
        permissions:
          - {vhost: shop, configure_priv: .*, write_priv: .*, read_priv: .*}
          - {vhost: /, configure_priv: ^$, write_priv: '^a\.', read_priv: .*}
        topic_permissions:
          - {vhost: shop, exchange: amq.topic, write_priv: ^a, read_priv: .*}
    - rabbitmq_user: {user: certificate, vhost: shop, read_priv: .*}
    - rabbitmq_policy: {name: short, vhost: shop, pattern: '^orders\.?', apply_to: queues, priority: 2, tags: {max-length: 10, overflow: reject-publish}}
    - rabbitmq_parameter: {component: federation-upstream, name: up, vhost: shop, value: ' {"uri": "amqp://unused.invalid", "expires": 3600000}'}
    - rabbitmq_global_parameter: {name: cluster_name, value: ' "production"'}
    - rabbitmq_vhost_limits: {vhost: shop, max_queues: 50}
    - rabbitmq_vhost_limits: {vhost: small, max_queues: 0, max_connections: 7}
    - rabbitmq_user_limits: {user: ann, max_connections: 10, max_channels: 100}
    - rabbitmq_exchange:
        {name: events, type: topic, vhost: shop, login_host: 127.0.0.1, login_port: "{{ port }}", login_user: ann, login_password: secret}
    - rabbitmq_queue:
        name: orders
        message_ttl: 60000
        dead_letter_exchange: events
        arguments: {x-queue-type: quorum}
        <<: &login {vhost: shop, login_host: 127.0.0.1, login_port: "{{ port }}", login_user: ann, login_password: secret}
    - rabbitmq_binding: {name: events, destination: orders, type: queue, <<: *login}
    - rabbitmq_binding: {name: events, destination: amq.fanout, type: exchange, routing_key: a/*.b, <<: *login}
    - rabbitmq_vhost: {name: by-http, login_host: 127.0.0.1, login_port: "{{ port }}", login_user: guest, login_password: guest} # its creator gets permissions
    - rabbitmq_policy: {name: by-http, pattern: ^x, tags: {message-ttl: 5}, <<: *login}
