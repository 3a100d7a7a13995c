package config

import "strings"

// ImageVariable is set in the container image.
const ImageVariable = "UNDERSTUDY_IMAGE"

// rabbitMQEnvironment takes the variables of RabbitMQ's image, with their meaning there, for the
// settings that no other source has given.
func (l *loader) rabbitMQEnvironment(environ []string) {
	env := map[string]string{}
	for _, v := range environ {
		name, text, _ := strings.Cut(v, "=")
		env[name] = text
	}
	has := func(key string) bool {
		_, ok := l.given[key]
		return ok
	}
	take := func(key, variable string) bool {
		if env[variable] == "" || has(key) {
			return false
		}
		l.given[key] = given{env[variable], variable}
		return true
	}
	named := take("default-vhost", "RABBITMQ_DEFAULT_VHOST")
	if has("default-user") { // the other variables describe another user
		return
	}
	named = take("default-user", "RABBITMQ_DEFAULT_USER") || named
	if !has(passKey) && !has("default-pass-file") {
		named = take(passKey, "RABBITMQ_DEFAULT_PASS") || take("default-pass-file", "RABBITMQ_DEFAULT_PASS_FILE") || named
	}
	switch user := l.given["default-user"].text; {
	case user != "" && user != guest:
		if !has(passKey) && !has("default-pass-file") {
			l.given[passKey] = given{guest, "RABBITMQ_DEFAULT_USER"}
			l.warnings = append(l.warnings,
				"RABBITMQ_DEFAULT_PASS is not set, so a new cluster's user "+user+" has the password guest, as in RabbitMQ")
		}
	case named && env[ImageVariable] != "" && !has("loopback-users"): // in the image, clients connect from other containers
		l.given["loopback-users"] = given{NoLoopbackUsers, ImageVariable}
	}
}
