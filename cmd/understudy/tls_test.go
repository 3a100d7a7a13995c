package main

import (
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/cmd/internal/host/certs/certstest"
)

func TestCommandsReachAnAdminPortOverHTTPS(t *testing.T) {
	files, _ := certstest.New(t).Issue("admin")
	s := serveNode(t, "--admin-tls-cert", files.Cert, "--admin-tls-key", files.Key)
	secure := strings.NewReplacer("http://", "https://", "127.0.0.1", "localhost").Replace(s.admin)
	for _, c := range []struct {
		args []string
		code int
		says string
	}{
		{[]string{"status", "--admin-url", secure, "--admin-ca", files.CA}, 0, "voter"},
		{[]string{"health", "ready", "--admin-url", secure, "--admin-ca", files.CA}, 0, "ok"},
		{[]string{"status", "--admin-url", secure}, exitFailure, "with --admin-ca"},
		{[]string{"status", "--admin-url", secure, "--admin-ca", "/no/such/file"}, exitUsage, "--admin-ca: "},
		{[]string{"status", "--admin-url", s.admin}, exitUsage, "requires HTTPS"},
	} {
		if out, text, code := run(t, c.args...); code != c.code || !strings.Contains(out+text, c.says) {
			t.Errorf("%v: exit %d, want %d and %q:\n%s%s", c.args, code, c.code, c.says, out, text)
		}
	}
	t.Setenv("UNDERSTUDY_ADMIN_URL", secure)
	t.Setenv("UNDERSTUDY_ADMIN_CA", files.CA)
	if _, text, code := run(t, "status"); code != 0 {
		t.Errorf("by variables: exit %d: %s", code, text)
	}
}
