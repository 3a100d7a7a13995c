package config

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"github.com/understudy-mq/understudy/internal/secretfile"
)

var (
	placeholder = regexp.MustCompile(`\$\{[A-Za-z_][^}]*\}|\$\([A-Za-z_]\w*\)|^\$[A-Z_][A-Z0-9_]*$`)
	bareName    = regexp.MustCompile(`^\$[{(]?\w+[)}]?$`)
	quoted      = regexp.MustCompile(`^(".*"|'.*')$`)
	octal       = regexp.MustCompile(`^0+[1-7][0-7]+$`)
	comment     = regexp.MustCompile(`^#\s|\s#`)

	// The names of the flags whose files hold secrets.
	passwordFile = regexp.MustCompile(`^(default-pass|ldap-bind-password|.*-secret)-file$`)
	tokenFile    = regexp.MustCompile(`-(token|credentials)-file$`)
)

// unexpanded returns a warning if a text seems to contain a variable, such as ${NAME}, that was
// meant to be expanded. If the text is a secret, the warning quotes it only if it is nothing but
// such a variable.
func unexpanded(text string, secret bool) string {
	name := placeholder.FindString(text)
	if name == "" {
		return ""
	}
	if secret && (name[1] != '{' || !bareName.MatchString(text)) {
		name = "a part that looks like a variable"
	}
	return name + " is used literally, because variables are not expanded"
}

// doubts returns the reasons to think that an accepted text is not what its writer meant.
func doubts(text string, secret bool) (all []string) {
	if note := unexpanded(text, secret); note != "" {
		all = append(all, note)
	}
	if strings.TrimRight(text, " \t\r\n\u00a0") != text {
		all = append(all, "the value has a trailing space or line end, which is part of it")
	}
	if strings.TrimLeft(text, " \t\u00a0") != text {
		all = append(all, "the value has a leading space, which is part of it")
	}
	if quoted.MatchString(text) {
		all = append(all, "the value is in quotes, which are part of it")
	}
	return all
}

// doubtsOf returns warnings for a setting whose text is valid but probably a mistake.
func doubtsOf(f *pflag.Flag, text string) []string {
	switch {
	case f.Name == keyCommandKey: // the shell handles its variables, quotes and spaces
		return nil
	case strings.Contains(f.Value.Type(), "int") && octal.MatchString(text):
		return []string{fmt.Sprintf("%s is read as the octal number %s: remove the leading 0", text, f.Value)}
	case kindOf(f).canonical != nil:
		return doubts(strings.TrimSpace(text), strings.Contains(text, "@"))
	case strings.HasPrefix(text, "~/") && kindName(f) != "string":
		return append(doubts(text, false), "~ is not expanded: write the full path")
	}
	return doubts(text, isPassword(f.Name))
}

// Warnings returns a line for each setting, password file or token file that is valid but probably
// not what its writer meant. No line holds a password or a token.
func (s Settings) Warnings() []string {
	all := append([]string(nil), s.warnings...)
	known := pflag.NewFlagSet("", pflag.ContinueOnError)
	s.bind(known)
	known.VisitAll(func(f *pflag.Flag) { all = append(all, SecretFileWarnings(f)...) })
	return all
}

// regular reports whether a path names a regular file. Reading a pipe would consume its content.
func regular(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.Mode().IsRegular()
}

// SecretWarnings returns warnings about likely mistakes in a password or token that was read from a
// line of a file.
func SecretWarnings(secret string) []string {
	all := doubts(secret, true)
	if comment.MatchString(secret) {
		all = append(all, "the value has a # that looks like a comment, but is part of it")
	}
	return all
}

// SecretFileWarnings returns warnings about likely mistakes in the file that a flag names, if that holds
// passwords, tokens or a login.
func SecretFileWarnings(f *pflag.Flag) (all []string) {
	path, isPassword := f.Value.String(), passwordFile.MatchString(f.Name)
	if !(isPassword || tokenFile.MatchString(f.Name)) || !regular(path) {
		return nil
	}
	text, _ := readLimited(path, fileBytesMax) // its user reports the error
	for i, line := range strings.Split(text, "\n") {
		notes := SecretWarnings(strings.TrimSpace(line))
		switch trimmed := strings.TrimSpace(line); {
		case trimmed == "", !isPassword && trimmed[0] == '#':
			continue
		case isPassword:
			notes = SecretWarnings(line)
		case !strings.HasPrefix(f.Name, "link-"): // a login, whose quotes and comment are removed
			notes = slices.DeleteFunc([]string{unexpanded(secretfile.Bare(trimmed), true)}, func(note string) bool { return note == "" })
		}
		for _, note := range notes {
			all = append(all, fmt.Sprintf("--%s: %s (%s, line %d)", f.Name, note, path, i+1))
		}
	}
	return all
}
