package process

import (
	"fmt"
	"os"
	"testing"
)

func TestAPipedFileCanBeReadAgainAndByTwoSettings(t *testing.T) {
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	if _, err := w.WriteString("token"); err != nil || w.Close() != nil {
		t.Fatal("cannot fill the pipe:", err)
	}
	first := fmt.Sprint("/dev/fd/", r.Fd())
	second := first
	if err := (Pipes{}).Buffer(&first, &second); err != nil {
		t.Fatal(err)
	}
	for _, path := range []string{first, first, second} {
		if text, err := os.ReadFile(path); err != nil || string(text) != "token" {
			t.Errorf("%s has %q, %v", path, text, err)
		}
	}
}
