package nodetest

// Definitions is a definitions file with one object of each kind, as RabbitMQ writes it.
const Definitions = `{"rabbit_version":"3.10.8","rabbitmq_version":"3.10.8","product_name":"RabbitMQ","product_version":"3.10.8",
"users":[{"name":"u1","password_hash":"Y6v15nUO0Jd+1RtrdU6UP5lnkCHGBv67VT9OObmAsLzh/eoe","hashing_algorithm":"rabbit_password_hashing_sha256","tags":["management","policymaker"],"limits":{"max-connections":5}},
 {"name":"u2","password_hash":"","hashing_algorithm":"rabbit_password_hashing_sha256","tags":"","limits":{}}],
"vhosts":[{"name":"/"},{"name":"v1","description":"d","tags":["a"],"metadata":{"description":"d","tags":["a"]}}],
"permissions":[{"user":"u1","vhost":"v1","configure":"^a","write":".*","read":""}],
"topic_permissions":[{"user":"u1","vhost":"v1","exchange":"amq.topic","write":"^a","read":".*"}],
"parameters":[{"value":{"max-connections":50,"max-queues":2},"vhost":"v1","component":"vhost-limits","name":"limits"},
 {"value":{"pattern":"^o","definition":{"max-length":10},"priority":0,"apply-to":"queues"},"vhost":"v1","component":"operator_policy","name":"op"}],
"global_parameters":[{"name":"internal_cluster_id","value":"rabbitmq-cluster-id-x"}],
"policies":[{"vhost":"v1","name":"p","pattern":"^p","apply-to":"queues","definition":{"dead-letter-exchange":"dlx","max-length":10},"priority":2}],
"queues":[{"name":"q1","vhost":"v1","durable":true,"auto_delete":false,"arguments":{"x-queue-type":"quorum","x-max-length":5}},
 {"name":"q2","vhost":"v1","durable":false,"auto_delete":true,"arguments":{}},{"name":"q3","vhost":"v1","durable":true,"auto_delete":false,"arguments":{}}],
"exchanges":[{"name":"x1","vhost":"v1","type":"topic","durable":true,"auto_delete":false,"internal":false,"arguments":{"alternate-exchange":"x2"}},
 {"name":"x2","vhost":"v1","type":"fanout","durable":true,"auto_delete":false,"internal":true,"arguments":{}}],
"bindings":[{"source":"x1","vhost":"v1","destination":"q1","destination_type":"queue","routing_key":"a.#","arguments":{}},
 {"source":"x1","vhost":"v1","destination":"x2","destination_type":"exchange","routing_key":"","arguments":{}},
 {"source":"amq.headers","vhost":"v1","destination":"q1","destination_type":"queue","routing_key":"","arguments":{"k":1,"x-match":"all"}}]}`
