package main

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

// fifo returns the path of a named pipe that delivers text once.
func fifo(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "pipe")
	if err := syscall.Mkfifo(path, 0o600); err != nil {
		t.Fatal(err)
	}
	go func() { _ = os.WriteFile(path, []byte(text), 0o600) }() // a failure shows at the reader
	return path
}

func TestSettingsPasswordAndDefinitionsMayComeFromPipes(t *testing.T) {
	settings := "default-user: piped\ndefault-pass-file: " + fifo(t, "secret\n") + "\nload-definitions: " +
		fifo(t, `{"queues":[{"vhost":"/","name":"from-a-pipe","durable":true}]}`) + "\n"
	s := serveNode(t, "--config", fifo(t, settings))
	out, text, code := run(t, "queues", "list", "--admin-url", s.admin, "--user", "piped:secret")
	if code != 0 || !strings.Contains(out, "from-a-pipe") {
		t.Errorf("exit %d: %s%s", code, out, text)
	}
}
