package config

import (
	"fmt"
	"os"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/understudy-mq/understudy/cmd/internal/text/safetext"
)

// A text setting counts as a secret unless its kind or its name is listed here.
var (
	publicKinds = strings.Fields("choice sampling address addresses listener optional members networks backends hosts floors names origins sites")
	publicNames = strings.Fields(`zone site-name default-user default-vhost event-exchange-vhost admin-path-prefix ldap-bind-dn
		auth-http-tls-server-name mqtt-vhost mqtt-exchange mqtt-anonymous-user stomp-vhost stomp-topic-exchange stomp-anonymous-user
		web-mqtt-path web-stomp-path replication-on-loss backup-s3-region restore-at restore-backup recover-from host-name`)
	urlKinds  = strings.Fields("url urls ldap-urls listeners")
	urlNames  = strings.Fields("witness backup-to restore-from")
	pathKinds = strings.Fields("path tokens")
)

// The settings of these kinds and names are expected to differ between nodes, or matter only at a
// node's first start.
var (
	individualKinds = strings.Fields("path tokens address listener optional listeners")
	individualNames = strings.Fields(`node-id zone weight role cluster join groups standby link-seed link-source default-user default-pass
		default-vhost skip-refused encryption-key-command host-name`)
)

// setting is a field of a Config.
type setting struct {
	name, kind string
	value      reflect.Value
}

// settings returns the settings of c. Setting their values changes c.
func (c *Config) settings() (all []setting) {
	for _, group := range reflect.ValueOf(c).Elem().Fields() {
		for field, value := range group.Fields() {
			if name := field.Tag.Get("yaml"); name != "-" {
				all = append(all, setting{name, field.Tag.Get("as"), value})
			}
		}
	}
	return all
}

// shown returns the value without secrets. A path is shown only if it exists, because people paste
// keys and tokens where their files belong.
func (s setting) shown() string {
	text := fmt.Sprint(s.value)
	switch {
	case s.value.CanFloat():
		return strconv.FormatFloat(s.value.Float(), 'f', -1, 64)
	case s.value.CanInt(), s.value.CanUint(), s.value.Kind() == reflect.Bool, text == "":
		return text
	case slices.Contains(publicKinds, s.kind), slices.Contains(publicNames, s.name), s.isURL():
		return safetext.Hosts(text)
	case slices.Contains(pathKinds, s.kind):
		if _, err := os.Stat(text); err == nil {
			return text
		}
	}
	return safetext.Hidden
}

func (s setting) isURL() bool {
	text := s.value.String()
	return (slices.Contains(urlKinds, s.kind) || slices.Contains(urlNames, s.name)) &&
		strings.Contains(text, "://") && !strings.ContainsAny(text, " \t\n")
}

// Comparable returns the values, without secrets, of the settings that are normally the same on all
// nodes of a cluster.
func (c Config) Comparable() map[string]string {
	values := map[string]string{}
	for _, s := range c.settings() {
		if !slices.Contains(individualKinds, s.kind) && !slices.Contains(individualNames, s.name) {
			values[s.name] = s.shown()
		}
	}
	return values
}

var (
	secretVariable = regexp.MustCompile(`(?i)pass|secret|token|key|cookie|credential|headers`)
	urlSecret      = regexp.MustCompile(`://(?:[^/:]*:)?([^/]*)@|[?&][^=&]*=([^&,]*)`)
)

// Secrets returns the secrets in the settings, in the files that they name and in the environment,
// so that they can be removed from errors in which another server has repeated them.
func (c Config) Secrets(environ []string) (secrets []string) {
	addWithParts := func(text string) {
		secrets = append(secrets, strings.TrimSpace(text))
		secrets = append(secrets, strings.FieldsFunc(text, func(r rune) bool { return strings.ContainsRune(" \t\r\n:,=", r) })...)
	}
	for _, s := range c.settings() {
		switch text := s.value.String(); {
		case s.shown() == safetext.Hidden:
			secrets = append(secrets, text)
		case s.isURL():
			for _, match := range urlSecret.FindAllStringSubmatch(text, -1) {
				secrets = append(secrets, match[1:]...)
			}
		case strings.HasSuffix(s.name, "-file") && regular(text):
			content, _ := ReadFile(text) // the node cannot have used an unreadable file
			for line := range strings.Lines(content) {
				if !strings.HasPrefix(line, "# ") {
					addWithParts(line)
				}
			}
		}
	}
	if password, err := c.rabbitMQBindPassword(); err == nil {
		secrets = append(secrets, password)
	}
	for _, variable := range environ {
		if name, text, _ := strings.Cut(variable, "="); secretVariable.MatchString(name) && !regular(text) {
			addWithParts(text)
		}
	}
	return secrets
}

// rabbitMQBindPassword returns the LDAP password in RabbitMQ's configuration, or "".
func (c Config) rabbitMQBindPassword() (string, error) {
	if !c.bindsAsInRabbitMQ() {
		return "", nil
	}
	return c.ldapPassword()
}
