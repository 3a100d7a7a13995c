package atrest

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
)

// KeyBytes is the length of every key.
const KeyBytes = 32

// KeyID identifies a key without revealing it. The zero KeyID means no key.
type KeyID [8]byte

func (id KeyID) String() string { return hex.EncodeToString(id[:]) }

// Key is a 256-bit secret. The zero Key means no encryption.
type Key struct {
	ID KeyID
	// secret is a function so that no formatter or encoder can print the bytes.
	secret func() [KeyBytes]byte
}

// NewKey returns a random key.
func NewKey() Key {
	var secret [KeyBytes]byte
	rand.Read(secret[:]) //nolint:errcheck // it never fails
	return KeyOf(secret)
}

// KeyOf returns the key with the given secret.
func KeyOf(secret [KeyBytes]byte) Key {
	k := Key{secret: func() [KeyBytes]byte { return secret }}
	copy(k.ID[:], k.derive(nil, "understudy key id"))
	return k
}

// IsZero reports whether k means no encryption.
func (k Key) IsZero() bool { return k.secret == nil }

// Secret returns the key's bytes.
func (k Key) Secret() []byte {
	secret := k.secret()
	return secret[:]
}

// Cipher returns AES-256 under the subkey for a salt and a purpose.
func (k Key) Cipher(salt []byte, purpose string) cipher.Block {
	return must(aes.NewCipher(k.derive(salt, purpose)))
}

func (k Key) derive(salt []byte, purpose string) []byte {
	return must(hkdf.Key(sha256.New, k.Secret(), salt, purpose, KeyBytes))
}

// must is for calls that fail only on lengths, which are constant here.
func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}
