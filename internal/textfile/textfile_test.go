package textfile

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"unicode/utf8"
)

func TestEveryEncodingAndLineEndDecodesToTheSameText(t *testing.T) {
	const want = "a\n\nü\n"
	for name, raw := range map[string]string{
		"clean": want, "CRLF": "a\r\n\r\nü\r\n", "CR": "a\r\rü\r", "CRLF twice": "a\r\r\n\r\r\nü\r\r\n", "mixed": "a\n\r\nü\r",
		"UTF-8 mark":                  "\ufeff" + want,
		"UTF-16LE":                    "\xff\xfea\x00\r\x00\n\x00\n\x00\xfc\x00\n\x00",
		"UTF-16BE":                    "\xfe\xff\x00a\x00\n\x00\n\x00\xfc\x00\n",
		"UTF-16LE, up to the last LF": "\xff\xfea\x00\n\x00\n\x00\xfc\x00\n\x00\n",
	} {
		if got := string(Decode([]byte(raw))); got != want {
			t.Errorf("%s: %q, want %q", name, got, want)
		}
	}
}

func TestOtherEncodingsPassThroughAsACopy(t *testing.T) {
	raw := []byte("J\xfcrgen")
	got := Decode(raw)
	if !bytes.Equal(got, raw) || &got[0] == &raw[0] {
		t.Errorf("got %q, want a copy of %q", got, raw)
	}
}

func TestUTF32AndUnmarkedUTF16AreRefusedAndNeverPassForUTF8(t *testing.T) {
	file := filepath.Join(t.TempDir(), "file")
	for name, raw := range map[string]string{
		"UTF-16LE bare": "a\x00\n\x00",
		"UTF-16BE bare": "\x00a\x00\n",
		"UTF-32LE bare": "a\x00\x00\x00",
		"UTF-32LE":      "\xff\xfe\x00\x00a\x00\x00\x00",
		"UTF-32BE":      "\x00\x00\xfe\xff\x00\x00\x00a",
	} {
		if err := os.WriteFile(file, []byte(raw), 0o600); err != nil {
			t.Fatal(err)
		}
		if _, err := ReadPEM(file); !errors.Is(err, ErrEncoding) {
			t.Errorf("%s: %v", name, err)
		}
		if line, _, _ := bytes.Cut(Decode([]byte(raw)), []byte("\n")); utf8.Valid(line) {
			t.Errorf("%s is read as %q", name, line)
		}
	}
}
