package rabbitconf

import (
	"errors"
	"strings"

	"github.com/understudy-mq/understudy/cmd/internal/access/identity/ldap"
	"github.com/understudy-mq/understudy/cmd/internal/host/certs"
)

// Secrets returns the global parameters by name, with their secrets.
func (t *Translation) Secrets() map[string]string {
	values := map[string]string{}
	for name, value := range t.secrets {
		values[name] = string(value)
	}
	return values
}

// Directory returns the translated LDAP settings, with the bind password of RabbitMQ's file.
func (t *Translation) Directory() ldap.Settings {
	return ldap.Settings{
		Servers:  strings.FieldsFunc(t.Settings["ldap-servers"], func(r rune) bool { return r == ',' }),
		TLS:      certs.Files{CA: t.Settings["ldap-tls-ca"], Cert: t.Settings["ldap-tls-cert"], Key: t.Settings["ldap-tls-key"]},
		BindDN:   t.Settings["ldap-bind-dn"],
		Password: t.bindPassword,
	}
}

func (t *Translation) bindPassword() (string, error) {
	for _, prefix := range []string{"auth_ldap.dn_lookup_bind", "auth_ldap.other_bind"} {
		password := t.values[prefix+".password"]
		if t.values[prefix+".user_dn"] == t.Settings["ldap-bind-dn"] && password != "" && !strings.HasPrefix(password, "encrypted:") {
			return password, nil
		}
	}
	return "", errors.New("rabbitmq.conf has no plain password for the account that searches the directory: add it to a copy of the file")
}
