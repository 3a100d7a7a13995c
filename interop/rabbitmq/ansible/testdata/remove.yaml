- hosts: localhost
  gather_facts: false
  collections: [community.rabbitmq]
  tasks:
    - rabbitmq_binding:
        name: events
        destination: orders
        type: queue
        <<: &absent {state: absent, vhost: shop, login_host: 127.0.0.1, login_port: "{{ port }}", login_user: ann, login_password: secret}
    - rabbitmq_binding: {name: events, destination: amq.fanout, type: exchange, routing_key: a/*.b, <<: *absent}
    - rabbitmq_queue: {name: orders, <<: *absent}
    - rabbitmq_exchange: {name: events, <<: *absent}
    - rabbitmq_policy: {name: by-http, <<: *absent}
    - rabbitmq_policy: {name: short, vhost: shop, state: absent}
    - rabbitmq_parameter: {component: federation-upstream, name: up, vhost: shop, state: absent}
    - rabbitmq_vhost_limits: {vhost: shop, state: absent}
    - rabbitmq_user_limits: {user: ann, state: absent}
    - rabbitmq_user: {user: certificate, state: absent}
    - rabbitmq_vhost: {name: small, state: absent}
    - rabbitmq_vhost: {name: by-http, state: absent}
