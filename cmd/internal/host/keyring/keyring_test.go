package keyring

import (
	"encoding/hex"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/internal/atrest"
	"github.com/understudy-mq/understudy/internal/testing/golden"
)

var first, second = atrest.KeyOf([atrest.KeyBytes]byte([]byte("the first key, of 32 characters."))), atrest.NewKey()

func masters(keys ...atrest.Key) Masters { return Masters{Keys: keys} }

func TestKeysAreReadInTheirUsualForms(t *testing.T) {
	a, b := Encode(first), hex.EncodeToString(second.Secret())
	for text, want := range map[string]Masters{
		a:                                    masters(first),
		strings.TrimSuffix(a, "="):           masters(first),
		"\ufeff# keys\r\n " + b + "\r\n" + a: masters(second, first),
		a + " # id\n\n" + a + "\n":           masters(first),
		"None\n" + strings.ToUpper(b):        {Keys: []atrest.Key{second}, Off: true},
		"none":                               {Off: true},
	} {
		if got, err := Parse([]byte(text)); err != nil || got.Off != want.Off || !slices.Equal(got.IDs(), want.IDs()) {
			t.Errorf("%q: %v, %v", text, got.IDs(), err)
		}
	}
	if got, err := (Source{Command: "echo '" + a + "' | cat"}).Load(t.Context()); err != nil ||
		!slices.Equal(got.IDs(), masters(first).IDs()) {
		t.Errorf("from a command: %v, %v", got.IDs(), err)
	}
}

func TestAFaultySourceIsNamedAndItsKeysAreNot(t *testing.T) {
	key := Encode(first)
	file := func(text string) Source {
		path := filepath.Join(t.TempDir(), "keys")
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return Source{File: path}
	}
	for source, want := range map[Source]string{
		file(""):                                        "it has no key",
		file(key[:40]):                                  "line 1 is not a key",
		file("\n" + key + key):                          "line 2 is not a key",
		file(key + "\nnone"):                            "must come before all keys",
		file(strings.Repeat(key+"\n", 2000)):            "more than 65536 bytes",
		{File: t.TempDir() + "/missing"}:                "no such file",
		{File: t.TempDir()}:                             "is a directory",
		{File: key}:                                     "the value is a key",
		{File: "f", Command: "c"}:                       "cannot be combined",
		{Command: "echo " + key + "; exit 3"}:           "exit status 3",
		{Command: "echo denied " + key + " >&2; false"}: "denied [hidden]",
		{Command: "echo x" + key}:                       "line 1 is not a key",
		{Command: "true"}:                               "it has no key",
	} {
		_, err := source.Load(t.Context())
		if !errors.As(err, new(Error)) || !strings.Contains(err.Error(), want) ||
			!strings.Contains(err.Error(), "--encryption-key-") || strings.Contains(err.Error(), key[:12]) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func reopen(t *testing.T, r Ring, m Masters) (Ring, error) {
	t.Helper()
	s, err := Decode(r.Encode())
	if err != nil {
		t.Fatal(err)
	}
	return s.Open(m)
}

func TestARotationKeepsEveryDataKeyAndFreesTheOldMaster(t *testing.T) {
	old, _ := Ring{}.Under(masters(first))
	if _, changed := old.Under(masters(first, second)); changed {
		t.Error("a second key has changed the ring")
	}
	rotated, changed := old.Under(masters(second, first))
	got, err := reopen(t, rotated, masters(second))
	if !changed || err != nil || len(got.Keys()) != 2 || got.Keys()[0].ID != old.Current().ID || got.Current().ID == old.Current().ID {
		t.Errorf("%+v, %v", got, err)
	}
	if _, err := reopen(t, rotated, masters(first)); !errors.Is(err, ErrNoMaster) {
		t.Errorf("with the old key: %v", err)
	}
	off, _ := rotated.Under(Masters{Keys: []atrest.Key{second}, Off: true})
	if got, err := reopen(t, off, masters(second)); err != nil || !got.Current().IsZero() || len(got.Keys()) != 2 {
		t.Errorf("turned off: %+v, %v", got, err)
	}
	s, _ := Decode(rotated.Encode())
	s.Keys[0].Wrapped[20] ^= 1
	if _, err := s.Open(masters(second)); err == nil || errors.Is(err, ErrNoMaster) {
		t.Errorf("damaged: %v", err)
	}
}

func TestAStoredRingStaysReadable(t *testing.T) {
	text, err := os.ReadFile("testdata/keyring.json")
	if err != nil {
		t.Fatal(err)
	}
	s, err := Decode(text)
	r, openErr := s.Open(masters(first))
	if err = errors.Join(err, openErr); err != nil {
		t.Fatal(err)
	}
	golden.Check(t, "testdata/keyring.golden", "master "+r.Master()+"\ndata key "+r.Current().ID.String()+"\n"+golden.Fields(new(Stored)))
}

func FuzzParse(f *testing.F) {
	f.Add("none\n" + Encode(first) + " # id")
	f.Fuzz(func(t *testing.T, text string) {
		if m, err := Parse([]byte(text)); err == nil && len(m.Keys) == 0 && !m.Off {
			t.Error("neither a key nor an error")
		}
	})
}
