package rabbitkeys

import (
	"path"
	"slices"
	"strings"

	"github.com/understudy-mq/understudy/cmd/internal/text/rabbitfile"
)

// outcome says how a key of RabbitMQ is treated.
type outcome int

const (
	applied outcome = iota // some values may still cause a finding
	ignored                // it has no meaning here
	problem                // it cannot be honoured, and the status says so
	blocker                // it cannot be honoured, and concerns security, access or data
)

// row gives the outcome for some keys.
type row struct {
	outcome outcome
	// keys are patterns, separated by spaces. * matches any text, {a,b} matches a or b, and a pattern
	// with "=" matches only that value.
	keys string
	text string // the equivalent settings, the reason, or the remedy
}

// tlsSections are the prefixes of the TLS options of RabbitMQ's listeners.
const tlsSections = "{ssl_options,management.ssl,management.listener.ssl_opts,prometheus.ssl,web_mqtt.ssl,web_stomp.ssl}"

// table has the outcome of every key. The first row that matches counts. The functions in steps
// translate the keys that are applied.
var table = []row{
	// Values that describe what Understudy does anyway.
	{ignored, "*.crl_check=false management.*disable_basic_auth=false " +
		"management.restrictions.operator_policy_changes.disabled=false " +
		"{management.cors.allow_origins,management.tcp,management.ssl,prometheus.ssl}=none " +
		"prometheus.authentication.enabled=false " +
		"prometheus.path=/metrics {proxy_protocol,reverse_dns_lookups,prevent_startup_if_node_was_reset}=false " +
		"anonymous_login_{user,pass}=guest deprecated_features.permit.*=true " +
		"queue_types.{classic,quorum,stream}.enabled=true exchange_types.local_random.enabled=true " +
		"credential_validator.validation_backend=*accept_everything log.{file,syslog,journald}=false RABBITMQ_LOGS=- " +
		"definitions.skip_if_unchanged=true event_exchange.protocol=amqp_0_9_1 " +
		"{connection_max,ranch_connection_max,vhost_max,channel_max_per_node,consumer_max_per_channel}=infinity " +
		"cluster_{queue,exchange}_limit=infinity consumer_timeout_response=close_channel " +
		"event_exchange.runtime_parameters.include_value=true",
		"Understudy behaves this way without a setting"},

	// Listeners and TLS.
	{applied, "listeners.{tcp,ssl} listeners.{tcp,ssl}.* RABBITMQ_NODE_{PORT,IP_ADDRESS}", "`amqp`, `amqps`, `extra-listeners`"},
	{applied, "ssl_options ssl_options.{certfile,keyfile,cacertfile,verify,fail_if_no_peer_cert} ssl_cert_login_from",
		"`tls-cert`, `tls-key`, `tls-ca`, `tls-require-client-cert`, `tls-login-from`"},
	{applied, "management.{tcp,ssl,listener}.{port,ip} management.listener.{ssl,ssl_opts} management.{ssl,listener.ssl_opts}.{certfile,keyfile}",
		"`admin`, `admin-tls-cert`, `admin-tls-key`, `extra-listeners`"},
	{blocker, "{management,prometheus}.listeners.{tcp,ssl}.*", "use the plugin's tcp.port or ssl.port"},
	{ignored, "listeners.startup_delay", "only a ready node serves clients"},
	{applied, tlsSections + ".versions.*", "TLS 1.2 is accepted only if it is listed, and 1.3 always; older versions are not"},
	{applied, "management.path_prefix", "`admin-path-prefix`"},
	{applied, "plugin.rabbitmq_*prometheus prometheus.tcp.{port,ip,listener} prometheus.return_per_object_metrics",
		"`metrics`, `metrics-per-object`"},
	{applied, "prometheus.ssl.{port,ip,certfile,keyfile,verify,fail_if_no_peer_cert}",
		"`metrics-tls`, `metrics-tls-cert`, `metrics-tls-key`; a blocker if the port is to require client certificates"},
	{applied, "erlang.proto_dist erlang.ssl_dist.*.{certfile,keyfile,cacertfile,verify,verify_fun*,password}",
		"`peer-tls-cert`, `peer-tls-key` and `peer-tls-ca` for `-proto_dist inet_tls`, if the nodes verify each other's certificates"},
	{applied, "proxy_protocol", "a blocker unless `proxy-protocol-from` names the load balancers"},
	{blocker, tlsSections + ".{password,cert,cacerts.*,key.*,psk_identity}",
		"give the certificate and its key as PEM files without a password"},
	{blocker, tlsSections + ".ciphers.*", "cipher suites cannot be chosen: remove the list, or end TLS at a proxy"},
	{blocker, "*.crl_check ssl_options.crl_sources.*",
		"revocation lists are not checked: use short-lived certificates, or end TLS at a proxy"},
	{applied, "management.{ssl,listener.ssl_opts}.{verify,fail_if_no_peer_cert}",
		"a blocker if the admin port is to require client certificates, which is the default with verify_peer"},
	{blocker, "prometheus.authentication.enabled",
		"the metrics port has no logins: remove the key, set `metrics` to off, and scrape /metrics on the admin port"},
	{blocker, "plugin.rabbitmq_trust_store trust_store.* ssl_cert_login_san_*",
		"client certificates need a CA in `tls-ca`, and the user's name in their subject"},
	{blocker, "RABBITMQ_{SSL,MANAGEMENT_SSL}_*FILE RABBITMQ_DEFAULT_USER_FILE",
		"RabbitMQ 4 does not read this variable either: use rabbitmq.conf"},
	{applied, "ssl_options.depth", "limits the intermediate CAs of a client's certificate"},
	{ignored, tlsSections + "." + tlsTuning + " ssl_allow_poodle_attack", "tuning of Erlang's TLS library"},
	{blocker, "{tcp,mqtt.tcp,stomp.tcp,default}_listen_options.{ip,ifaddr,bind_to_device,netns}{,.*} " +
		"distribution.listener.options.{bind_to_device,netns}",
		"the port would be open on all interfaces: give the listener its address instead"},
	{ignored, socketTuning, "tuning of Erlang's sockets"},

	// MQTT and STOMP. The keys of a plugin that is off have no effect.
	{ignored, "*{mqtt,stomp}.{proxy_protocol,sparkplug,use_http_auth,ws_opts.compress,ssl.fail_if_no_peer_cert}=false " +
		"web_*.ssl.verify=verify_none {*max_connections,web_*.ws_opts.max_frame_size}=infinity",
		"Understudy behaves this way without a setting"},
	{applied, "plugin.rabbitmq_{mqtt,stomp} {mqtt,stomp}.listeners.{tcp,ssl}{,.*}",
		"`mqtt`, `mqtts`, `stomp`, `stomps`, `extra-listeners`"},
	{applied, "plugin.rabbitmq_web_{mqtt,stomp} web_{mqtt,stomp}.{tcp,ssl}{,.listener,.ip,.port} web_stomp.port",
		"`web-mqtt`, `web-mqtts`, `web-stomp`, `web-stomps`"},
	{applied, "web_{mqtt,stomp}.allow_origins{,.*}",
		"`web-origins`, which also admits pages of the node's own host; without a list it allows all pages, as RabbitMQ does"},
	{applied, "web_{mqtt,stomp}.{ssl.certfile,ssl.keyfile,ws_path} web_stomp.ws_frame",
		"`web-tls-cert`, `web-tls-key`, `web-mqtt-path`, `web-stomp-path`, `web-stomp-frames`"},
	{applied, "{,web_}{mqtt,stomp}.proxy_protocol", "a blocker unless `proxy-protocol-from` names the load balancers"},
	{applied, "mqtt.{allow_anonymous,ignore_colons_in_username,disconnect_on_unauthorized} " +
		"{mqtt,stomp}.{default_user,default_pass,ssl_cert_login,login_timeout}", "the `mqtt-` and `stomp-` settings for logins"},
	{applied, "mqtt.{vhost,exchange,prefetch,durable_queue_type,topic_alias_maximum} mqtt.max_packet_size_{,un}authenticated " +
		"mqtt.{max_session_expiry_interval_seconds,subscription_ttl}", "the other `mqtt-` settings"},
	{applied, "stomp.default_{vhost,topic_exchange,nack_requeue} stomp.{implicit_connect,hide_server_info,trailing_lf,max_frame_size}",
		"the other `stomp-` settings"},
	{blocker, "mqtt.ssl_cert_{client_id_from,login_san_*}",
		"client ids are not compared with certificates: use {username} in topic permissions"},
	{blocker, "mqtt.sparkplug", "Sparkplug's topics get no special routing keys: adapt the AMQP bindings and topic permissions"},
	{blocker, "web_stomp.use_http_auth", "HTTP credentials are ignored: send login and passcode in the CONNECT frame"},
	{applied, "mqtt.retained_message_store=*noop", "`mqtt-ignore-retain`"},
	{problem, "{,web_}{mqtt,stomp}.max_connections", "all listeners share one limit: set `connections-max`"},
	{problem, "web_{mqtt,stomp}.ws_opts.max_frame_size", "set `mqtt-packet-bytes-max` or `stomp-frame-bytes-max` instead"},
	{problem, "web_{mqtt,stomp}.ws_opts.compress", "WebSocket messages are not compressed: remove the key"},
	{ignored, "web_{mqtt,stomp}.ws_opts{,.idle_timeout}", "MQTT's keep alive and STOMP's heart-beats find idle connections"},
	{problem, "mqtt.retained_message_store.max_{messages,size_bytes}", "retained messages have other limits: see docs/limits.md"},
	{ignored, pluginTuning, "tuning of RabbitMQ's plugins"},

	// Users and logins.
	{applied, "default_{user,pass,vhost} RABBITMQ_DEFAULT_{USER,PASS,PASS_FILE,VHOST}",
		"`default-user`, `default-pass`, `default-pass-file`, `default-vhost`"},
	{applied, "default_user_tags default_user_tags.* default_permissions.{configure,write,read}",
		"the tags and permissions of `default-user`"},
	{applied, "RABBITMQ_VHOSTS", "further vhosts of a new cluster, with all permissions for `default-user`, as in Bitnami's image"},
	{ignored, "RABBITMQ_{SECURE_PASSWORD,DAEMON_USER} RABBITMQ_UPDATE_PASSWORD={no,false}", "details of Bitnami's image"},
	{problem, "RABBITMQ_UPDATE_PASSWORD", "the password is set only in a new cluster: change it with rabbitmqctl change_password"},
	{applied, userVariables + " " + passwordVariables,
		"[Bitnami's variables](rabbitmq.md#bitnamis-variables) are applied; any other is a blocker unless it repeats the default user's login"},
	{applied, "loopback_users loopback_users.*", "`loopback-users`"},
	{applied, "auth_mechanisms.*", "EXTERNAL is offered only if it is listed; a list without PLAIN or AMQPLAIN is a blocker"},
	{blocker, "management.disable_basic_auth", "passwords always work for the HTTP API: delete the local users that must not log in"},
	{applied, "auth_{backends,cache,http,ldap,oauth2}.* management.oauth_*",
		"the `auth-` and `ldap-` settings, and the global parameters `ldap` and `oauth2`; LDAP queries are blockers"},
	{blocker, "management.{enable_uaa,uaa_*}", "RabbitMQ 4 refuses this key too: use management.oauth_enabled"},
	{blocker, "http_dispatch.auth_backends.*", "the HTTP API uses the same backends as AMQP: list them in auth_backends"},
	{blocker, "credential_validator.*", "new passwords are not checked against rules: check them before they are set, or use LDAP or OAuth 2"},
	{blocker, "default_users.*", "new vhosts get no users: put the users and their permissions into the definitions"},
	{applied, "anonymous_login_{user,pass}",
		"`mqtt-anonymous-user`, `mqtt-anonymous-pass`; also a problem, or without MQTT a blocker, because AMQP's ANONYMOUS is always guest"},
	{blocker, "management.restrictions.operator_policy_changes.disabled",
		"administrators can always change operator policies: give other users the tag policymaker instead"},
	{ignored, "{,erlang.}credentials_obfuscation.{cipher,enabled,hash,iterations} credentials_obfuscation_fallback_secret " +
		"management.credential_encryption_secret", "Understudy protects passwords in its own way"},
	{applied, "password_hashing_module", "`password-hashing`; a problem unless it is SHA-256 or SHA-512"},

	// Definitions.
	{applied, "load_definitions management.load_definitions definitions.{local.path,import_backend}", "`load-definitions`"},
	{applied, "cluster_name cluster_tags.*", "the global parameters `cluster_name` and `cluster_tags`"},
	{applied, "default_queue_type", "`default-queue-type`"},
	{blocker, "definitions.https.url", "definitions are not downloaded: fetch the file before the start, and set `load-definitions`"},
	{problem, "definitions.skip_if_unchanged",
		"definitions are loaded again only if they have changed: use `understudy definitions import`"},
	{ignored, "definitions.hashing.algorithm management.definitions.require_json_extension definitions.tls." +
		clientOptions, "details of how RabbitMQ loads definitions"},
	{blocker, "default_policies.*", "new vhosts get no operator policies: put the policies into the definitions"},
	{blocker, "amqp{,10}_client.ssl_options{,.*}", "shovels and federation links have no default TLS options: put them into each URI"},
	{blocker, "amqp1_0.{default_user,default_vhost}", "RabbitMQ 4 refuses this key too: let AMQP 1.0 clients log in and name their vhost"},
	{problem, "amqp1_0.*", "RabbitMQ 4 refuses this key too: remove it"},
	{blocker, "shovel.shovels", "there are no static shovels: put them into the definitions as dynamic ones"},

	// Limits and messages.
	{applied, "heartbeat channel_max max_channels_per_connection frame_max", "`heartbeat-seconds`, `channel-max`, `frame-max`"},
	{applied, "{,ssl_}handshake_timeout", "`handshake-timeout`, `tls-handshake-timeout`"},
	{applied, "consumer_timeout", "`consumer-timeout-seconds`"},
	{problem, "consumer_timeout_response", "a timeout closes the channel: set `quorum-timeout-releases`"},
	{applied, "max_message_size", "`max-message-bytes`"},
	{applied, "connection_max max_connections ranch_connection_max", "`connections-max`"},
	{applied, "vm_memory_high_watermark.{relative,absolute} total_memory_available_override_value", "`memory-high`, `memory-high-bytes`"},
	{applied, "disk_free_limit.{relative,absolute}", "`disk-free-min`"},
	{applied, "message_interceptors.incoming.set_header_timestamp.overwrite plugin.rabbitmq_message_timestamp", "`incoming-timestamps`"},
	{problem, "channel_interceptor{.,_}priorities.*", "there are no channel interceptors: remove the key"},
	{blocker, "*message_interceptors.*", "only the time of arrival can be added to messages: let the publishers set other headers"},
	{problem, "default_limits.* channel_max_per_node cluster_{queue,exchange}_limit vhost_max runtime_parameters.limits.*",
		"there is no such limit: set limits on vhosts or users"},
	{problem, "consumer_max_per_channel session_max_per_connection link_max_per_session " +
		"management.{http.max_body_size,login_session_timeout} {management,prometheus}.{tcp,ssl}.max_connections " +
		"stomp.max_frame_size_unauthenticated consumer_disconnected_timeout channel_tx_message_max stomp.max_prefetch_count " +
		"mqtt.max_{topic_filters,user_properties}_per_packet management.polling_consumer.max_{messages,payload_bytes} " +
		"policies.max_{name_length,definition_size} runtime_parameters.global.max_{name_length,value_size}",
		"this limit is fixed: remove the key"},
	{applied, "default_consumer_prefetch.{true,false}", "`default-consumer-prefetch`; a global one is a problem, and applies to each consumer"},
	{problem, "{queue_types,exchange_types}.* deprecated_features.permit.*", "features cannot be turned off: remove the key"},
	{applied, "quorum_queue.property_equivalence.relaxed_checks_on_redeclaration", "`quorum-relaxed-checks`"},
	{applied, "shovel.topology.predeclared", "`shovel-predeclared`"},
	{problem, "RABBITMQ_VM_MEMORY_HIGH_WATERMARK", "RabbitMQ 4 does not read this variable either: set `memory-high`"},

	// Clusters and storage.
	{applied, "cluster_formation.{peer_discovery_backend,classic_config.nodes*,target_cluster_size_hint} " +
		"cluster_formation.k8s.{ordinal_start,seed_node,hostname_suffix,service_name} cluster_formation.dns.hostname " +
		"cluster_formation.consul.{host,port,scheme,acl_token,cluster_name,deregister_after} " +
		"cluster_formation.consul.svc{,_addr,_addr_auto,_addr_nic,_addr_use_nodename,_id,_port,_ttl,_tags,_tags.*,_meta,_meta.*} " +
		"cluster_formation.consul.ssl_options.{cacertfile,certfile} " +
		"distribution.listener.{interface,port_range.min} RABBITMQ_{NODENAME,USE_LONGNAME,DIST_PORT,CLUSTER_NODE_NAME}",
		"`peer`, and the discovery of nodes, unless `cluster` or `join` is set; the backends for AWS and etcd are blockers"},
	{applied, "quorum_queue.member_placement_tag node_tags{,.*}", "`zone` is the value of the placement tag; other tags are a problem"},
	{applied, "cluster_formation.registration.enabled", "with `false`, a node only reads from Consul, and an orchestrator must register it"},
	{ignored, discoveryDetails, "details of RabbitMQ's peer discovery"},
	{applied, "RABBITMQ_{ERLANG,ERL}_COOKIE{,_FILE} erlang.{setcookie,cookie}",
		"`peer-secret`, also from the file .erlang.cookie; a blocker if a cluster has neither a cookie nor certificates"},
	{applied, "RABBITMQ_MNESIA_{BASE,DIR}", "searched for RabbitMQ's data; a blocker unless `data` is inside"},
	{blocker, "{raft,stream}.data_dir RABBITMQ_{QUORUM,STREAM}_DIR",
		"all data is in one directory: put `data` on the volume, and remove the key"},
	{blocker, "prevent_startup_if_node_was_reset",
		"a single node starts even if its data directory was emptied: check the volume before the start"},
	{ignored, storageTuning, "Understudy replicates and stores all queues in its own way"},

	// Logs and monitoring.
	{problem, "log.{console,file,default,exchange}.level=[!<=>]*", "a level cannot have an operator: name the lowest level to log"},
	{applied, "log.{console,file,default}.level log.{console,file}.formatter", "`log-level`, `log-format`"},
	{applied, "log.exchange log.exchange.level event_exchange.vhost", "`log-exchange`, `log-exchange-level`, `event-exchange-vhost`"},
	{problem, "log.{file,dir,syslog,journald,*.file} management.http_log_dir http_dispatch.access_log_dir RABBITMQ_{LOGS,LOG_BASE}",
		"the log goes only to standard error: collect it there"},
	{ignored, logLayout, "layout and categories of RabbitMQ's log"},
	{problem, "event_exchange.protocol", "events have the headers of AMQP 0-9-1: read those"},
	{blocker, "event_exchange.runtime_parameters.include_value", "events show parameters' values: restrict their readers"},
	{problem, "prometheus.path *.filter_aggregated_queue_metrics_pattern", "/metrics covers all queues: change the job in Prometheus"},
	{problem, "management.{cors,csp,hsts,headers}.* management.http.hide_allow_header web_{mqtt,stomp}.hsts.policy", "HTTP headers are fixed: set them in a proxy"},
	{problem, "reverse_dns_lookups product.{name,version} motd_file RABBITMQ_{PRODUCT_*,MOTD_FILE}",
		"this information is not shown: remove the key"},
	{ignored, "collect_statistics{,_interval} management_agent.disable_metrics_collector " +
		"management.{rates_mode,sample_retention_policies.*,disable_stats," +
		"enable_queue_totals,db_cache_multiplier,delegate_count,require_auth_for_api_reference}", "tuning of RabbitMQ's management plugin"},

	// Plugins. Those in api.BuiltInPlugins are always on.
	{problem, "plugin.rabbitmq_stream{,_management}", "there is no stream protocol: use streams over AMQP, and disable the plugin"},
	{problem, "stream.*", "there is no stream protocol: remove the key"},
	{problem, "tracing.*", "traces are not written to files: consume the firehose"},
	{ignored, "plugin.rabbitmq_auth_backend_{cache,http,ldap,oauth2,internal_loopback} plugin.oauth2_client", "auth_backends selects the backends"},
	{problem, "RABBITMQ_COMMUNITY_PLUGINS", "no plugin is downloaded: check that the plugins are built in, and remove the variable"},
	{applied, "plugin.*", "built-in plugins are always on; any other is a problem"},

	// The runtime.
	{applied, "RABBITMQ_{CONFIG_FILE,CONFIG_FILES,ADVANCED_CONFIG_FILE,CONF_ENV_FILE,ENABLED_PLUGINS,ENABLED_PLUGINS_FILE,SERVER_*_ARGS}",
		"read as in RabbitMQ"},
	{blocker, "rabbitmq-env.conf", "only assignments are read, and no command is run: write NAME=VALUE"},
	{blocker, "erlang.{config,args_file}", "this file is not read: move its settings to advanced.config"},
	{ignored, advancedTuning, "tuning that only advanced.config has"},
	{problem, "server_properties{,.*} trace_vhosts{,.*}", "this term has no equivalent: remove it"},
	{blocker, "erlang.{ssl.protocol_version,public_key.*}", "Erlang's TLS library is not used: set ssl_options instead"},
	{ignored, runtimeTuning, "tuning of Erlang's runtime and processes"},
	{ignored, runtimeVariables, "details of Erlang's runtime, and of images"},
	{ignored, addressVariables, "RabbitMQ does not read these addresses either"},
	{problem, toleratedKeys, "it is unknown here, and is not applied: check that it neither restricts access nor places data, and remove it"},
}

// The outcomes of keys that the table does not have.
var (
	unknownKey  = row{outcome: blocker, text: "RabbitMQ 4.4 has no such key: correct it, or remove it"}
	unknownTerm = row{outcome: blocker, text: "this term has no known equivalent, and may restrict access: write it as in rabbitmq.conf, or remove it"}
	encrypted   = row{outcome: blocker, text: "encrypted values cannot be read: give the plain value, for example as $(VARIABLE)"}
)

// rowOf returns the row for an entry.
func rowOf(e entry) row {
	i := slices.IndexFunc(table, func(r row) bool { return matches(r.keys, e) })
	switch {
	case i >= 0 && table[i].outcome == applied && strings.HasPrefix(e.Value, rabbitfile.Encrypted):
		return encrypted
	case i >= 0:
		return table[i]
	case !e.Term:
		return unknownKey
	}
	return unknownTerm
}

// Known reports whether rabbitmq.conf has a key.
func Known(key string) bool { return rowOf(entry{Key: key}) != unknownKey }

// matches reports whether an entry matches one of the patterns; see row.keys.
func matches(patterns string, e entry) bool {
	for pattern := range strings.FieldsSeq(patterns) {
		key, value, valued := strings.Cut(pattern, "=")
		if (!valued || glob(value, e.Value)) && glob(key, e.Key) {
			return true
		}
	}
	return false
}

func glob(pattern, text string) bool {
	before, rest, hasChoices := strings.Cut(pattern, "{")
	if !strings.ContainsAny(before, `*?[\`) && (!strings.HasPrefix(text, before) || !hasChoices) {
		return text == pattern // saves the work below for most patterns
	}
	if !hasChoices {
		plain := func(s string) string { return strings.ReplaceAll(s, "/", "\x00") } // in a path, * would stop at a slash
		ok, _ := path.Match(plain(pattern), plain(text))                             // a malformed pattern matches nothing
		return ok
	}
	choices, after, _ := strings.Cut(rest, "}")
	return slices.ContainsFunc(strings.Split(choices, ","), func(choice string) bool { return glob(before+choice+after, text) })
}
