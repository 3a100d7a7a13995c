package config

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"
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

// passwordIn reads a file that holds only a password. Blank lines are ignored; spaces in the
// password's own line are part of it.
func passwordIn(path string) (string, error) {
	text, err := readLimited(path, passwordBytesMax)
	if err != nil {
		return "", err
	}
	lines := strings.FieldsFunc(text, func(r rune) bool { return r == '\n' })
	if len(lines) > 1 {
		lines = slices.DeleteFunc(lines, func(line string) bool { return strings.TrimSpace(line) == "" })
	}
	switch {
	case !utf8.ValidString(text):
		err = errors.New("is not UTF-8: save it with that encoding")
	case len(lines) > 1:
		err = errors.New("has several lines: it must hold only the password, without comments")
	case len(lines) == 0:
		err = errors.New("is empty: write the password into it")
	default:
		return lines[0], nil
	}
	return "", fmt.Errorf("%s %w", path, err)
}
