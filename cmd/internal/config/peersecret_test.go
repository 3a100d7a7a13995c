package config

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

func TestEveryPlaceGivesTheSameSecretAndNoOutputHasIt(t *testing.T) {
	const secret = "hunter2"
	for path, variable := range map[string]string{
		"var/lib/rabbitmq/.erlang.cookie":               "",
		"opt/bitnami/rabbitmq/.rabbitmq/.erlang.cookie": "",
		"home/.erlang.cookie":                           "HOME=home",
		"home/.config/erlang/.erlang.cookie":            "HOME=home",
		"theirs":                                        "RABBITMQ_ERL_COOKIE_FILE=theirs",
		"ours":                                          "UNDERSTUDY_PEER_SECRET_FILE=ours",
		"unused":                                        "RABBITMQ_SERVER_START_ARGS=-setcookie " + secret,
	} {
		t.Chdir(t.TempDir())
		if os.MkdirAll(filepath.Dir(path), 0o700) != nil || os.WriteFile(path, []byte(secret+" \r\n"), 0o600) != nil {
			t.Fatal("cannot write", path)
		}
		c, err := load(t, nil, "peer-secret-alternate: second2", "SYS_PREFIX=.", "UNDERSTUDY_RABBITMQ_CONFIG=true", variable)
		if err != nil {
			t.Fatal(err)
		}
		if got, err := c.PeerSecrets(); err != nil || !slices.Equal(got, []string{secret, "second2"}) {
			t.Errorf("%s: %q, %v", path, got, err)
		}
		if printed, _ := c.YAML(false); strings.Contains(string(printed), secret) || strings.Contains(string(printed), "second2") {
			t.Errorf("%s: the printed settings are\n%s", path, printed)
		}
		if !slices.Contains(c.Secrets(nil), secret) {
			t.Errorf("%s: a support bundle would keep the secret", path)
		}
	}
}

func TestOnlyACookieIsOptionalInTheDataOfAnOlderVersion(t *testing.T) {
	const cookie = "RABBITMQ_ERLANG_COOKIE=a UNDERSTUDY_PEER=:7400 "
	for variables, want := range map[string][2]bool{ // in old data, and in new data
		"":                         {false, false},
		cookie:                     {false, true},
		"UNDERSTUDY_PEER_SECRET=a": {true, true},
		"RABBITMQ_ERLANG_COOKIE=a": {true, true}, // an older version did not open the peer port

		cookie + "UNDERSTUDY_PEER_SECRET_OPTIONAL=false": {true, true},
		cookie + "UNDERSTUDY_PEER_SECRET_OPTIONAL=true":  {false, false},
	} {
		c, err := load(t, nil, "rabbitmq-config: true", append(strings.Fields(variables), "SYS_PREFIX="+t.TempDir())...)
		if got := [2]bool{c.RequiresPeerSecret(false), c.RequiresPeerSecret(true)}; err != nil || got != want {
			t.Errorf("%s: the secret is required: %v, %v", variables, got, err)
		}
	}
}

func TestOnlyAChoiceLeavesThePeerPortOpen(t *testing.T) {
	const cluster = "SYS_PREFIX=. UNDERSTUDY_PEER=n1:7400 "
	for environ, refused := range map[string]bool{
		"UNDERSTUDY_PEER=127.0.0.2:7400": false,
		"UNDERSTUDY_PEER=:7400":          true,
		cluster:                          true,
		cluster + "UNDERSTUDY_RABBITMQ_CONFIG=true":       true,
		cluster + "UNDERSTUDY_PEER_SECRET=a":              false,
		cluster + "UNDERSTUDY_PEER_SECRET_OPTIONAL=true":  false,
		cluster + "UNDERSTUDY_PEER_SECRET_OPTIONAL=false": true,
		cluster + "UNDERSTUDY_PEER_TLS_CERT=a":            false,
	} {
		if c, err := load(t, nil, "", strings.Fields(environ)...); err != nil || (c.OpenPeerPort() != nil) != refused {
			t.Errorf("%s: error %v, refusal %v", environ, err, c.OpenPeerPort())
		}
	}
}
