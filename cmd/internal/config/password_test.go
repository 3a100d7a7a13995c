package config

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestOnlyGuestHasADefaultPassword(t *testing.T) {
	for _, c := range []struct{ user, given, want string }{
		{"guest", "", "guest"},
		{"guest", "secret", "secret"},
		{"admin", "secret", "secret"},
		{"admin", "guest", "guest"},
		{"admin", "", ""},
	} {
		settings := Default()
		settings.DefaultUser, settings.DefaultPass = c.user, c.given
		got, err := settings.Password()
		if got != c.want || (err == nil) != (c.want != "") {
			t.Errorf("%s with %q: %q, %v; want %q", c.user, c.given, got, err, c.want)
		}
		if err != nil && (!errors.As(err, new(Faults)) || !strings.Contains(err.Error(), "--default-pass-file") ||
			!strings.Contains(err.Error(), "UNDERSTUDY_DEFAULT_PASS")) {
			t.Errorf("%s: %v does not say how to give one", c.user, err)
		}
	}
}

func TestAFileHoldsThePasswordAsEditorsWriteIt(t *testing.T) {
	path := filepath.Join(t.TempDir(), "password")
	for text, want := range map[string]string{
		"secret":                              "secret",
		"secret\n":                            "secret",
		"secret\r\n":                          "secret",
		"\xef\xbb\xbfsecret\r\n":              "secret",
		" p\u00e4ss #: \n":                    " p\u00e4ss #: ",
		"\xff\xfes\x00\r\x00\n\x00":           "s",
		"\nsecret\n  \n":                      "secret",
		strings.Repeat("x", passwordBytesMax): strings.Repeat("x", passwordBytesMax),
	} {
		c := fileWith(t, path, text)
		if got, err := c.Password(); got != want || err != nil {
			t.Errorf("%q: %q, %v; want %q", text, got, err, want)
		}
	}
	for text, want := range map[string]string{
		"": "is empty", "\r\n": "is empty", "one\ntwo\n": "has several lines", "p\xe4ss\n": "is not UTF-8",
		strings.Repeat("x", passwordBytesMax+1): "more than 1024 bytes",
	} {
		c := fileWith(t, path, text)
		if got, err := c.Password(); got != "" || err == nil || !strings.HasPrefix(err.Error(), "--default-pass-file: "+path+" ") ||
			!strings.Contains(err.Error(), want) {
			t.Errorf("%.20q: %q, %v; want %q", text, got, err, want)
		}
	}
	for path, want := range map[string]string{"/no/such/file": "no such file", t.TempDir(): "is a directory"} {
		c := Default()
		c.DefaultPassFile = path
		if _, err := c.Password(); err == nil || !strings.Contains(err.Error(), path) || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", path, err, want)
		}
	}
}

func fileWith(t *testing.T, path, text string) Config {
	t.Helper()
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	c := Default()
	c.DefaultUser, c.DefaultPassFile = "admin", path
	return c
}

func TestPrintedSettingsHideSecretsUnlessAsked(t *testing.T) {
	c := Default()
	c.DefaultUser = "default-pass"
	c.DefaultPass = "hush"
	c.Join = "http://a:hush@h:1,https://b:hush@i:2"
	for shown, yaml := range map[bool]func() ([]byte, error){
		false: func() ([]byte, error) { return c.YAML(false) }, true: func() ([]byte, error) { return c.YAML(true) },
	} {
		b, err := yaml()
		text := string(b)
		if err != nil || strings.Contains(text, "hush") != shown || strings.Contains(text, "# default-pass is set") == shown {
			t.Errorf("secrets shown %t: %v\n%s", shown, err, text)
		}
		got, err := load(t, nil, text)
		if want := "http://a:***@h:1,https://b:***@i:2"; err != nil || got.DefaultUser != c.DefaultUser ||
			(!shown && (got.DefaultPass != "" || got.Join != want)) {
			t.Errorf("it reads back as %+v, %v", got, err)
		}
	}
}
