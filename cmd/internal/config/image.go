package config

import (
	"strings"

	"github.com/understudy-mq/understudy/cmd/internal/text/rabbitfile"
)

// ImageVariable is an environment variable that the container image sets, so that a node knows that
// it runs there.
const ImageVariable = "UNDERSTUDY_IMAGE"

// rabbitMQEnvironment applies the environment variables of RabbitMQ's container image to the
// corresponding settings, unless those are set in another way. It is for nodes that do not read the
// rest of RabbitMQ's configuration.
func (l *loader) rabbitMQEnvironment(environ []string) {
	env := map[string]string{}
	for _, v := range environ {
		name, text, _ := strings.Cut(v, "=")
		env[name] = text
	}
	unread := []string{"RABBITMQ_CONFIG_FILE", "RABBITMQ_NODE_PORT", "RABBITMQ_USERNAME", "RABBITMQ_PASSWORD", "RABBITMQ_ERLANG_COOKIE"}
	for _, name := range append(unread, rabbitfile.ArgumentVariables...) {
		if env[name] != "" {
			l.warnings = append(l.warnings, name+" is not read: set "+Variable("rabbitmq-config")+"=true to apply it")
		}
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
