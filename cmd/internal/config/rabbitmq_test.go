package config

import (
	"regexp"
	"strings"
	"testing"

	"github.com/spf13/pflag"

	"github.com/understudy-mq/understudy/cmd/internal/testing/manual"
)

func TestRabbitMQsFileIsAnsweredWithTheEquivalents(t *testing.T) {
	_, err := Load(pflag.NewFlagSet("", pflag.ContinueOnError), "testdata/rabbitmq.conf", nil)
	if err == nil {
		t.Fatal("it is taken")
	}
	for _, want := range []string{
		"this is RabbitMQ's file", "load-definitions: '/etc/rabbitmq/definitions.json'", "disk-free-min: '2GB'", "memory-high: '0.6'",
		"prometheus.tcp.port = 15692\n      metrics: ':15692'", "stream.listeners.tcp.1 = 5552\n      there is no equivalent",
	} {
		if !strings.Contains(err.Error(), want) {
			t.Errorf("no %q in:\n%v", want, err)
		}
	}
	for line, want := range map[string]string{
		"loopback_users = none":        "loopback-users: 'none'",
		"loopback_users.guest = false": "loopback-users: 'none'",
		"listeners.tcp.default = 5673": "amqp: ':5673'",
		"default_user = it's":          "default-user: 'it''s'",
		"default_pass = secret":        "default-pass: '...'",
		"auth_ldap.servers.1 = a\nauth_ldap.other_bind.user_dn = cn=a\nauth_ldap.other_bind.password = secret": "ldap-servers: 'ldap://a:389'",
		"auth_oauth2.issuer = https://a\nmanagement.oauth_client_secret = secret":                              `"issuer": "https://a"`,
	} {
		_, err := load(t, nil, line)
		if err == nil || !strings.Contains(err.Error(), want) || regexp.MustCompile(`\bsecret`).MatchString(err.Error()) {
			t.Errorf("%s: %v, want %s", line, err, want)
		}
	}
}

// Each row of the table that translates rabbitmq.conf keys must name an existing setting, and
// appear in the manual.
func TestTheManualHasTheTableOfEquivalents(t *testing.T) {
	var rows [][]string
	flags := pflag.NewFlagSet("", pflag.ContinueOnError)
	Flags(flags)
	for _, e := range equivalents {
		ours := e.ours
		if !strings.Contains(ours, " ") {
			if flags.Lookup(ours) == nil {
				t.Errorf("%s: there is no setting %s", e.theirs, ours)
			}
			ours = "`" + ours + "`"
		}
		rows = append(rows, []string{"`" + e.theirs + "`", ours})
	}
	manual.Check(t, manual.Reference, "equivalents", manual.Table([]string{"rabbitmq.conf", "Understudy"}, rows))
}
