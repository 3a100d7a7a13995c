package config

import (
	"fmt"
	"regexp"
	"strings"

	"github.com/understudy-mq/understudy/internal/secretfile"
)

// guest is the only user with a default password. That password is public, so by default guest may
// connect only from the node's own host.
const guest = "guest"

// passKey is the setting with the default user's password.
const passKey = "default-pass"

func isPassword(setting string) bool {
	return strings.HasSuffix(setting, "-pass") || setting == peerSecretKey || setting == alternateSecretKey
}

// passwordBytesMax limits the size of a password file.
const passwordBytesMax = 1024

// Password returns the password of --default-user, reading --default-pass-file if it is set. An
// error is a Faults.
func (c Config) Password() (string, error) {
	var f Faults
	switch {
	case c.DefaultPassFile != "":
		text, err := passwordIn(c.DefaultPassFile)
		if err == nil {
			return text, nil
		}
		f.add("default-pass-file", "%v", err)
	case c.DefaultPass != "":
		return c.DefaultPass, nil
	case c.DefaultUser == guest:
		return guest, nil
	default:
		f.add("default-user", "%s needs a password: set --default-pass-file or %s", c.DefaultUser, Variable(passKey))
	}
	return "", f
}

// secretsIn reads a file with a shared secret, and during a rotation a second one. The node proves the first, and accepts both.
func secretsIn(path string) (secrets []string, err error) {
	text, err := readLimited(path, passwordBytesMax)
	if err != nil {
		return nil, err
	}
	parts := []string{text}
	if first, rest, _ := strings.Cut(strings.TrimSpace(text), "\n"); rest != "" && !hasComment.MatchString(text) {
		parts = []string{first, rest}
	}
	for _, part := range parts {
		secret, err := secretfile.Password([]byte(part))
		if err != nil {
			return nil, fmt.Errorf("%s %w", path, err)
		}
		secrets = append(secrets, strings.TrimSpace(secret))
	}
	return secrets, nil
}

// hasComment matches a text with a comment line, which must not pass for a second secret.
var hasComment = regexp.MustCompile(`(?m)^\s*#`)

// passwordIn reads a file that holds only a password.
func passwordIn(path string) (string, error) {
	text, err := readLimited(path, passwordBytesMax)
	if err != nil {
		return "", err
	}
	if text, err = secretfile.Password([]byte(text)); err != nil {
		return "", fmt.Errorf("%s %w", path, err)
	}
	return text, nil
}
