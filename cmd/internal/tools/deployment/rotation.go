package deployment

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"github.com/understudy-mq/understudy/internal/textfile"
)

// A secret is replaced in three steps, so that a host which is one step ahead still works with the others. Its file has
// the old value and then the new one, next both in the other order, and at last only the new one.
const (
	stepAdd = "add"
	stepUse = "use"
)

// rotationDirectory has the two values of each such file. It sorts first, so it is written before the files that depend on it.
const rotationDirectory = ".rotation"

func rotationFile(name, which string) string { return filepath.Join(rotationDirectory, name+"."+which) }

// rotated is keepShared for a file of a secret that can be replaced.
func (w *writer) rotated(secret, name string, create func() ([]byte, error)) []byte {
	found := w.keepShared(name, create)
	text, recorded := found, w.record.Digests[name]
	was, step := w.record.Rotating[secret], w.rotate[secret]
	if w.complete && was+step != "" {
		text = w.takeStep(secret, name, found, create)
	}
	// An older copy of the directory would bring a retired secret back.
	interrupted := was != step && digest(found) == digest(text)
	if recorded != "" && recorded != digest(found) && !interrupted {
		w.fail(name, fmt.Errorf("it is not the one that %s records: use the directory of the last write. "+
			"If you have replaced the file on purpose, delete its digest there", recordFile))
	}
	w.record.Digests[name] = digest(text)
	return text
}

func digest(text []byte) string { return fmt.Sprintf("%.8x", sha256.Sum256(joined(text))) }

// takeStep returns the content of a secret's file after the step that the description asks for.
func (w *writer) takeStep(secret, name string, text []byte, create func() ([]byte, error)) []byte {
	was, step := w.record.Rotating[secret], w.rotate[secret]
	w.rotating[secret] = step
	older, newer := rotationFile(name, "old"), rotationFile(name, "new")
	switch {
	case step == "":
		text = w.endRotation(secret, name, text)
		w.obsolete = append(w.obsolete, older, newer)
	case was == "":
		text = joined(w.keep(older, func() ([]byte, error) { return text, nil }), w.keep(newer, create))
	case step == stepAdd:
		text = joined(w.keepShared(older, nil), w.keepShared(newer, nil))
	default:
		text = joined(w.keepShared(newer, nil), w.keepShared(older, nil))
	}
	w.files[name] = text
	return text
}

// inUse returns the value that the nodes use, of the one or two that rotated has returned.
func (w *writer) inUse(secret, name string, text []byte) []byte {
	switch w.rotating[secret] {
	case stepAdd:
		return w.files[rotationFile(name, "old")]
	case stepUse:
		return w.files[rotationFile(name, "new")]
	}
	return text
}

// endRotation returns the value that is in use. After the first step alone, that is the old one.
func (w *writer) endRotation(secret, name string, both []byte) []byte {
	inUse := "old"
	if w.record.Rotating[secret] == stepUse {
		inUse = "new"
	}
	text, err := os.ReadFile(filepath.Join(w.path, rotationFile(name, inUse)))
	if name == backupKeyFile || errors.Is(err, fs.ErrNotExist) { // older backups need their key, or an interrupted run has come so far
		return both
	}
	w.fail(rotationFile(name, inUse), err)
	return text
}

func joined(values ...[]byte) (text []byte) {
	for _, value := range values {
		text = append(append(text, bytes.TrimSpace(textfile.Decode(value))...), '\n')
	}
	return text
}

// checkRotation refuses the steps that would lock out a host, or do nothing, and records the others.
func (w *writer) checkRotation() error {
	for _, secret := range slices.Sorted(maps.Keys(w.rotate)) {
		switch {
		case w.rotating[secret] == "" && secret == "backup-key":
			return errors.New("--rotate: the backups have no key yet: save the output of understudy backup generate-key as backup.key")
		case w.rotating[secret] == "":
			return fmt.Errorf("--rotate: the directory has no %s of its own to replace; see docs/declared.md", secret)
		case w.rotate[secret] == stepUse && w.record.Rotating[secret] == "":
			return fmt.Errorf("--rotate: no host knows the new %s yet: begin with the step %s", secret, stepAdd)
		}
	}
	w.record.Rotating = w.rotate
	return nil
}

// AfterStep says how the rotation of a secret continues once a step is in force.
func AfterStep(secret, step string) string {
	switch {
	case step == stepUse:
		return "remove " + secret + " from rotate, and write again"
	case secret == "ca":
		return "give sidecar/ca.crt to all clients that connect without a sidecar, change the step of ca to use, and write again"
	case secret == "backup-key":
		return "replace your copy of backup.key, change the step of backup-key to use, and write again"
	}
	return "change the step of " + secret + " to use, and write again"
}
