package config

import (
	"path/filepath"

	"github.com/understudy-mq/understudy/cmd/internal/host/keyring"
)

// keyCommandKey is a setting that may contain a secret.
const keyCommandKey = "encryption-key-command"

// EncryptionKeys returns where the node's master keys come from.
func (c Config) EncryptionKeys() keyring.Source {
	return keyring.Source{File: c.EncryptionKeyFile, Command: c.EncryptionKeyCommand}
}

func (c Config) checkEncryption(f *Faults) {
	const key = "encryption-key-file"
	switch {
	case c.EncryptionKeyFile == "":
	case c.EncryptionKeyCommand != "":
		f.add(key, "cannot be combined with --%s: remove one of them", keyCommandKey)
	case keyring.IsKey(c.EncryptionKeyFile):
		f.add(key, "the value is a key: put it into a file, and name that file")
	case inside(c.EncryptionKeyFile, c.Data):
		f.add(key, "is inside the data directory, so a stolen disk would have the key too: move it to another volume")
	}
}

// inside reports whether path lies below dir.
func inside(path, dir string) bool {
	path, _ = filepath.Abs(path) // on an error both are empty
	dir, _ = filepath.Abs(dir)
	below, err := filepath.Rel(dir, path)
	return err == nil && below != "." && filepath.IsLocal(below)
}
