package main

import (
	"bytes"
	"os"
	"path/filepath"
	"syscall"
	"testing"
)

func TestACrashEndsByASignalAndTheNextStartNamesItsTrace(t *testing.T) {
	const crashBytesMax = 1 << 20
	s := serveNode(t)
	s.signal(syscall.SIGABRT)         // Go ends with a trace, as after a fatal error
	if code := s.exit(); code != -1 { // -1 means killed by a signal; systemd would not restart after exit code 2
		t.Fatalf("exit %d", code)
	}
	last := filepath.Join(s.data, "last-crash.txt")
	for _, crashed := range []bool{true, false} {
		next := serveNode(t, "--data", s.data)
		next.signal(syscall.SIGTERM)
		if code := next.exit(); code != 0 {
			t.Fatalf("exit %d", code)
		}
		if named := bytes.Contains(next.log.Bytes(), []byte(last)); named != crashed {
			t.Errorf("a crash before: %v; %s is named: %v", crashed, last, named)
		}
		said, err := os.ReadFile(last)
		if err != nil || !bytes.Contains(said, []byte("SIGABRT: abort")) || !bytes.Contains(said, []byte("\ngoroutine ")) {
			t.Errorf("it has %q (%v), standard error had %q", said, err, s.log)
		}
	}

	if err := os.WriteFile(filepath.Join(s.data, "crash.txt"), make([]byte, crashBytesMax+1), 0o600); err != nil {
		t.Fatal(err)
	}
	serveNode(t, "--data", s.data)
	if info, err := os.Stat(last); err != nil || info.Size() != crashBytesMax {
		t.Errorf("of a long one stay %v, %v", info, err)
	}
}
