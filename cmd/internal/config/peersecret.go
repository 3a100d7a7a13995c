package config

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"github.com/understudy-mq/understudy/cmd/internal/config/rabbitkeys"
	"github.com/understudy-mq/understudy/cmd/internal/text/rabbitfile"
	"github.com/understudy-mq/understudy/internal/peersecret"
)

const (
	peerSecretKey      = "peer-secret"
	alternateSecretKey = "peer-secret-alternate"
)

func (c *Config) bindPeerSecret(f *pflag.FlagSet) {
	f.StringVar(&c.PeerSecret, peerSecretKey, c.PeerSecret,
		"secret with which the nodes authenticate each other and encrypt their traffic; as a flag it is visible to other users of this host")
	f.StringVar(&c.PeerSecretFile, "peer-secret-file", c.PeerSecretFile,
		"file with the secret of --peer-secret; during a rotation, a second line has another that is accepted")
	f.StringVar(&c.PeerSecretAlternate, alternateSecretKey, c.PeerSecretAlternate,
		"second secret that is accepted from other nodes, while the secret is changed")
	f.BoolVar(&c.PeerSecretOptional, "peer-secret-optional", c.PeerSecretOptional,
		"trust every caller of the peer port, and connect without TLS to nodes without the secret, as while a running cluster introduces one")
}

func (c Config) hasPeerSecret() bool { return c.PeerSecret != "" || c.PeerSecretFile != "" }

func (c Config) checkPeerSecret(f *Faults) {
	if c.PeerSecret != "" && c.PeerSecretFile != "" {
		f.add("peer-secret-file", "cannot be combined with --peer-secret: remove one of them")
	}
	if c.PeerSecretAlternate != "" && !c.hasPeerSecret() {
		f.add(alternateSecretKey, "needs --peer-secret or --peer-secret-file")
	}
}

// OpenPeerPort returns Faults if other hosts can reach the peer port, nothing protects it, and nobody has chosen that.
func (c Config) OpenPeerPort() error {
	// RabbitMQ's configuration has its own refusal, and its own way to ignore it.
	missingCookie := slices.ContainsFunc(slices.Concat(c.RabbitMQ.Findings(), c.RabbitMQ.Overridden()),
		func(f rabbitkeys.Finding) bool { return f.Key == rabbitfile.Cookie })
	if loopback(c.Peer) || c.hasPeerSecret() || c.PeerTLSCert != "" || c.PeerSecretOptional || missingCookie {
		return nil
	}
	var f Faults
	f.add("peer", "%q would give all messages to any host that reaches it: give all nodes the same --peer-secret-file, with the "+
		"output of openssl rand -hex 32, or --peer-tls-cert. If the running nodes have neither, set --peer-secret-optional", c.Peer)
	return f
}

// PeerSecrets returns the secret that the node proves to its peers, and then the alternate one. It
// returns nil if the node has no secret. Spaces around a secret are removed, so that a file and a
// variable give the same one.
func (c Config) PeerSecrets() ([]string, error) {
	if !c.hasPeerSecret() {
		return nil, nil
	}
	secrets := []string{strings.TrimSpace(c.PeerSecret)}
	if c.PeerSecretFile != "" {
		var err error
		if secrets, err = secretsIn(c.PeerSecretFile); err != nil {
			return nil, Faults{fmt.Errorf("--peer-secret-file: %w", err)}
		}
	}
	if c.PeerSecretAlternate == "" {
		return secrets, nil
	}
	if len(secrets) > 1 {
		return nil, Faults{fault{key: alternateSecretKey, text: "cannot be combined with two secrets in --peer-secret-file: remove one"}}
	}
	return append(secrets, strings.TrimSpace(c.PeerSecretAlternate)), nil
}

// RequiresPeerSecret reports whether the node refuses peers without the secret. readsCookie
// says whether the version that created the node's data reads the Erlang cookie. If not, the other
// nodes may still ignore the cookie, so it is required only if the settings say so.
func (c Config) RequiresPeerSecret(readsCookie bool) bool {
	if t := c.RabbitMQ.Translated; t != nil && t.ImpliedSecret && !readsCookie {
		return false
	}
	return c.hasPeerSecret() && !c.PeerSecretOptional
}

// HasWeakPeerSecret reports whether only a secret that can be guessed protects the peer port.
func (c Config) HasWeakPeerSecret() bool {
	secrets, _ := c.PeerSecrets() // a node does not start with an unreadable file
	return c.PeerTLSCert == "" && slices.ContainsFunc(secrets, peersecret.IsWeak)
}

// FindCookie returns the peer secret in a command's environment or in Erlang's file, or "".
func FindCookie(getenv func(string) string) string {
	var environ []string
	for _, name := range []string{"HOME", "XDG_CONFIG_HOME", "SYS_PREFIX"} {
		environ = append(environ, name+"="+getenv(name))
	}
	secret := getenv("UNDERSTUDY_PEER_SECRET")
	if secret == "" {
		secret = getenv("RABBITMQ_ERLANG_COOKIE")
	}
	if secret == "" {
		secret = getenv("RABBITMQ_ERL_COOKIE")
	}
	if secret == "" {
		secret = rabbitfile.CookieIn(getenv("RABBITMQ_CTL_ERL_ARGS") + " " + getenv("RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS"))
	}
	files := []string{getenv("UNDERSTUDY_PEER_SECRET_FILE"), getenv("RABBITMQ_ERLANG_COOKIE_FILE"), getenv("RABBITMQ_ERL_COOKIE_FILE")}
	for _, dir := range homes(environ) {
		files = append(files, filepath.Join(dir, ".erlang.cookie"))
	}
	for _, file := range files {
		if secret == "" && file != "" {
			secret, _ = ReadFile(file) // the caller reports a missing cookie
		}
	}
	first, _, _ := strings.Cut(strings.TrimSpace(secret), "\n") // a file has two secrets during a rotation
	return strings.TrimSpace(first)
}
