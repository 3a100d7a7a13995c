package rabbitfile

// sections has the prefix of each Erlang application's keys in rabbitmq.conf, unless that is the
// application's name without "rabbitmq_".
var sections = map[string]string{
	"rabbit":                       "",
	"rabbitmq_auth_backend_cache":  "auth_cache.",
	"rabbitmq_auth_backend_http":   "auth_http.",
	"rabbitmq_auth_backend_ldap":   "auth_ldap.",
	"rabbitmq_auth_backend_oauth2": "auth_oauth2.",
	"rabbitmq_exchange_federation": "federation.exchanges.",
	"rabbitmq_queue_federation":    "federation.queues.",
	"amqp_client":                  "amqp_client.",
	"amqp10_client":                "amqp10_client.",
	"rabbitmq_web_dispatch":        "http_dispatch.",
}

// renamed has the keys whose names in rabbitmq.conf differ from those of their terms.
var renamed = map[string]string{
	"tcp_listeners":                     "listeners.tcp",
	"ssl_listeners":                     "listeners.ssl",
	"num_tcp_acceptors":                 "num_acceptors.tcp",
	"num_ssl_acceptors":                 "num_acceptors.ssl",
	"cluster_nodes":                     classicNodes,
	"permit_deprecated_features":        "deprecated_features.permit",
	"quorum_cluster_size":               "quorum_queue.initial_cluster_size",
	"definitions.local_path":            "definitions.local.path",
	"definitions.url":                   "definitions.https.url",
	"definitions.hashing_algorithm":     "definitions.hashing.algorithm",
	"disk_free_limit.mem_relative":      "disk_free_limit.relative",
	"management.tcp_config":             "management.tcp",
	"management.ssl_config":             "management.ssl",
	"management.ssl.ssl_opts":           "management.ssl",
	"prometheus.tcp_config":             "prometheus.tcp",
	"prometheus.ssl.ssl_opts":           "prometheus.ssl",
	"prometheus.ssl_config":             "prometheus.ssl",
	"stomp.default_user.login":          "stomp.default_user",
	"stomp.default_user.passcode":       "stomp.default_pass",
	"auth_ldap.pool_size":               "auth_ldap.connection_pool_size",
	"auth_ldap.vhost_access_query":      "auth_ldap.queries.vhost_access",
	"auth_ldap.resource_access_query":   "auth_ldap.queries.resource_access",
	"auth_ldap.topic_access_query":      "auth_ldap.queries.topic_access",
	"auth_ldap.tag_queries":             "auth_ldap.queries.tags",
	"auth_oauth2.extra_scopes_source":   "auth_oauth2.additional_scopes_key",
	"auth_oauth2.key_config.jwks_url":   "auth_oauth2.jwks_url",
	"auth_oauth2.key_config.algorithms": "auth_oauth2.algorithms",
	"auth_oauth2.key_config.cacertfile": "auth_oauth2.https.cacertfile",

	"erlang.ra.data_dir":                           "raft.data_dir",
	"erlang.osiris.data_dir":                       "stream.data_dir",
	"local_random_exchange_enabled":                "exchange_types.local_random.enabled",
	"classic_queues_enabled":                       "queue_types.classic.enabled",
	"quorum_queues_enabled":                        "queue_types.quorum.enabled",
	"stream_queues_enabled":                        "queue_types.stream.enabled",
	"quorum_relaxed_checks_on_redeclaration":       "quorum_queue.property_equivalence.relaxed_checks_on_redeclaration",
	"product_name":                                 "product.name",
	"product_version":                              "product.version",
	"log_root":                                     "log.dir",
	"log.categories":                               "log",
	"log.file.file":                                "log.file",
	"log.exchange.enabled":                         "log.exchange",
	"log.journald.enabled":                         "log.journald",
	"log.syslog.enabled":                           "log.syslog",
	"summarize_process_state_when_logged":          "log.summarize_process_state",
	"definitions.ssl_options":                      "definitions.tls",
	"management.cors_allow_origins":                "management.cors.allow_origins",
	"management.cors_max_age":                      "management.cors.max_age",
	"management.content_security_policy":           "management.csp.policy",
	"management.strict_transport_security":         "management.hsts.policy",
	"management.management_db_cache_multiplier":    "management.db_cache_multiplier",
	"management.disable_management_stats":          "management.disable_stats",
	"management.max_http_body_size":                "management.http.max_body_size",
	"management.hide_http_allow_header":            "management.http.hide_allow_header",
	"management.require_definition_json_extension": "management.definitions.require_json_extension",
	"auth_http.ssl_hostname_verification":          "auth_http.ssl_options.hostname_verification",
	"auth_http.ssl_options.server_name_indication": "auth_http.ssl_options.sni",
	"auth_oauth2.key_config.default_key":           "auth_oauth2.default_key",
}

// renamedForProtocols is like renamed, for the sections of MQTT and STOMP.
var renamedForProtocols = map[string]string{
	"tcp_config": "tcp", "ssl_config": "ssl", "cowboy_ws_opts": "ws_opts", "strict_transport_security": "hsts.policy",
}

// newerNames has the second key that RabbitMQ 4.3 accepts for a term.
var newerNames = map[string]string{"connection_max": "max_connections", "channel_max": "max_channels_per_connection"}
