- hosts: localhost
  gather_facts: false
  collections: [community.rabbitmq]
  tasks:
    - rabbitmq_plugin: {names: rabbitmq_management}
    - rabbitmq_feature_flag: {name: quorum_queue}
