package rabbitconf

// cacheDefaultSeconds is RabbitMQ's default for auth_cache.cache_ttl.
const cacheDefaultSeconds = "15"

// http translates auth_http.* and its cache to node settings.
func (t *Translation) http(use backends) {
	for theirs, ours := range map[string]string{
		"user_path": "user-path", "vhost_path": "vhost-path", "resource_path": "resource-path", "topic_path": "topic-path",
		"http_method": "method", "ssl_options.sni": "tls-server-name",
		"ssl_options.cacertfile": "tls-ca", "ssl_options.certfile": "tls-cert", "ssl_options.keyfile": "tls-key",
	} {
		t.carry("auth_http."+theirs, "auth-http-"+ours, "")
	}
	t.carry("auth_http.request_timeout", "auth-http-request-timeout", "ms")
	t.carry("auth_http.connection_timeout", "auth-http-connection-timeout", "ms")
	if use.cached == "http" {
		t.Settings["auth-cache-seconds"] = cacheDefaultSeconds
		t.carry("auth_cache.cache_ttl", "auth-cache-seconds", "ms")
		t.carry("auth_cache.cache_refusals", "auth-cache-refusals", "")
	}
	if _, set := t.values["auth_http.ssl_options.password"]; set {
		t.block("auth_http.ssl_options.password", "store the key of auth-http-tls-key without a password")
	}
	t.tlsOptions("auth_http.ssl_options")
}

// carry gives a setting the value of a key, followed by a unit.
func (t *Translation) carry(key, setting, unit string) {
	if value, set := t.take(key, "the setting "+setting); set && value != "none" {
		t.Settings[setting] = value + unit
	}
}
