package backup

import (
	"bytes"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"filippo.io/age"

	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
)

func keyPair(t *testing.T) (Recipients, Identities) {
	t.Helper()
	public, private, err := GenerateKey()
	path := filepath.Join(t.TempDir(), "key")
	err = errors.Join(err, os.WriteFile(path, []byte("# a comment\n"+private+"\n"), 0o600))
	to, err1 := ParseRecipients([]string{public, public})
	ids, err2 := ReadIdentities(path)
	if err = errors.Join(err, err1, err2); err != nil {
		t.Fatal(err)
	}
	return to, ids
}

func TestTheLengthOfACiphertextIsKnownInAdvance(t *testing.T) {
	to, ids := keyPair(t)
	for _, size := range []int{0, 1, ageChunkBytes - 1, ageChunkBytes, ageChunkBytes + 1, 3 * ageChunkBytes} {
		from, want, err := to.encrypt(bytes.NewReader(make([]byte, size)), int64(size))
		if err != nil {
			t.Fatal(err)
		}
		text, _ := io.ReadAll(from)
		plain, err := age.Decrypt(bytes.NewReader(text), ids.keys...)
		if err != nil {
			t.Fatal(err)
		}
		if n, err := io.Copy(io.Discard, plain); err != nil || n != int64(size) || int64(len(text)) != want {
			t.Errorf("%d bytes: %d of ciphertext, want %d; %d decrypted, %v", size, len(text), want, n, err)
		}
	}
}

func TestAnEncryptedBackupIsRestoredFromAnS3Store(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T) {
		store(t, nil)
		c, o := source(t)
		nodetest.Send(t, nodetest.Dial(t, start(t, c)), "work", "kept")
		to, ids := keyPair(t)
		o.To, o.EncryptTo = open(t, "s3://kept"), to
		take(t, o)
		for _, keys := range []Identities{{}, ids} {
			b := list(t, o.To)[0]
			locked := b.Unlock(keys) != nil
			if faults, err := Verify(t.Context(), b, func(int64, int64) {}); err != nil || len(faults) > 0 || locked != (keys.keys == nil) {
				t.Errorf("locked %v: %v, %v", locked, faults, err)
			}
		}

		past, b, err := Choose(list(t, o.To), "", time.Time{}, func(int64, int64) {})
		if err != nil {
			t.Fatal(err)
		}
		if err := b.Unlock(ids); err != nil {
			t.Fatal(err)
		}
		into := nodetest.Settings(t, 1)
		if _, err := RestoreNode(t, into, past); err != nil {
			t.Fatal(err)
		}
		if got := nodetest.Take(t, nodetest.Dial(t, start(t, into)), "work"); got != "kept" {
			t.Errorf("the restored queue has %q", got)
		}
	})
}

func TestKeysOfTheWrongKindAreRefusedAndNotShown(t *testing.T) {
	public, private, _ := GenerateKey()
	path := filepath.Join(t.TempDir(), "key")
	if err := os.WriteFile(path, []byte(private[:len(private)-1]), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, value := range []string{private, path, public[:len(public)-1], "", "missing"} {
		_, err1 := ParseRecipients([]string{value})
		_, err2 := ReadIdentities(value)
		if err := errors.Join(err1, err2); err1 == nil || (err2 == nil && value != "") || strings.Contains(err.Error(), private[20:40]) {
			t.Errorf("got %v", err)
		}
	}
}

func TestAnEncryptedBackupIsResumedAndVerifiedWithoutItsKeyAndRestoredWithIt(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T) {
		c, o := source(t)
		ch := nodetest.Dial(t, start(t, c))
		to, ids := keyPair(t)
		other, wrong := keyPair(t)
		o.EncryptTo = to
		o.Pace.Mark = 50 * time.Millisecond
		nodetest.Send(t, ch, "work", "in the snapshot")
		take(t, o)
		nodetest.Send(t, ch, "work", "in the log")
		end := follow(t, o)
		reaches(t, o.To)
		end()
		all := list(t, o.To)
		if len(all) != 1 || len(all[0].EncryptedTo) != 1 {
			t.Fatalf("the run did not resume: %+v", all)
		}
		files, _ := filepath.Glob(filepath.Join(o.To.String(), "*", "*"))
		for _, name := range files {
			text, _ := os.ReadFile(name)
			if bytes.Contains(text, []byte("in the ")) || (bytes.Contains(text, []byte("work")) && !strings.Contains(name, manifestName)) {
				t.Errorf("%s has plain text", name)
			}
			if !strings.Contains(name, "snapshot-0") && !strings.Contains(name, "00000001-") {
				continue
			}
			damaged := bytes.Clone(text)
			damaged[len(text)-1] ^= 1
			_ = os.WriteFile(name, damaged, 0o600)
			for _, keys := range []Identities{{}, ids} {
				b := list(t, o.To)[0]
				_ = b.Unlock(keys)
				if faults, err := Verify(t.Context(), b, func(int64, int64) {}); err != nil ||
					len(faults) != 1 || !strings.HasSuffix(name, faults[0].File) {
					t.Errorf("%s is damaged, locked %v: %v, %v", name, b.Locked(), faults, err)
				}
			}
			_ = os.WriteFile(name, text, 0o600)
		}

		into := nodetest.Settings(t, 1)
		past, b, _ := Choose(all, "", time.Time{}, func(int64, int64) {})
		_, err := RestoreNode(t, into, past)
		if unlock := b.Unlock(wrong); !errors.Is(err, ErrLocked) || !errors.Is(unlock, ErrLocked) ||
			!strings.Contains(unlock.Error(), to.names[0]) {
			t.Errorf("without the key: %v; with another: %v", err, unlock)
		}
		err = b.Unlock(ids)
		if _, restoreErr := RestoreNode(t, into, past); errors.Join(err,
			restoreErr) != nil {
			t.Fatal(err, restoreErr)
		}
		restored := nodetest.Dial(t, start(t, into))
		if a, b := nodetest.Take(t, restored, "work"), nodetest.Take(t, restored, "work"); a != "in the snapshot" || b != "in the log" {
			t.Errorf("got %q and %q", a, b)
		}

		o.EncryptTo = other
		end = follow(t, o)
		nodetest.Eventually(t, "other recipients start another backup", func() bool {
			return len(list(t, o.To)) == 2 && list(t, o.To)[1].State == Whole
		})
		end()
	})
}
