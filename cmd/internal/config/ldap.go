package config

import (
	"fmt"

	"github.com/understudy-mq/understudy/cmd/internal/access/identity/ldap"
	"github.com/understudy-mq/understudy/cmd/internal/host/certs"
)

// LDAP returns this node's settings for connecting to its LDAP servers.
func (c Config) LDAP() ldap.Settings {
	return ldap.Settings{
		Servers: list(c.LDAPServers), BindDN: c.LDAPBindDN, Password: c.ldapPassword,
		TLS: certs.Files{CA: c.LDAPTLSCA, Cert: c.LDAPTLSCert, Key: c.LDAPTLSKey},
	}
}

// bindsAsInRabbitMQ reports whether the password of --ldap-bind-dn is in RabbitMQ's configuration.
func (c Config) bindsAsInRabbitMQ() bool {
	t := c.RabbitMQ.Translated
	return t != nil && c.LDAPBindPasswordFile == "" && t.Settings["ldap-bind-dn"].Text != ""
}

func (c Config) ldapPassword() (string, error) {
	if c.bindsAsInRabbitMQ() {
		return c.RabbitMQ.Translated.Logins.Directory().Password()
	}
	password, err := passwordIn(c.LDAPBindPasswordFile)
	if err != nil {
		return "", fmt.Errorf("--ldap-bind-password-file: %w", err)
	}
	return password, nil
}

func (c Config) checkLDAP(f *Faults) {
	for _, url := range list(c.LDAPServers) {
		if err := ldap.CheckURL(url); err != nil {
			f.add("ldap-servers", "%v", err)
		}
	}
	if c.LDAPServers == "" && c.LDAPBindDN+c.LDAPBindPasswordFile+c.LDAPTLSCA+c.LDAPTLSCert != "" {
		f.add("ldap-servers", "is required by the other --ldap settings")
	}
	if (c.LDAPBindDN == "") != (c.LDAPBindPasswordFile == "") && !c.bindsAsInRabbitMQ() {
		f.add("ldap-bind-dn", "must be set together with --ldap-bind-password-file")
	}
	if (c.LDAPTLSCert == "") != (c.LDAPTLSKey == "") {
		f.add("ldap-tls-cert", "must be set together with --ldap-tls-key")
	}
}
